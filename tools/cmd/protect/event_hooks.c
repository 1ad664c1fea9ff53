/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The hooks promote, demote, degrade and rpo-breach.
 *
 * STATE/roles/GROUP records the conditions that the hooks have been told about.  Whenever the
 * group's status differs from that record, a job runs the hooks and updates it.  A hook therefore
 * runs at least once for each lasting change, even across a crash, and in order for each group.
 */
#include <limits.h>
#include <unistd.h>

#include "tools/cmd/protect/drill.h"
#include "tools/cmd/protect/hook.h"

#define SUSPENDED_NS (10 * SEC_NS) /* after this, a primary that cannot serve counts as demoted */
#define DEGRADED_NS (2 * SEC_NS)   /* a new or moved group is degraded for a moment */
#define PROMOTING (-1) /* in place of an epoch: the promote hook may have had an effect */

enum { PRIMARY_EPOCH, DEGRADED, RPO_BREACH, CONDITION_COUNT };

static const char *const conditions[CONDITION_COUNT] = {"promote", "degrade", "rpo-breach"};

struct survey {
	struct jobs *jobs;
	json_t *memory, *seen;
};

static json_t *record_load(const struct context *c, const char *group)
{
	struct ts_error ignored;
	char path[PATH_MAX];
	json_t *record;

	FORMAT(path, "%s/roles/%s", c->state, group);
	record = document_load(path, &ignored);
	return record != NULL ? record : json_object();
}

static int record_set(const struct context *c, const char *group, json_t *record, int condition,
		      int64_t value, struct ts_error *error)
{
	char path[PATH_MAX];

	FORMAT(path, "%s/roles/%s", c->state, group);
	if (value != 0)
		json_object_set_new(record, conditions[condition], json_integer(value));
	else
		json_object_del(record, conditions[condition]);
	if (json_object_size(record) > 0)
		return document_save(path, json_incref(record), error);
	return unlink(path) < 0 ? FAIL_ERRNO(error, "delete", path) : 0;
}

static int run_if_present(const struct context *c, const struct job *job, const char *event,
			  struct ts_error *error)
{
	struct hook_call call = {.name = event, .event = event, .group = job->group};

	if (hook_check(c, event, error) < 0)
		return ts_error_is(error, "not_found") ? 0 : -1;
	call.environment = json_incref(json_object_get(job->document, "environment"));
	if (hook_run(c, &call, error) < 0)
		return -1;
	context_event(c, job->group, "hook", false, "ran hook %s", event);
	return 0;
}

static int deliver(const struct context *c, const struct job *job, json_t *record, int condition,
		   struct ts_error *error)
{
	int64_t wanted = member_number(job->document, conditions[condition]);

	if (wanted == member_number(record, conditions[condition]))
		return 0;
	if (condition == PRIMARY_EPOCH) /* a full disk must not prevent the cut-over */
		(void)!record_set(c, job->group, record, condition, PROMOTING, error);
	if ((wanted != 0 || condition == PRIMARY_EPOCH) &&
	    run_if_present(c, job, wanted != 0 ? conditions[condition] : "demote", error) < 0)
		return -1;
	return record_set(c, job->group, record, condition, wanted, error);
}

static int event_job(const struct context *c, const struct job *job, struct ts_error *error)
{
	json_t *record = record_load(c, job->group);
	struct ts_error later;
	int rc = 0;

	for (int i = 0; i < CONDITION_COUNT; i++)
		if (deliver(c, job, record, i, rc == 0 ? error : &later) < 0)
			rc = -1;
	json_decref(record);
	return rc;
}

/* Takes the environment. */
static void offer(struct jobs *j, const char *group, const json_t *record,
		  const int64_t wanted[CONDITION_COUNT], json_t *environment)
{
	struct job job = {QUEUE_HOOK,
			  "hook",
			  group,
			  "events",
			  .run = event_job,
			  .document = json_pack("{so*}", "environment", environment)};
	bool differs = false;

	for (int i = 0; i < CONDITION_COUNT; i++) {
		json_object_set_new(job.document, conditions[i], json_integer(wanted[i]));
		differs |= wanted[i] != member_number(record, conditions[i]);
		job.version = 2 * job.version + (uint64_t)wanted[i];
	}
	if (differs)
		jobs_offer(j, &job);
	json_decref(job.document);
}

/* Whether the condition has held in every survey for this long. */
static bool has_lasted(const struct survey *s, const char *group, const char *what, bool holds,
		       uint64_t ns)
{
	char key[2 * NAME_BYTES];
	uint64_t since;

	if (!holds)
		return false;
	FORMAT(key, "%s %s", group, what);
	since = json_object_get(s->memory, key) != NULL ? (uint64_t)member_number(s->memory, key)
							: monotonic_ns();
	json_object_set_new(s->seen, key, json_integer((json_int_t)since));
	return monotonic_ns() - since >= ns;
}

static void survey_group(const struct survey *s, const Adm__Group *g)
{
	bool primary = ts_group_role(g) == TS_ROLE_PRIMARY && !g->demoted;
	bool degraded = primary && (ts_group_state(g) == TS_GROUP_DEGRADED ||
				    ts_group_state(g) == TS_GROUP_RESYNCING);
	bool serves = primary && ts_group_is_available(g);
	json_t *record = record_load(s->jobs->context, g->name);
	int64_t wanted[CONDITION_COUNT] = {0};
	const char *peer = "";
	char epoch[32];

	if (serves)
		wanted[PRIMARY_EPOCH] = (int64_t)g->epoch;
	else if (primary && !has_lasted(s, g->name, "suspended", true, SUSPENDED_NS))
		wanted[PRIMARY_EPOCH] = member_number(record, conditions[PRIMARY_EPOCH]);
	for (size_t i = 0; i < g->n_peers; i++) {
		degraded |= primary && ts_peer_state(g->peers[i]) == TS_PEER_DOWN;
		if (strcmp(g->peers[i]->rpo, "missed") == 0)
			peer = g->peers[i]->site;
	}
	wanted[DEGRADED] =
		has_lasted(s, g->name, "degraded", degraded,
			   member_number(record, conditions[DEGRADED]) != 0 ? 0 : DEGRADED_NS);
	wanted[RPO_BREACH] = peer[0] != '\0';
	FORMAT(epoch, "%llu", (unsigned long long)g->epoch);
	offer(s->jobs, g->name, record, wanted,
	      json_pack("{ss ss ss ss}", "TWINSHORE_PRIMARY", g->primary, "TWINSHORE_EPOCH", epoch,
			"TWINSHORE_STATE", g->state, "TWINSHORE_PEER", peer));
	json_object_set_new(s->seen, g->name, json_true());
	json_decref(record);
}

static int survey_part(void *arg, const Adm__Response *response, struct ts_error *error)
{
	for (size_t i = 0; i < response->status->n_groups; i++)
		if (!protect_is_drill_copy(response->status->groups[i]->name))
			survey_group(arg, response->status->groups[i]);
	return 0;
}

static void demote_absent(const struct survey *s)
{
	char path[PATH_MAX];
	json_t *names;

	FORMAT(path, "%s/roles", s->jobs->context->state);
	names = directory_names(path);
	for (size_t i = 0; i < json_array_size(names); i++) {
		const char *group = json_string_value(json_array_get(names, i));
		json_t *record;

		if (json_object_get(s->seen, group) != NULL)
			continue;
		record = record_load(s->jobs->context, group);
		offer(s->jobs, group, record, (int64_t[CONDITION_COUNT]){0}, NULL);
		json_decref(record);
	}
	json_decref(names);
}

int events_offer_hooks(struct jobs *j, json_t *memory, bool daemon_is_gone, struct ts_error *error)
{
	struct survey s = {j, memory};
	int rc;

	if (j->context->hooks[0] == '\0')
		return 0;
	s.seen = json_object();
	rc = daemon_is_gone ? 0
			    : site_stream(j->context->client, REQUEST_OF(STATUS, status),
					  ADM__RESPONSE__BODY_STATUS, survey_part, &s, error);
	if (rc == 0) {
		demote_absent(&s);
		json_object_clear(memory);
		json_object_update(memory, s.seen);
	}
	json_decref(s.seen);
	return rc;
}
