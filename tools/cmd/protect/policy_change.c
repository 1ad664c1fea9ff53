/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Counting the restore points that `policy set` puts at risk.
 *
 * We apply the old and the new rule to the policy's snapshots and backups, and count those that only
 * the old one keeps.  A policy also adopts what a deleted one of the same name has left.  The target
 * is listed in a child process with a deadline, because it may hang, and the command must work then.
 */
#include "tools/cmd/protect/policy_change.h"

#include <poll.h>
#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>

#include "tools/cmd/protect/jobs.h"
#include "tools/lib/cli/confirm.h"

#define LISTING_TIMEOUT_MS 10000

struct change {
	const struct context *context;
	const struct group_view *group;
	const struct policy *old, *new; /* `old` may be NULL */
	struct retention_item *points;
	size_t point_count;
};

struct loss {
	size_t lost, total;
};

static int count_snapshots(const struct change *c, struct loss *ret, struct ts_error *error)
{
	struct site_snapshots own = {0};
	int rc = policy_snapshots(c->context, c->group->name, c->new->name, &own, error);
	bool *before = allocate(own.count), *after = allocate(own.count);

	if (c->old != NULL) {
		schedule_select_zone(&c->old->schedule);
		policy_select_expired(c->group->labels, c->old, &own, true, before);
	}
	schedule_select_zone(&c->new->schedule);
	policy_select_expired(c->group->labels, c->new, &own, true, after);
	*ret = (struct loss){.total = own.count};
	for (size_t i = 0; i < own.count; i++)
		ret->lost += after[i] && !before[i];
	free(before);
	free(after);
	free(own.items);
	return rc;
}

static void add_point(void *arg, const struct backup_point *p)
{
	struct change *c = arg;

	if (strcmp(p->policy, c->new->name) == 0 && strcmp(p->group_id, c->group->id) == 0)
		*APPEND(c->points, c->point_count) =
			(struct retention_item){p->time_s,
						p->damaged,
						true,
						p->unreadable_bytes != 0,
						p->last_copy_until_s != 0,
						p->deleted_at_s};
}

static bool had_target(const struct change *c)
{
	return c->old != NULL && strcmp(c->old->backup, c->new->backup) == 0;
}

NORETURN static void count_in_child(struct change *c, int out)
{
	struct retention_rule rule;
	struct backup_repo *repo;
	struct ts_error error;
	struct loss loss = {0};
	bool *kept;

	if (context_open_target(c->context, c->new->backup, &repo, &error) < 0 ||
	    backup_list(repo, c->group->name, add_point, c, &error) < 0)
		_exit(1);
	if (had_target(c)) {
		rule = policy_backup_rule(c->old);
		schedule_select_zone(&c->old->schedule);
		retention_select(&rule, c->points, c->point_count, wall_s());
	}
	kept = allocate(c->point_count);
	for (size_t i = 0; i < c->point_count; i++)
		kept[i] = c->points[i].keep;
	rule = policy_backup_rule(c->new);
	schedule_select_zone(&c->new->schedule);
	retention_select(&rule, c->points, c->point_count, wall_s());
	for (; loss.total < c->point_count; loss.total++)
		loss.lost += kept[loss.total] && !c->points[loss.total].keep;
	_exit(write(out, &loss, sizeof(loss)) < 0);
}

/* False if the target cannot be listed from here. */
static bool count_backups(struct change *c, struct loss *ret)
{
	bool counted;
	int ends[2];
	pid_t pid;

	if (!c->context->is_local || pipe(ends) < 0)
		return false;
	pid = fork();
	if (pid == 0) { /* stuck in the kernel, it must not keep a caller's pipes open */
		dup2(ends[0], STDOUT_FILENO);
		dup2(ends[0], STDERR_FILENO);
		count_in_child(c, ends[1]);
	}
	close(ends[1]);
	counted = poll(&(struct pollfd){ends[0], POLLIN}, 1, LISTING_TIMEOUT_MS) > 0 &&
		  read(ends[0], ret, sizeof(*ret)) == sizeof(*ret);
	close(ends[0]);
	if (pid > 0 && kill(pid, SIGKILL) == 0)
		waitpid(pid, NULL, WNOHANG);
	return counted;
}

static void describe_backups(struct change *c, char *ret, size_t bytes)
{
	struct retention_rule before = {0}, after = policy_backup_rule(c->new);
	struct loss loss = {0};

	if (c->new->backup[0] == '\0')
		return;
	if (had_target(c)) {
		before = policy_backup_rule(c->old);
		if (retention_covers(&after, &before) &&
		    (!retention_has_periods(before.periods) ||
		     strcmp(c->old->schedule.zone, c->new->schedule.zone) == 0))
			return;
	}
	if (!count_backups(c, &loss) && had_target(c)) {
		size_t most = before.last > after.last ? before.last - after.last : 0;

		for (size_t p = 0; p < RETAIN_PERIODS; p++)
			most += before.periods[p] > after.periods[p]
					? before.periods[p] - after.periods[p]
					: 0;
		if (most > 0)
			format_into(ret, bytes,
				    "up to %zu backups in %s (it cannot be listed from here)", most,
				    c->new->backup);
	} else if (loss.lost > 0) {
		format_into(ret, bytes, "%zu of %zu backups in %s", loss.lost, loss.total,
			    c->new->backup);
	}
}

bool policy_confirm_change(struct invocation *v, const struct policy *p, bool yes)
{
	struct change c = {&v->context, &v->views.items[0], NULL, p};
	char snapshots[NAME_BYTES] = "", backups[3 * NAME_BYTES] = "";
	struct policy old;
	struct loss loss;

	if (p->drill[0] != '\0')
		return true;
	if (policy_load(c.group->labels, p->name, &old, &v->error) == 0 && old.drill[0] == '\0')
		c.old = &old;
	if (c.old != NULL && old.backup[0] != '\0' && p->backup[0] == '\0')
		ctl_note("policy %s will no longer make backups; pass --backup %s to continue them",
			 p->name, old.backup);
	if (count_snapshots(&c, &loss, &v->error) < 0)
		return false;
	if (loss.lost > 0)
		FORMAT(snapshots, "%zu of %zu snapshots", loss.lost, loss.total);
	describe_backups(&c, backups, sizeof(backups));
	if (snapshots[0] == '\0' && backups[0] == '\0')
		return true;
	return command_accept(
		v,
		ctl_confirm(
			&v->ctl, yes,
			"with this change, policy %s deletes %s%s%s at its next run; 'twinshore policy list %s' shows what it keeps",
			p->name, snapshots,
			snapshots[0] != '\0' && backups[0] != '\0' ? " and " : "", backups,
			v->group));
}
