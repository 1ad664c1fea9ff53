/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Sharing the problems that only one site can see.
 *
 * A standby knows that it lacks a target or cannot read its key, and the primary knows that a job
 * keeps failing.  Each agent publishes its first such problem as the result "health" (results.c), so
 * that status, `assess` and `doctor` give the same answer at every site.  The report has a checksum
 * of the targets and hooks that it covers, which tells a site that is ready from one that is silent.
 */
#include "tools/cmd/protect/site_health.h"

#include "engine/base/crc.h"
#include "tools/cmd/protect/target_check.h"

#define AS_PRIMARY "primary" /* in place of a target: the problem ends with that role */

/* 0 if the policies need nothing at this site.  `j` may be NULL. */
static int64_t needs_checksum(const struct group_view *g, const char *site, const struct jobs *j,
			      bool *ret_checked)
{
	struct ts_error ignored;
	uint32_t sum = 0;
	struct policy p;

	for (const char *name = NULL;
	     (name = label_next(g->labels, PROTECT_POLICY, name)) != NULL;) {
		char needs[6 * NAME_BYTES];
		const char *target;

		if (policy_load(g->labels, name, &p, &ignored) < 0 ||
		    (p.drill[0] != '\0' && strcmp(p.drill, site) != 0))
			continue;
		target = policy_target(&p);
		FORMAT(needs, "%s/%s/%s/%s", target, p.pre, p.post, p.check);
		if (strcmp(needs, "///") != 0)
			sum += crc32c(needs, strlen(needs));
		if (j != NULL && target[0] != '\0' &&
		    !jobs_has_run(j, TARGET_CHECK_KIND, "", target))
			*ret_checked = false;
	}
	return sum;
}

static void load(const struct group_view *g, const char *site, struct outcome *ret)
{
	char prefix[PATH_BYTES];

	FORMAT(prefix, PROTECT_SITE "%s/", site);
	outcome_load(g->labels, prefix, SITE_HEALTH_RESULT, ret);
}

/* Retries of one failure differ in the names of their objects, which is not worth a label change. */
static bool is_same_problem(const char *a, const char *b)
{
	static const char digits[] = "0123456789abcdef";

	for (;; a++, b++) {
		a += strspn(a, digits);
		b += strspn(b, digits);
		if (*a != *b || *a == '\0')
			return *a == *b;
	}
}

void site_health_publish(const struct jobs *j, const struct group_view *g,
			 const struct tasks *tasks)
{
	const struct task *worst = NULL;
	struct outcome report = {0}, old;
	char text[2 * sizeof(report.error)];
	struct ts_error ignored;
	bool checked = true;

	if (label_next(g->labels, PROTECT_POLICY, NULL) == NULL)
		return;
	report.lsn = needs_checksum(g, j->context->site, j, &checked);
	for (size_t i = 0; i < tasks->count; i++)
		if (tasks->items[i].scope > (worst != NULL ? worst->scope : TASK_SHARED))
			worst = &tasks->items[i];
	if (worst != NULL) {
		FORMAT(text, "%s%s%s%s", worst->policy[0] != '\0' ? "policy " : "", worst->policy,
		       worst->policy[0] != '\0' ? ": " : "", worst->outcome.error);
		outcome_set_error(&report, text);
		COPY(report.target, worst->scope == TASK_PRIMARY ? AS_PRIMARY : "");
	}
	load(g, j->context->site, &old);
	if ((checked || worst != NULL) &&
	    (old.lsn != report.lsn || !is_same_problem(old.error, report.error)))
		(void)!result_save(j->context, g, SITE_HEALTH_RESULT, &report, &ignored);
}

bool site_health_is_bad(const struct group_view *g, const char *site, const char *primary,
			struct outcome *ret)
{
	load(g, site, ret);
	if (ret->error[0] == '\0' || label_next(g->labels, PROTECT_POLICY, NULL) == NULL ||
	    ret->lsn != needs_checksum(g, site, NULL, NULL))
		return false;
	return strcmp(ret->target, AS_PRIMARY) != 0 || strcmp(site, primary) == 0;
}

bool site_health_is_unknown(const struct group_view *g, const char *site)
{
	int64_t needs = needs_checksum(g, site, NULL, NULL);
	struct outcome report;

	load(g, site, &report);
	return needs != 0 && report.lsn != needs;
}
