/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The parts of `app undelete`; see undelete.c.
 *
 * A candidate is a volume, live or deleted, that was provisioned for a claim of the namespace.  It is described as
 * by group_list, with further members: `claim`, `volume`, `group` (its key among the groups), `kept` (it must be
 * undeleted), and `time` (when it or its group was deleted, or "").
 */
#ifndef TS_APP_UNDELETE_H
#define TS_APP_UNDELETE_H

#include "proto/standby.h"
#include "tools/cmd/app/recovery.h"

/* undelete_rules.c: no I/O */

struct undelete_facts {
	json_t *candidates;
	json_t *existing;	    /* the namespace's claims and all PersistentVolumes, by key */
	struct selection selection; /* its `kinds`, `namespace`, `driver` and `exclude` are set */
	const char *include;	    /* like `exclude`: the claims to undelete in any case */
	/* Of a protected namespace: */
	const json_t *capture;
	const char *checked; /* when the capture was last confirmed */
	bool runs;
};

/* The candidates to bind, by claim.  The names of claims that stay deleted are appended to `left`. */
json_t *undelete_choose(const struct undelete_facts *f, json_t *left);
/* The existing PersistentVolume of a candidate, or NULL. */
json_t *candidate_volume(json_t *existing, const json_t *candidate, const char *driver);

/* undelete_storage.c */

struct remains {
	struct cluster *cluster;
	const char *namespace;
	json_t *groups; /* by present name; also with `site`, an index, and `to`, the name that it will have */
	json_t *candidates;
};

MUST_CHECK int remains_survey(struct cluster *c, const char *namespace, struct remains *ret);
/* Set `to` in the group of a candidate.  Returns whether its former name is in use. */
bool remains_name_group(struct remains *m, json_t *candidate);
MUST_CHECK int remains_undelete_group(struct remains *m, const char *name);
MUST_CHECK int remains_undelete_volume(struct remains *m, const json_t *candidate);

/* undelete_claims.c: `choices` is the result of undelete_choose */

/* Wait for the end of the deletion, and load the namespace, its claims and the volumes into the plan. */
MUST_CHECK int claims_await_deletion(struct plan *p);
/* Set the members `pv` and `pvc` of a choice to its objects, which are the plan's if it wants them. */
MUST_CHECK int claims_describe(struct plan *p, json_t *choice);
/* The PersistentVolume that the claim has in place of the chosen one, or "". */
const char *claims_rival(const struct plan *p, const json_t *choice);
MUST_CHECK int claims_reserve(struct plan *p, const json_t *choice);
/* Create the namespace and the claims, replace rivals if the plan allows it, and wait until all are bound. */
MUST_CHECK int claims_bind(struct plan *p, json_t *choices);

#endif
