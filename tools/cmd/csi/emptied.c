/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Groups whose last volume has been deleted.
 *
 * A policy keeps the last snapshot of a deleted volume for a time, and that snapshot needs its group.  So the group gets
 * the label PROTECT_EMPTIED in place of its deletion, which also stops its policies.  A sweep deletes it when the longest
 * of their periods has passed, unless it has a volume again.  Meanwhile the snapshots are last copies, which yield to
 * writes that need their space.
 */
#include "tools/cmd/csi/emptied.h"

#include <stdlib.h>
#include <sys/param.h>
#include <time.h>
#include <unistd.h>

#include "proto/protect.h"
#include "tools/cmd/csi/discovery.h"
#include "tools/cmd/csi/groups.h"
#include "tools/cmd/csi/system.h"
#include "tools/lib/common/policy_period.h"

#define SWEEP_S 600U

int64_t emptied_period_s(const Adm__Object *group)
{
	int64_t longest_s = 0;

	for (size_t i = 0; i < group->n_labels; i++)
		longest_s = MAX(longest_s,
				policy_period_s(group->labels[i]->key, group->labels[i]->value));
	return longest_s;
}

struct last_copies {
	char **names;
	size_t n_names;
};

static void note_snapshot(struct call *call, const Adm__Object *snapshot, void *arg)
{
	struct last_copies *found = arg;

	if (snapshot->n_members > 0 && label_of(snapshot, PROTECT_OWNER)[0] != '\0')
		APPEND(call, found, names, call_printf(call, "%s", snapshot->name));
}

/* The group's label comes last, so that a retry marks the remaining snapshots. */
static int begin_period(struct call *call, const struct pool *pool, Adm__Object **group,
			const struct last_copies *copies, int64_t period_s)
{
	long long now_s = time(NULL);
	int rc = 0;

	for (size_t i = 0; (rc == 0 || rc == GRPC_NOT_FOUND) && i < copies->n_names; i++) {
		Adm__LabelChange change = ADM__LABEL_CHANGE__INIT;
		Adm__Object *changed;

		change.group = (*group)->name;
		change.snapshot = copies->names[i];
		PUT(call, &change, set, PROTECT_LAST_COPY,
		    call_printf(call, "%lld %lld", now_s + period_s, now_s));
		rc = pool_object(call, pool, REQUEST(LABEL_CHANGE, label_change, &change),
				 &changed);
	}
	return rc == 0 || rc == GRPC_NOT_FOUND ? catalog_label(call, pool, group, PROTECT_EMPTIED,
							       call_printf(call, "%lld", now_s))
					       : rc;
}

int emptied_check_expired(struct call *call, const struct pool *pool, Adm__Object **group)
{
	int64_t period_s = emptied_period_s(*group),
		since_s = strtoll(label_of(*group, PROTECT_EMPTIED), NULL, 10);
	struct last_copies copies = {0};
	int rc;

	if (period_s == 0 || (since_s != 0 && time(NULL) - since_s >= period_s))
		return 0;
	rc = catalog_list_at(
		call, pool, NULL,
		*OBJECT_QUERY(.kind = ADM__OBJECT_KIND__SNAPSHOT, .group = (*group)->name),
		note_snapshot, &copies);
	if (rc == 0 && copies.n_names > 0 && since_s == 0)
		rc = begin_period(call, pool, group, &copies, period_s);
	return rc == 0 && copies.n_names > 0 ? GRPC_FAILED_PRECONDITION : rc;
}

static void sweep(const struct csi_config *config)
{
	struct call listing = {.config = config};
	struct survey survey;

	catalog_survey(&listing, &survey);
	for (size_t i = 0; i < survey.n_groups; i++) {
		Adm__Object *group = survey.groups[i]->object;
		const struct pool *pool = survey.groups[i]->pool;
		struct call call = {.config = config};

		if (label_of(group, PROTECT_EMPTIED)[0] == '\0' || !group_is_ours(&call, group))
			continue;
		if ((group->volume_count > 0
			     ? catalog_label(&call, pool, &group, PROTECT_EMPTIED, "")
			     : groups_prune(&call, pool, group)) != 0)
			csi_log("cannot clean up group %s: %s", survey.groups[i]->object->name,
				call.error);
		call_end(&call);
	}
	call_end(&listing);
}

static void *run(void *config)
{
	for (;; sleep(SWEEP_S))
		sweep(discovery_config(config));
	return NULL;
}

bool emptied_start(const struct csi_config *config)
{
	return thread_start(run, (void *)config);
}
