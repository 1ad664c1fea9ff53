/* SPDX-License-Identifier: Apache-2.0 */
/* What the driver, the operator and twinshore-app share about claims that wait for their data; see proto/app.md. */
#ifndef TS_KUBE_WAITING_H
#define TS_KUBE_WAITING_H

#include "tools/lib/kube/document.h"

#define SURVEY_LABEL "twinshore/survey" /* of the ConfigMap RELEASE-survey, whose keys follow */
#define SURVEY_DONE "surveyed"
#define SURVEY_ERROR "error"
#define SURVEY_OPEN \
	"open-until" /* it had no target; one that is declared before then is surveyed */
#define SURVEY_FOUNDED "founded" /* the pool has the default overcommit limit */
#define SURVEY_NAMESPACE "ns."	 /* + NAME: a JSON document */

#define RESTORE_ANNOTATION "app.twinshore/restore"
#define RESTORE_NONE "none"

/* `survey` may be NULL.  `has_targets`: the chart declares one. */
bool waiting_survey_is_complete(const json_t *survey, bool has_targets);
/* The namespace's document, or NULL if it does not wait. */
json_t *waiting_record(const json_t *survey, const char *namespace);
/* RESTORE_NONE, or backup IDs with commas.  "" if there is no annotation, and NULL if it is not for this Namespace. */
const char *waiting_choice(const json_t *namespace);
/* The command that makes this choice. */
const char *waiting_command(const json_t *namespace, const char *choice);
bool claim_is_ephemeral(const json_t *claim);

#endif
