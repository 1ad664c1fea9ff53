/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Groups for volumes.
 *
 * The volumes of one namespace and class share a group, which is found by its labels.  When it is
 * full, another is added in the same pool.  A group is created, configured and only then labelled.
 * Its name is derived from the request, so a retry completes an unlabelled group.
 *
 * A group stays at its sites, so the default overcommit limit can refuse a claim although the pool has room.  The pods of a
 * StatefulSet do not need to be consistent with each other, so a new one then gets a further group for all of its claims.
 * A protected namespace does not, because `twinshore app` recovers only one group.
 *
 * Deleting a group goes through the quorum and can complete after its requester has died.  So the
 * group is first labelled as closed, and deleted only if it is still empty after that.  CreateVolume
 * does not report a volume before it has seen that the group is still open.
 */
#include "tools/cmd/csi/groups.h"

#include <sys/param.h>

#include "engine/base/saturate.h"
#include "engine/base/types.h"
#include "tools/cmd/csi/emptied.h"
#include "tools/cmd/csi/network_fence.h"
#include "tools/cmd/csi/ordinal.h"
#include "tools/cmd/csi/overcommit.h"

#define LOCK_WAIT_MS 30000u
#define NAME_HASH_CHARS 12u
#define LABEL_PROTECTED "app/group"

struct wish {
	const struct survey *survey;
	const struct storage_class *class;
	const char *volume;
	const struct pool *pool; /* NULL: any */
	struct preference preference;
	struct ordinal ordinal;
	const char *further; /* the pod for which a further group is wanted, or "" */
};

int groups_lock(struct call *call, const char *namespace, const char *class_key)
{
	return call_lock(call, "class",
			 call_printf(call, "%s in namespace '%s'", class_key, namespace),
			 LOCK_WAIT_MS);
}

/* Scheduled snapshots keep a group alive only for a time (emptied.c). */
static bool is_disposable(const Adm__Snapshot *snapshot)
{
	return snapshot->scheduled || (snapshot->deferred && snapshot->readers == 0 &&
				       snapshot->clones == 0 && snapshot->hold_until_ns == 0);
}

static int refuse_kept_snapshots(const Adm__Response *response, void *arg)
{
	if (response->body_case != ADM__RESPONSE__BODY_SNAPSHOTS)
		return GRPC_FAILED_PRECONDITION;
	for (size_t i = 0; i < response->snapshots->n_snapshots; i++)
		if (!is_disposable(response->snapshots->snapshots[i]))
			return GRPC_FAILED_PRECONDITION;
	return 0;
}

/* GRPC_FAILED_PRECONDITION if it is not empty. */
static int check_empty(struct call *call, const struct pool *pool, const Adm__Object *group)
{
	if (group->volume_count > 0 || group_is_foreign(call, group))
		return GRPC_FAILED_PRECONDITION;
	if (group->snapshot_count == 0)
		return 0;
	return pool_stream(call, pool,
			   REQUEST_OF(SNAPSHOT_LIST, snapshot_list, .group = group->name,
				      .without_owned = true),
			   refuse_kept_snapshots, NULL);
}

/* Names are reused, so the UUID keeps a late request away from a group's successor. */
int groups_delete(struct call *call, const struct pool *pool, char *name, char *uuid, bool force)
{
	return pool_change(
		call, pool,
		REQUEST_OF(GROUP_DELETE, group_delete, .name = name, .uuid = uuid, .force = force));
}

int groups_prune(struct call *call, const struct pool *pool, Adm__Object *group)
{
	Adm__LabelChange closing = ADM__LABEL_CHANGE__INIT;
	int rc;

	if (group == NULL || !group_is_ours(call, group))
		return 0;
	closing.group = group->name;
	PUT(call, &closing, set, LABEL_CLOSED, "true");
	rc = groups_lock(call, label_of(group, LABEL_NAMESPACE), label_of(group, LABEL_CLASS));
	if (rc == 0)
		rc = catalog_get(call, pool, ADM__OBJECT_KIND__GROUP, group->name, "", &group);
	if (rc == 0)
		rc = check_empty(call, pool, group);
	if (rc == 0 && label_of(group, LABEL_CLOSED)[0] == '\0')
		rc = emptied_check_expired(call, pool, &group);
	if (rc == 0)
		rc = pool_object(call, pool, REQUEST(LABEL_CHANGE, label_change, &closing), &group);
	if (rc == 0)
		rc = check_empty(call, pool, group);
	if (rc == 0)
		rc = groups_delete(call, pool, group->name, group->uuid, group->snapshot_count > 0);
	return rc == GRPC_NOT_FOUND || rc == GRPC_FAILED_PRECONDITION ? 0 : rc;
}

/* NAMESPACE-HASH-TAG, at most 32 characters. */
static char *group_name(struct call *call, const struct wish *wish, const struct pool *pool,
			unsigned index)
{
	const struct storage_class *class = wish->class;
	const char *seed = call_printf(
		call, "%s/%s/%s/%s/%u", call->config->cluster, class->namespace, class->key,
		class->grouping.value != 0 ? wish->volume : wish->further, index);

	return call_printf(call, "%.13s-%s-%s",
			   class->namespace[0] != '\0' ? class->namespace : "csi",
			   id_hash(call, seed, NAME_HASH_CHARS), pool->tag);
}

static bool is_of_class(const struct call *call, const struct wish *wish, const Adm__Object *group)
{
	return group_is_ours(call, group) &&
	       streq(label_of(group, LABEL_CLASS), wish->class->key) &&
	       streq(label_of(group, LABEL_NAMESPACE), wish->class->namespace);
}

/* A StatefulSet names its claims TEMPLATE-SET-ORDINAL. */
static bool has_ordinal(const char *claim)
{
	const char *dash = strrchr(claim, '-');

	return dash != NULL && dash[1] != '\0' && dash[1 + strspn(dash + 1, "0123456789")] == '\0';
}

/* "" unless the claim has a group of its own. */
static char *set_of(struct call *call, const struct storage_class *class)
{
	if (class->grouping.value == 0 || !has_ordinal(class->claim))
		return "";
	return call_printf(call, "%.*s", (int)(strrchr(class->claim, '-') - class->claim),
			   class->claim);
}

static void find_siblings(struct call *call, struct wish *wish)
{
	const char *set = set_of(call, wish->class);

	for (size_t i = 0; set[0] != '\0' && i < wish->survey->n_groups; i++) {
		Adm__Object *group = wish->survey->groups[i]->object;

		if (is_of_class(call, wish, group) && streq(label_of(group, LABEL_SET), set))
			APPEND(call, &wish->preference, siblings, group->name);
	}
}

/* Options and labels of a group that exists. */
static int complete_group(struct call *call, const struct wish *wish, char *name, struct found *ret)
{
	const struct storage_class *class = wish->class;
	Adm__LabelChange labels = ADM__LABEL_CHANGE__INIT;
	Adm__GroupCreate unused = ADM__GROUP_CREATE__INIT;
	Adm__GroupQuota quota = ADM__GROUP_QUOTA__INIT;
	Adm__GroupSet set = ADM__GROUP_SET__INIT;
	struct survey survey;
	int rc;

	set.name = quota.group = labels.group = name;
	quota.bytes = class->group.quota_bytes;
	PUT(call, &labels, set, LABEL_OWNER, call->config->cluster);
	PUT(call, &labels, set, LABEL_NAMESPACE, class->namespace);
	PUT(call, &labels, set, LABEL_CLASS, class->key);
	if (class->schedule.text[0] != '\0')
		PUT(call, &labels, set, LABEL_SCHEDULE, class->schedule.text);
	if (set_of(call, class)[0] != '\0')
		PUT(call, &labels, set, LABEL_SET, set_of(call, class));
	if (wish->further[0] != '\0')
		PUT(call, &labels, set, LABEL_ORDINAL, wish->further);
	catalog_survey(call, &survey);
	rc = fence_inherit(call, &survey, ret->pool, &(Adm__Object){.name = name});
	if (rc == 0 && storage_class_group_options(call, class, &unused, &set))
		rc = pool_change(call, ret->pool,
				 set.n_options != 0
					 ? REQUEST(GROUP_SET_OPTIONS, group_set_options, &set)
					 : REQUEST(GROUP_SET, group_set, &set));
	if (rc == 0 && quota.bytes != 0)
		rc = pool_object(call, ret->pool, REQUEST(GROUP_QUOTA, group_quota, &quota),
				 &ret->group);
	if (rc == 0)
		rc = pool_object(call, ret->pool, REQUEST(LABEL_CHANGE, label_change, &labels),
				 &ret->group);
	if (rc != 0 && !status_is_uncertain(rc)) {
		const char *cause = call_printf(call, "%s", call->error);

		if (groups_delete(call, ret->pool, name, "", false) != 0)
			rc = GRPC_ABORTED;
		call_set_error(call, "%s", cause);
	}
	return rc;
}

static int create_placed(struct call *call, const struct placement *placement,
			 Adm__GroupCreate create)
{
	Adm__Option *copies = NEW(call, adm__option);

	copies->name = "copies";
	copies->value = placement->second_sync != NULL ? "3" : placement->sync != NULL ? "2" : "1";
	create.primary_site = placement->primary->name;
	APPEND(call, &create, options, copies);
	return pool_call(call, placement->pool, placement->primary,
			 REQUEST(GROUP_CREATE_OPTIONS, group_create_options, &create),
			 ADM__RESPONSE__BODY_DONE, NULL);
}

int groups_create(struct call *call, const struct storage_class *class,
		  const struct placement *placement, char *name)
{
	Adm__GroupCreate create = ADM__GROUP_CREATE__INIT;
	Adm__GroupSet unused = ADM__GROUP_SET__INIT;
	int rc = GRPC_FAILED_PRECONDITION;

	storage_class_group_options(call, class, &create, &unused);
	create.name = name;
	create.named_sites_only = true;
	if (placement->origin_group != NULL)
		create.near = placement->origin_group;
	create.sync_site = placement->sync != NULL ? placement->sync->name : "";
	if (placement->second_sync != NULL)
		create.sync_site =
			call_printf(call, "%s,%s", create.sync_site, placement->second_sync->name);
	create.async_site = placement->async != NULL ? placement->async->name : "";
	if (placement->follows_pods) {
		Adm__Option *locality = NEW(call, adm__option);

		locality->name = "locality";
		locality->value = "client";
		APPEND(call, &create, options, locality);
	}
	if (placement->placed)
		rc = create_placed(call, placement, create);
	if (rc == GRPC_FAILED_PRECONDITION) /* also while a member of the quorum is not upgraded */
		rc = pool_call(call, placement->pool, placement->primary,
			       REQUEST(GROUP_CREATE_RESTRICTED, group_create_restricted, &create),
			       ADM__RESPONSE__BODY_DONE, NULL);
	return rc == GRPC_ALREADY_EXISTS ? GRPC_ABORTED
					 : rc; /* an earlier attempt has just completed */
}

static bool is_crowded(const struct preference *preference, const struct site *site)
{
	return site != nullptr &&
	       strings_contain(preference->crowded, preference->n_crowded, site->name);
}

/* If only crowded sites can take the group, overcommit_check gives the reason later.  A further group is then refused. */
static int place_group(struct call *call, const struct wish *wish, struct placement *ret)
{
	struct preference preference = wish->preference;
	struct placement other;
	int rc = placement_choose(call, wish->class, wish->pool, &preference, ret);

	if (rc == 0)
		overcommit_find_crowded(call, ret->pool, &preference);
	if (preference.n_crowded > 0 &&
	    placement_choose(call, wish->class, ret->pool, &preference, &other) == 0)
		*ret = other;
	if (rc == 0 && wish->further[0] != '\0' &&
	    (is_crowded(&preference, ret->primary) || is_crowded(&preference, ret->sync) ||
	     is_crowded(&preference, ret->second_sync)))
		return call_fail(call, GRPC_RESOURCE_EXHAUSTED,
				 "cannot place the claims of pod %s: too few sites have room",
				 wish->further);
	return rc;
}

/*
 * A primary that follows its pod is lost together with it, so that is the default only if the other copies then take
 * over by themselves.  It is not a value of the class, whose key must stay that of its existing groups.
 */
static bool follows_pods(const struct storage_class *class, const struct placement *p)
{
	return (class->group_given & OPTION_BIT(GROUP_OPTION_LOCALITY)) == 0 &&
	       class->primary.text[0] == '\0' &&
	       (class->group.config.min_isr == 2 ? p->second_sync : p->sync) != NULL;
}

/* Create the first group of the series that is missing, or complete an interrupted one. */
static int add_group(struct call *call, const struct wish *wish, struct found *ret)
{
	struct placement placement;
	int rc = place_group(call, wish, &placement);

	ret->pool = placement.pool;
	placement.follows_pods = follows_pods(wish->class, &placement);
	placement.origin_group = wish->preference.origin_group;
	for (unsigned index = 0; rc == 0; index++) {
		char *name = group_name(call, wish, ret->pool, index);
		Adm__Object *group = NULL;

		if (survey_group(wish->survey, ret->pool, name) != NULL)
			rc = catalog_get(call, ret->pool, ADM__OBJECT_KIND__GROUP, name, "",
					 &group);
		if (group != NULL && label_of(group, LABEL_OWNER)[0] != '\0')
			continue;
		if (group == NULL && (rc == 0 || rc == GRPC_NOT_FOUND))
			rc = groups_create(call, wish->class, &placement, name);
		if (rc == 0)
			return complete_group(call, wish, name, ret);
	}
	return rc;
}

/* Set ret->group if the surveyed group can take the volume.  Otherwise narrow the wish. */
static int consider(struct call *call, struct wish *wish, const struct surveyed_group *surveyed,
		    struct found *ret)
{
	Adm__Object *group = surveyed->object;
	int rc = 0;

	if (!group->current)
		rc = catalog_get(call, surveyed->pool, ADM__OBJECT_KIND__GROUP, group->name, "",
				 &group);
	if (rc != 0)
		return rc == GRPC_NOT_FOUND ? 0 : rc;
	if (label_of(group, LABEL_CLOSED)[0] != '\0')
		return groups_prune(call, surveyed->pool, group);
	ret->pool = surveyed->pool;
	if (wish->preference.near == NULL)
		wish->preference.near = group->primary;
	if (is_of_class(call, wish, group) && group->volume_count < VOLUMES_MAX)
		ret->group = group;
	return ret->group != NULL ? catalog_check_ours(call, group, wish->volume) : 0;
}

/* Only a pool that the operator runs has the limit, and so further groups. */
static int find_ordinal(struct call *call, struct wish *wish)
{
	const struct storage_class *class = wish->class;
	const Adm__Object *own = nullptr;
	const char *cause;

	if (call->config->hosted_pool == nullptr || class->grouping.value != 0 ||
	    !has_ordinal(class->claim))
		return 0;
	cause = ordinal_find(&call->memory, class->namespace, class->claim, &wish->ordinal);
	if (cause != nullptr)
		return call_fail(call, GRPC_UNAVAILABLE,
				 "cannot find the StatefulSet of claim %s: %s", class->claim,
				 cause);
	for (size_t i = 0; wish->ordinal.pod != nullptr && i < wish->survey->n_groups; i++) {
		const Adm__Object *group = wish->survey->groups[i]->object;

		wish->ordinal.is_protected |=
			group_is_ours(call, group) && label_of(group, LABEL_PROTECTED)[0] != '\0' &&
			streq(label_of(group, LABEL_NAMESPACE), class->namespace);
		if (is_of_class(call, wish, group) &&
		    streq(label_of(group, LABEL_ORDINAL), wish->ordinal.pod))
			own = group;
	}
	if (own != nullptr && (own->volume_count > 0 || !wish->ordinal.is_protected))
		wish->further = wish->ordinal.pod;
	return 0;
}

/* A further group that has since been protected is that of the whole namespace. */
static bool is_shared_with(const struct call *call, const struct wish *wish,
			   const Adm__Object *group)
{
	return wish->class->grouping.value == 0 && is_of_class(call, wish, group) &&
	       (streq(label_of(group, LABEL_ORDINAL), wish->further) ||
		(wish->further[0] == '\0' && label_of(group, LABEL_PROTECTED)[0] != '\0'));
}

/* What the claim's StatefulSet has in the shared group, apart from earlier volumes of this claim. */
struct members {
	const struct wish *wish;
	char **suffixes; /* -ORDINAL */
	size_t n_suffixes;
	uint64_t bytes; /* of their templates, since a template and its claims grow separately */
};

static void note_member(struct call *call, const Adm__Object *volume, void *arg)
{
	struct members *m = arg;
	const char *claim = label_of(volume, LABEL_CLAIM), *suffix = strrchr(claim, '-');
	const struct claim_template *template =
		has_ordinal(claim) ? ordinal_template(&m->wish->ordinal, claim) : nullptr;

	if (volume->volume == nullptr || template == nullptr || streq(claim, m->wish->class->claim))
		return;
	m->bytes += template->bytes;
	if (!strings_contain(m->suffixes, m->n_suffixes, suffix))
		APPEND(call, m, suffixes, call_printf(call, "%s", suffix));
}

static int add_further_group(struct call *call, struct wish *wish, struct found *ret)
{
	const char *shared = ret->group->name, *cause;
	int rc;

	wish->pool = ret->pool;
	wish->further = wish->ordinal.pod;
	wish->preference.near = nullptr;
	rc = add_group(call, wish, ret);
	if (rc != 0)
		return rc;
	cause = ordinal_announce(
		wish->class->namespace, wish->class->claim,
		call_printf(
			call,
			"the sites of group %s have no room for pod %s, so its claims get group %s. "
			"Snapshots of the two are not consistent with each other, and 'twinshore app' protects only one.",
			shared, wish->further, ret->group->name));
	if (cause != nullptr)
		csi_log("cannot record the further group %s as an event: %s", ret->group->name,
			cause);
	return 0;
}

/*
 * All claims of a new ordinal must fit, beside those that other ordinals have yet to get.  Otherwise a small claim would tie
 * the rest to sites that cannot take them.  An ordinal that has a claim in the group is not new, and stays there.
 */
static int check_shared(struct call *call, struct wish *wish, bool is_clone, struct found *ret)
{
	const struct ordinal *ordinal = &wish->ordinal;
	bool may_leave = ordinal->pod != nullptr && !ordinal->is_protected && !is_clone &&
			 wish->further[0] == '\0';
	const char *group = ret->group->name, *refusal;
	struct members members = {wish};
	uint64_t owed_bytes = 0;
	int rc = 0;

	if (may_leave)
		rc = catalog_list(call, survey_group(wish->survey, ret->pool, group),
				  ADM__OBJECT_KIND__VOLUME, note_member, &members);
	may_leave = may_leave && !strings_contain(members.suffixes, members.n_suffixes,
						  strrchr(ordinal->pod, '-'));
	if (may_leave) {
		wish->preference.limited_bytes =
			MAX(wish->preference.limited_bytes, ordinal->bytes);
		owed_bytes = sub_or_zero(members.n_suffixes * ordinal->bytes, members.bytes);
	}
	if (rc == 0)
		rc = overcommit_check(call, ret->pool, group,
				      wish->preference.limited_bytes + owed_bytes);
	if (rc != GRPC_RESOURCE_EXHAUSTED)
		return rc;
	refusal = call_printf(call, "%s", call->error);
	if (may_leave)
		rc = add_further_group(call, wish, ret);
	if (rc != GRPC_RESOURCE_EXHAUSTED)
		return rc;
	return call_fail(call, rc,
			 "%s The claim shares group %s, which stays at its sites. "
			 "With a StorageClass that has 'grouping: volume', it can use others%s.",
			 refusal, group,
			 ordinal->is_protected ? ", but 'twinshore app' does not protect it there"
					       : "");
}

int groups_provide(struct call *call, const struct survey *survey,
		   const struct storage_class *class, const char *volume,
		   const struct found *source, struct preference preference, struct found *ret)
{
	struct wish wish = {survey,	class,
			    volume,	pool_named(call->config, class->pool.text),
			    preference, .further = ""};
	int rc = find_ordinal(call, &wish);

	*ret = (struct found){0};
	if (rc != 0)
		return rc;
	if (source != NULL) {
		if (wish.pool != NULL && wish.pool != source->pool)
			return call_fail(call, GRPC_INVALID_ARGUMENT,
					 "cannot clone from pool %s into pool %s",
					 source->pool->name, wish.pool->name);
		wish.pool = source->pool;
		wish.preference.near = source->group->primary;
		wish.preference.origin_group = source->group->name;
	}
	for (size_t p = 0; p < call->config->n_pools; p++) {
		const struct pool *pool = call->config->pools[p];
		const char *first = group_name(call, &wish, pool, 0);

		for (size_t i = 0; (wish.pool == NULL || pool == wish.pool) && i < survey->n_groups;
		     i++) {
			const struct surveyed_group *group = survey->groups[i];

			if (group->pool == pool && (streq(group->object->name, first) ||
						    is_shared_with(call, &wish, group->object)))
				rc = consider(call, &wish, group, ret);
			if (rc == 0 && ret->group != nullptr && ret->group->volume_count > 0 &&
			    class->grouping.value == 0 && preference.limited_bytes != 0)
				return check_shared(call, &wish, source != nullptr, ret);
			if (rc != 0 || ret->group != NULL)
				return rc;
		}
	}
	if (ret->pool != NULL)
		wish.pool = ret->pool;
	/* The unreachable pool may have the group, or the result of an earlier attempt. */
	if (wish.pool == NULL && survey->outage != NULL)
		return call_fail(call, GRPC_UNAVAILABLE, "%s", survey->outage);
	find_siblings(call, &wish);
	return add_group(call, &wish, ret);
}
