/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Application-consistent scheduled backups.
 *
 * A site cannot reach pods, so a policy leaves a request in a label of the group.  The Kubernetes agent runs the hooks,
 * takes the snapshot in between, and answers in the same label.  The application thus never waits for us or for an upload.
 * Whatever goes wrong, the run continues with a crash-consistent snapshot, and the label keeps the cause for `status`.
 */
#include "tools/cmd/protect/pod_hooks.h"

#include <sys/param.h>

#define INTERVAL_S 3600
#define PICKUP_S 30
#define ANSWER_S_MAX 3600
#define POLL_NS (250 * MS_NS)

static json_t *load(const json_t *labels, const struct policy *p)
{
	return json_loads(label_text(labels, PROTECT_POD_HOOKS, p->name), 0, NULL);
}

/* Slots keep an hourly schedule from missing its turn by a second. */
static bool is_due(const json_t *labels, const struct policy *p, int64_t now_s)
{
	json_t *last = load(labels, p);
	int64_t last_s = member_number(last, "time");

	json_decref(last);
	return llabs(now_s - last_s) >= INTERVAL_S ||
	       llabs(schedule_previous(&p->schedule, now_s) -
		     schedule_previous(&p->schedule, last_s)) >= INTERVAL_S;
}

static bool waits_for_space(const Adm__Group *status)
{
	for (size_t i = 0; i < status->n_volumes; i++)
		if (status->volumes[i]->waiting_for_space[0] != '\0')
			return true;
	return false;
}

/* Takes the document. */
static int store(const struct context *c, const struct group_view *g, const struct policy *p,
		 json_t *document)
{
	char *text = json_dumps(document, JSON_COMPACT);
	struct ts_error ignored; /* the snapshot matters more */
	int rc = text != NULL ? view_set_label(c, g, PROTECT_POD_HOOKS, p->name, text, &ignored)
			      : -1;

	json_decref(document);
	free(text);
	return rc;
}

/* NULL if the agent has not answered in time.  Once it has begun, it says how long its hooks may take. */
static json_t *await_answer(const struct context *c, const struct group_view *g,
			    const struct policy *p)
{
	uint64_t begun_ns = monotonic_ns();
	struct group_views views = {0};
	int64_t limit_s = PICKUP_S;
	json_t *answer = NULL;
	struct ts_error ignored;

	while (answer == NULL && (int64_t)((monotonic_ns() - begun_ns) / SEC_NS) < limit_s) {
		sleep_ns(POLL_NS);
		if (views_load(c, g->name, &views, &ignored) < 0)
			continue;
		answer = load(views.items->labels, p);
		limit_s = PICKUP_S + MIN(member_number(answer, "needs"), ANSWER_S_MAX);
		if (strcmp(member_text(answer, "state"), "done") != 0) {
			json_decref(answer);
			answer = NULL;
		}
	}
	views_free(&views);
	return answer;
}

bool pod_hooks_snapshot(const struct context *c, const struct group_view *g, const struct policy *p,
			const char *snapshot, const Adm__Group *status)
{
	const char *cause = "the Kubernetes agent has not answered";
	int64_t now_s = wall_s();
	json_t *answer = NULL;
	bool created;

	if (member_text(g->labels, PROTECT_HAS_POD_HOOKS)[0] == '\0' ||
	    !is_due(g->labels, p, now_s))
		return false;
	if (waits_for_space(status)) {
		cause = "the hooks were skipped, because writes wait for space";
		now_s = 0; /* the next run tries again */
	} else if (store(c, g, p,
			 json_pack("{ss ss sI sI ss}", "state", "requested", "snapshot", snapshot,
				   "time", (json_int_t)now_s, "epoch", (json_int_t)status->epoch,
				   "ship", p->ship)) == 0) {
		answer = await_answer(c, g, p);
	}
	if (answer == NULL)
		store(c, g, p,
		      json_pack("{ss ss sI ss}", "state", "done", "snapshot", snapshot, "time",
				(json_int_t)now_s, "error", cause));
	created = json_is_true(json_object_get(answer, "created"));
	json_decref(answer);
	return created;
}

void pod_hooks_outcome(const json_t *labels, const struct policy *p, struct outcome *ret)
{
	json_t *last =
		member_text(labels, PROTECT_HAS_POD_HOOKS)[0] != '\0' ? load(labels, p) : NULL;
	char text[PATH_BYTES];

	*ret = (struct outcome){0};
	FORMAT(text, "snapshot %s %s: %s", member_text(last, "snapshot"),
	       json_is_true(json_object_get(last, "created"))
		       ? "is consistent, but the application may not have resumed"
		       : "is only crash-consistent",
	       member_text(last, "error"));
	if (member_text(last, "error")[0] != '\0')
		outcome_set_error(ret, text);
	json_decref(last);
}
