/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Ownership.
 *
 * The owner is a label of the group, changed by compare-and-set.  Holders are revoked before that
 * change, so that an interruption leaves none behind, and again after it, because the former owner
 * can publish until then.
 *
 * A forced failover restores the holders of its recovery point, and Kubernetes never unpublishes a
 * node for the second time.  So each hold records the group's content generation in its mode.  One
 * from another generation is stale: its attachment has failed, and it does not block other calls.
 */
#include "tools/cmd/csi/ownership.h"

#include <inttypes.h>

#include "tools/lib/client/holder_list.h"

#define STAMP ",generation="

int ownership_check_idle(struct call *call, const struct replicas *replicas)
{
	for (size_t i = 0; i < replicas->n_volumes; i++) {
		const Adm__Object *object = replicas->volumes[i];

		if (object->volume != NULL && object->volume->clients > 0)
			return call_fail(
				call, GRPC_ABORTED,
				"cannot take group %s from cluster %s: %s is connected to %s. "
				"Stop that workload or fence its network.",
				object->group, label_of(replicas->group, LABEL_OWNER),
				object->holder != NULL ? object->holder->node : "a client",
				object->name);
	}
	return 0;
}

static int revoke_hold(struct call *call, const struct pool *pool, Adm__Object *volume,
		       const Adm__Holder *holder)
{
	Adm__HolderChange change = ADM__HOLDER_CHANGE__INIT;

	change.group = volume->group;
	change.volume = volume->name;
	change.node = holder->node;
	change.release = true;
	return pool_object(call, pool, REQUEST(HOLDER_CHANGE, holder_change, &change), &volume);
}

static bool is_of_other_cluster(const struct call *call, const Adm__Holder *holder)
{
	return strstr(holder->mode, STAMP) != NULL && !id_is_our_node(call->config, holder->node);
}

static int revoke_holds(struct call *call, const struct replicas *replicas, bool all)
{
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < replicas->n_volumes; i++) {
		Adm__Object *volume = replicas->volumes[i];
		const Adm__Holder *holder;

		for (size_t h = 0; rc == 0 && (holder = object_holder(volume, h)) != NULL; h++)
			if (all || is_of_other_cluster(call, holder))
				rc = revoke_hold(call, replicas->pool, volume, holder);
	}
	return rc;
}

/* GRPC_ABORTED if the ownership is no longer as in `replicas`. */
static int change_labels(struct call *call, const struct replicas *replicas,
			 Adm__LabelChange *change)
{
	static char *const keys[] = {LABEL_OWNER, LABEL_RELEASED};
	Adm__Object *changed;

	for (size_t i = 0; i < ARRAY_COUNT(keys); i++) {
		Adm__LabelMatch *match = NEW(call, adm__label_match);

		match->key = keys[i];
		match->value = label_of(replicas->group, keys[i]);
		if (match->value[0] == '\0')
			match->test = ADM__LABEL_MATCH__TEST__ABSENT;
		APPEND(call, change, expect, match);
	}
	change->group = replicas->group->name;
	PUT(call, change, set, LABEL_OWNER, call->config->cluster);
	return pool_object(call, replicas->pool, REQUEST(LABEL_CHANGE, label_change, change),
			   &changed);
}

int ownership_take(struct call *call, struct replicas *replicas)
{
	enum ts_ownership former = group_ownership(call, replicas->group);
	Adm__LabelChange change = ADM__LABEL_CHANGE__INIT;
	bool foreign = group_is_foreign(call, replicas->group);
	char *name = replicas->group->name;
	int rc = revoke_holds(call, replicas, foreign);

	if (rc != 0 || former == TS_OWNED_BY_US)
		return rc;
	APPEND(call, &change, remove, LABEL_RELEASED);
	if (foreign && former != TS_RELEASED_BY_US)
		APPEND(call, &change, remove, LABEL_ADDED_REPLICA);
	rc = change_labels(call, replicas, &change);
	if (rc != 0)
		return rc;
	csi_log("this cluster now owns group %s", name);
	rc = replicas_load(call, name, replicas);
	if (rc == 0 && group_is_foreign(call, replicas->group))
		return call_fail(call, GRPC_ABORTED, "the owner of group %s has changed again",
				 name);
	return rc != 0 ? rc : revoke_holds(call, replicas, false);
}

int ownership_release(struct call *call, const struct replicas *replicas)
{
	Adm__LabelChange change = ADM__LABEL_CHANGE__INIT;

	for (size_t i = 0; i < replicas->n_volumes; i++) {
		const Adm__Object *volume = replicas->volumes[i];
		const Adm__Holder *holder;

		for (size_t h = 0; (holder = object_holder(volume, h)) != NULL; h++)
			if (strstr(holder->mode, STAMP) != NULL)
				return call_fail(call, GRPC_FAILED_PRECONDITION,
						 "cannot demote group %s: %s is published to %s. "
						 "Stop all pods that use the group's volumes.",
						 volume->group, volume->name, holder->node);
	}
	PUT(call, &change, set, LABEL_RELEASED, "true");
	return change_labels(call, replicas, &change);
}

static int current_stamp(struct call *call, const struct found *found, const char **ret)
{
	struct report report;
	int rc = replicas_ask(call, found->pool, NULL, found->id.group, &report);

	if (rc == 0)
		*ret = call_printf(call, STAMP "%" PRIu64, report.status->content_generation);
	return rc;
}

/* A hold that an administrator has set has no stamp, and is never stale. */
static bool is_stale(const struct call *call, const struct found *found, const Adm__Holder *holder,
		     const char *stamp)
{
	const char *own = strstr(holder->mode, STAMP);

	return (own != NULL && !streq(own, stamp)) ||
	       (is_of_other_cluster(call, holder) &&
		label_of(found->group, LABEL_OWNER)[0] != '\0');
}

int ownership_hold_is_outdated(struct call *call, const struct found *found,
			       const Adm__Holder *holder, bool *ret)
{
	const char *own = strstr(holder->mode, STAMP), *stamp;
	int rc = current_stamp(call, found, &stamp);

	*ret = rc == 0 && own != NULL && !streq(own, stamp);
	return rc;
}

int ownership_prepare_hold(struct call *call, const struct found *found, Adm__HolderChange *change)
{
	const Adm__Holder *holder = object_holder_named(found->object, change->node);
	const char *prefix = call_printf(call, "%s" STAMP, change->mode), *stamp;
	int rc;

	if (holder != NULL && holder->read_only == change->read_only &&
	    strncmp(holder->mode, prefix, strlen(prefix)) == 0) {
		change->mode = holder->mode; /* a repeated call keeps its token */
		return 0;
	}
	rc = current_stamp(call, found, &stamp);
	if (rc != 0)
		return rc;
	change->mode = call_printf(call, "%s%s", change->mode, stamp);
	return ownership_drop_stale_hold(call, found);
}

int ownership_drop_stale_hold(struct call *call, const struct found *found)
{
	struct found now = *found;
	const Adm__Holder *holder;
	const char *stamp;
	int rc;

	if (found->object->holder == NULL || found->volume->clients > 0)
		return 0;
	rc = current_stamp(call, found, &stamp);
	if (rc == 0) /* the holder may be that of a cluster that has just become the owner */
		rc = catalog_get(call, found->pool, ADM__OBJECT_KIND__GROUP, found->id.group, "",
				 &now.group);
	if (rc != 0 || group_is_foreign(call, now.group))
		return rc;
	for (size_t i = 0; rc == 0 && (holder = object_holder(found->object, i)) != NULL; i++) {
		if (!is_stale(call, &now, holder, stamp))
			continue;
		csi_log("revoking the stale hold of %s on %s/%s", holder->node, found->id.group,
			found->id.volume);
		rc = revoke_hold(call, found->pool, found->object, holder);
	}
	return rc;
}
