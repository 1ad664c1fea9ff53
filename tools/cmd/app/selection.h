/* SPDX-License-Identifier: Apache-2.0 */
/* Which objects of a namespace make up the application.  Nothing here does I/O. */
#ifndef TS_APP_SELECTION_H
#define TS_APP_SELECTION_H

#include "tools/cmd/app/object.h"

struct selection {
	json_t *objects;  /* all that exist */
	json_t *matching; /* those that match the label selector; NULL without one */
	json_t *kinds;	  /* as in struct kube */
	const char *namespace, *driver, *group, *exclude;
	json_t *problems; /* texts are appended; may be NULL */
};

/* The chosen objects by key, including bound volumes and the accounts' ClusterRoleBindings. */
json_t *selection_choose(const struct selection *s);
/* Whether the exclude setting covers a key, or a whole kind. */
bool selection_excludes(const struct selection *s, const char *key);
/* The PersistentVolume of a claim, or NULL. */
json_t *claim_volume(const json_t *objects, const json_t *claim);
bool subject_is_in(const json_t *subject, const char *namespace);

#endif
