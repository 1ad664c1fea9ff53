/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The annotations that configure protection.
 *
 * A command refuses invalid settings.  Annotations can also be edited directly, and a mistake in
 * one must not stop the captures, so an invalid setting is replaced by a harmless value and
 * reported.  An unknown annotation is reported too, because a misspelled one would protect less.
 */
#include "tools/cmd/app/settings.h"

#include "engine/base/size.h"
#include "tools/lib/kube/waiting.h"

#define KNOWN "protect selector exclude snapshot-every keep standby auto-failover"
#define KEEP_DEFAULT "7"
#define KEEP_MAX 1000u
#define AUTO_FAILOVER_MIN_S 10

int seconds_parse(const char *name, const char *text, int64_t min_s, int64_t *ret_s)
{
	uint64_t ns;

	if (!is_set(text) || equal(text, "off"))
		return 0;
	if (duration_parse(text, &ns) < 0 || ns / SEC_NS < (uint64_t)min_s ||
	    ns / SEC_NS > INT32_MAX)
		return fail("usage",
			    "invalid %s '%.80s': expected a duration with a unit, of at least %ds",
			    name, text, (int)min_s);
	*ret_s = (int64_t)(ns / SEC_NS);
	return 0;
}

/* Remember the current failure, unless there was an earlier one. */
static void note_problem(struct settings *s, int rc)
{
	if (rc < 0 && s->problem == NULL) {
		s->problem = memcpy(scope_allocate(sizeof(failure)), &failure, sizeof(failure));
		s->problem->detail = NULL;
	}
}

static int check_names(const json_t *namespace)
{
	const char *protect = or_else(annotation(namespace, ANNOTATION "protect"), "false");
	bool unused;

	FOR_KEYS(name, at(namespace, "metadata.annotations"))
		if (starts_with(name, ANNOTATION) && !is_among(key_name(name), KNOWN) &&
		    !is_among(name, OWN_ANNOTATIONS " " RESTORE_ANNOTATION))
			return fail_hint("config", "The settings are: " KNOWN ".",
					 "unknown annotation %s on the namespace", name);
	if (bool_parse(protect, &unused) < 0)
		return fail("usage", "invalid protect '%.80s': expected true or false", protect);
	return 0;
}

struct settings settings_read(const json_t *namespace)
{
	const char *keep = or_else(annotation(namespace, ANNOTATION "keep"), KEEP_DEFAULT);
	struct settings s = {annotation(namespace, ANNOTATION "selector"),
			     annotation(namespace, ANNOTATION "exclude"),
			     annotation(namespace, ANNOTATION "standby")};

	note_problem(&s, check_names(namespace));
	if (number_parse(keep, &s.keep) < 0 || s.keep == 0 || s.keep > KEEP_MAX) {
		note_problem(&s,
			     fail("usage", "invalid keep '%.80s': expected a number from 1 to %u",
				  keep, KEEP_MAX));
		s.keep = KEEP_MAX;
	} else if (s.problem != NULL) {
		s.keep = KEEP_MAX; /* the unknown annotation may be a misspelled "keep" */
	}
	if (is_set(s.standby) && !name_is_valid(s.standby)) {
		note_problem(&s, fail("usage",
				      "invalid standby '%.80s': expected the name of a cluster",
				      s.standby));
		s.standby = "";
	}
	note_problem(&s, seconds_parse("snapshot-every",
				       annotation(namespace, ANNOTATION "snapshot-every"), 1,
				       &s.snapshot_every_s));
	note_problem(&s, seconds_parse("auto-failover",
				       annotation(namespace, ANNOTATION "auto-failover"),
				       AUTO_FAILOVER_MIN_S, &s.auto_failover_s));
	if (s.auto_failover_s != 0 && !is_set(s.standby)) {
		note_problem(&s, fail("usage", "auto-failover requires a standby cluster"));
		s.auto_failover_s = 0;
	}
	return s;
}

int settings_fit(struct settings *s, struct app_group *g)
{
	const Adm__Group *status = group_status(g, g->site);
	bool sync = false;

	if (status == NULL)
		return -1;
	for (size_t i = 0; i < status->n_peers; i++)
		sync |= ts_peer_mode(status->peers[i]) == TS_MODE_SYNC;
	if (s->auto_failover_s != 0 && !sync) {
		note_problem(
			s,
			fail("invalid",
			     "cannot enable automatic failover: group %s has no synchronous replica",
			     g->name));
		s->auto_failover_s = 0;
	}
	if (equal(s->standby, g->cluster->name) && !has_key(g->labels, APP_PREVIOUS))
		note_problem(s, fail("usage", "the standby must be another cluster than %s",
				     g->cluster->name));
	return 0;
}

int settings_check(const struct settings *s)
{
	if (s->problem == NULL)
		return 0;
	failure = *s->problem;
	return -1;
}

int settings_parse(const json_t *namespace, struct settings *ret)
{
	*ret = settings_read(namespace);
	return settings_check(ret);
}
