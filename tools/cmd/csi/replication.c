/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The csi-addons replication service.
 *
 * A call names a volume or a volume group, and acts on its whole consistency group.  Usually the
 * StorageClass has already given that group its replicas.  Otherwise enabling adds an asynchronous
 * one and notes this in a label.  Only such a replica is ever removed, when the owner disables the
 * last volume or volume group that has asked for replication.  roles.c promotes and demotes.
 */
#include <sys/param.h>

#include "engine/os/posix/system_clock.h"
#include "tools/cmd/csi/health.h"
#include "tools/cmd/csi/registry.h"
#include "tools/cmd/csi/replication.pb-c.h"
#include "tools/cmd/csi/roles.h"
#include "tools/cmd/csi/services.h"
#include "tools/cmd/csi/storage_class.h"
#include "tools/cmd/csi/volume_group.h"

#define LABEL_REPLICATED "csi/replicated" /* of a volume */
#define CONTROLLER_PREFIX "replication.storage.openshift.io/"
#define SECOND_NS 1000000000u

struct subject {
	struct replicas replicas;
	Adm__Object *volume;	  /* NULL for a volume group */
	const char *volume_group; /* NULL for a volume */
};

static int locate_volume_group(struct call *call, const char *id, char **ret_group)
{
	struct survey survey;
	Adm__Object *home;
	int rc;

	catalog_survey(call, &survey);
	rc = volume_group_locate(call, &survey, id, &home);
	if (rc != 0)
		return rc;
	*ret_group = home->name;
	if (group_is_registry(home))
		return call_fail(call, GRPC_NOT_FOUND, "volume group %s has no volumes", id);
	return 0;
}

static int resolve(struct call *call, const char *name, const Replication__Source *source,
		   struct subject *ret)
{
	struct id id = {0};
	int rc;

	*ret = (struct subject){0};
	if (source != NULL && source->type_case == REPLICATION__SOURCE__TYPE_VOLUME)
		name = source->volume->volume_id;
	if (source != NULL && source->type_case == REPLICATION__SOURCE__TYPE_VOLUMEGROUP)
		name = ret->volume_group = source->volumegroup->volume_group_id;
	if (name[0] == '\0')
		return call_fail(call, GRPC_INVALID_ARGUMENT,
				 "replication_source needs a volume id or a volume group id");
	rc = ret->volume_group != NULL ? locate_volume_group(call, name, &id.group)
				       : id_parse(call, name, ID_VOLUME, &id);
	if (rc == 0)
		rc = replicas_lock(call, id.group);
	if (rc == 0)
		rc = replicas_load(call, id.group, &ret->replicas);
	if (rc == 0 && ret->volume_group == NULL)
		rc = replicas_volume(call, &ret->replicas, id.volume, &ret->volume);
	return rc;
}

static int resolve_replicated(struct call *call, const char *name,
			      const Replication__Source *source, struct replicas *ret)
{
	struct subject subject;
	int rc = resolve(call, name, source, &subject);

	*ret = subject.replicas;
	if (rc == 0 && ret->newest.status->n_peers == 0)
		return call_fail(call, GRPC_FAILED_PRECONDITION,
				 "group %s is not replicated; enable replication first",
				 ret->group->name);
	return rc;
}

/* The parameters are some of a StorageClass, and the two that Ramen's classes usually have. */
static int parse_class(struct call *call, struct pairs given, struct storage_class *ret)
{
	static char *const shared[] = {"async", "mode", "every", "rpo", "solo"};
	const char *mode = pairs_get(given, "mirroringMode");
	const char *interval = pairs_get(given, "schedulingInterval");
	Replication__SetupRequest own = REPLICATION__SETUP_REQUEST__INIT;

	if (mode[0] != '\0')
		PUT(call, &own, parameters, "mode", streq(mode, "journal") ? "stream" : mode);
	if (interval[0] != '\0' &&
	    (streq(mode, "snapshot") || streq(pairs_get(given, "mode"), "snapshot")))
		PUT(call, &own, parameters, "every", interval);
	for (size_t i = 0; i < given.count; i++) {
		const char *key = given.items[i]->key;

		if (strings_contain(shared, ARRAY_COUNT(shared), key))
			PUT(call, &own, parameters, key, given.items[i]->value);
		else if (!streq(key, "mirroringMode") && !streq(key, "schedulingInterval") &&
			 strncmp(key, CONTROLLER_PREFIX, strlen(CONTROLLER_PREFIX)) != 0)
			return call_fail(call, GRPC_INVALID_ARGUMENT, "unknown parameter '%.64s'",
					 key);
	}
	return storage_class_parse(call, PAIRS(&own, parameters), (struct pairs){0}, ret);
}

static int note_use(struct call *call, struct subject *subject, bool used)
{
	struct replicas *replicas = &subject->replicas;

	if (subject->volume != NULL)
		return catalog_label(call, replicas->pool, &subject->volume, LABEL_REPLICATED,
				     used ? "true" : "");
	return catalog_label(
		call, replicas->pool, &replicas->group,
		call_printf(call, LABEL_VOLUME_GROUP_PREFIX "%s", subject->volume_group),
		used ? VOLUME_GROUP_REPLICATED : VOLUME_GROUP_PLAIN);
}

static bool is_used(const struct replicas *replicas)
{
	for (size_t i = 0; i < replicas->n_volumes; i++)
		if (label_of(replicas->volumes[i], LABEL_REPLICATED)[0] != '\0')
			return true;
	for (size_t i = 0; i < replicas->group->n_labels; i++) {
		const Adm__Label *label = replicas->group->labels[i];

		if (strstr(label->key, LABEL_VOLUME_GROUP_PREFIX) == label->key &&
		    streq(label->value, VOLUME_GROUP_REPLICATED))
			return true;
	}
	return false;
}

/* The site that needs a replica: the named one, or any outside this cluster.  "" if it has one. */
static int choose_site(struct call *call, const struct replicas *replicas, const char *named,
		       char **ret)
{
	const struct report *primary = &replicas->newest;
	const struct site *best = NULL;

	*ret = "";
	for (size_t i = 0; i < replicas->pool->n_sites; i++) {
		const struct site *site = replicas->pool->sites[i];

		if (named[0] != '\0'
			    ? !streq(site->name, named)
			    : site->local || site->learned ||
				      (site == primary->site && primary->status->n_peers == 0))
			continue;
		if (site == primary->site ||
		    ts_group_peer_named(primary->status, site->name) != NULL)
			return 0;
		if (best == NULL || (site->async && !best->async))
			best = site;
	}
	if (best != NULL)
		*ret = best->name;
	else if (named[0] != '\0')
		return call_fail(call, GRPC_INVALID_ARGUMENT, "pool %s has no site '%s'",
				 replicas->pool->name, named);
	else if (primary->status->n_peers == 0)
		return call_fail(call, GRPC_FAILED_PRECONDITION,
				 "cannot replicate group %s: pool %s has no remote site",
				 replicas->group->name, replicas->pool->name);
	return 0;
}

static int enable(struct call *call, const void *in, void *out)
{
	const Replication__SetupRequest *request = in;
	Adm__GroupSet set = ADM__GROUP_SET__INIT;
	struct storage_class class;
	struct subject subject;
	struct replicas *replicas = &subject.replicas;
	int rc = parse_class(call, PAIRS(request, parameters), &class);

	if (rc == 0)
		rc = resolve(call, request->volume_id, request->replication_source, &subject);
	if (rc != 0)
		return rc;
	if (replicas->newest.status->n_peers > 0 &&
	    (!replicas->group->current || replicas->newest.status->demoted ||
	     group_is_foreign(call, replicas->group)))
		return 0;
	set.name = replicas->group->name;
	set.rpo_seconds = class.group.config.rpo_s;
	set.set_rpo =
		set.rpo_seconds != 0 && set.rpo_seconds != replicas->newest.status->rpo_seconds;
	set.solo_lease = class.group.config.solo == VG_SOLO_LEASE;
	set.set_solo = (class.group_given & OPTION_BIT(GROUP_OPTION_SOLO)) != 0 &&
		       set.solo_lease != replicas->newest.status->solo_lease;
	rc = catalog_check_ours(call, replicas->group, set.name);
	if (rc == 0)
		rc = choose_site(call, replicas, class.async.text, &set.async_site);
	if (rc == 0)
		rc = note_use(call, &subject, true);
	if (rc == 0 && set.async_site[0] != '\0') {
		set.mode_snapshot = class.mode.value != 0;
		set.every_seconds = class.group.config.ship_every_s;
		rc = catalog_label(call, replicas->pool, &replicas->group, LABEL_ADDED_REPLICA,
				   set.async_site);
	}
	if (rc == 0 && (set.async_site[0] != '\0' || set.set_rpo || set.set_solo))
		rc = pool_change(call, replicas->pool, REQUEST(GROUP_SET, group_set, &set));
	return rc;
}

/* A site keeps its copy when it leaves a group.  It is deleted once the site knows that it has left. */
static int delete_copy(struct call *call, const struct replicas *replicas, const struct site *site)
{
	Adm__GroupDelete request = ADM__GROUP_DELETE__INIT;
	struct report report;
	int rc = replicas_ask(call, replicas->pool, site, replicas->group->name, &report);

	request.name = replicas->group->name;
	request.uuid = replicas->group->uuid;
	request.force = true;
	if (rc == 0 && report.status->mode[0] != '\0')
		return call_fail(call, GRPC_ABORTED, "%s is still leaving group %s", site->name,
				 request.name);
	if (rc == 0)
		rc = pool_command(call, replicas->pool, site,
				  REQUEST(GROUP_DELETE, group_delete, &request), NULL);
	if (rc != 0 && rc != GRPC_NOT_FOUND)
		csi_log("cannot delete the former replica of group %s at %s: %s", request.name,
			site->name, call->error);
	return 0;
}

/* An added replica becomes the primary or its partner only by an administrator's decision. */
static bool is_synchronous(const struct report *report, const char *site)
{
	const Adm__Peer *peer = ts_group_peer_named(report->status, site);

	return streq(site, report->status->primary) ||
	       (peer != NULL && ts_peer_mode(peer) == TS_MODE_SYNC);
}

static int disable(struct call *call, const void *in, void *out)
{
	const Replication__SetupRequest *request = in;
	Adm__GroupSet set = ADM__GROUP_SET__INIT;
	struct subject subject;
	struct replicas *replicas = &subject.replicas;
	const struct site *added;
	int rc = resolve(call, request->volume_id, request->replication_source, &subject);

	if (rc != 0 || group_is_foreign(call, replicas->group) || replicas->newest.status->demoted)
		return rc;
	set.name = replicas->group->name;
	rc = note_use(call, &subject, false);
	if (rc == 0)
		rc = replicas_load(call, set.name, replicas);
	if (rc != 0)
		return rc;
	added = site_named(replicas->pool, label_of(replicas->group, LABEL_ADDED_REPLICA));
	if (added == NULL || is_used(replicas) || is_synchronous(&replicas->newest, added->name))
		return 0;
	set.remove_site = added->name;
	rc = pool_change(call, replicas->pool, REQUEST(GROUP_SET, group_set, &set));
	if (rc == 0)
		rc = delete_copy(call, replicas, added);
	if (rc == 0)
		rc = catalog_label(call, replicas->pool, &replicas->group, LABEL_ADDED_REPLICA, "");
	return rc;
}

static int promote(struct call *call, const void *in, void *out)
{
	const Replication__RoleRequest *request = in;
	struct replicas replicas;
	int rc = resolve_replicated(call, request->volume_id, request->replication_source,
				    &replicas);

	return rc != 0 ? rc : roles_promote(call, &replicas, request->force);
}

static int demote(struct call *call, const void *in, void *out)
{
	const Replication__RoleRequest *request = in;
	struct replicas replicas;
	int rc = resolve_replicated(call, request->volume_id, request->replication_source,
				    &replicas);

	return rc != 0 ? rc : roles_demote(call, &replicas);
}

static int resync(struct call *call, const void *in, void *out)
{
	const Replication__RoleRequest *request = in;
	Replication__ResyncResponse *response = out;
	struct replicas replicas;
	bool ready = false;
	int rc = resolve_replicated(call, request->volume_id, request->replication_source,
				    &replicas);

	if (rc == 0)
		rc = roles_resync(call, &replicas, request->force, &ready);
	response->ready = ready;
	return rc;
}

/* That of the asynchronous replica that is furthest behind, or else of the synchronous one; or 0. */
static uint64_t recovery_point_ns(const struct replicas *replicas)
{
	const Adm__Group *status = replicas->newest.status;
	uint64_t oldest_ns = UINT64_MAX;

	for (size_t i = 0; i < status->n_peers; i++)
		if (status->peers[i]->recovery_site[0] != '\0')
			oldest_ns = MIN(oldest_ns, status->peers[i]->recovery_time_ns);
	if (oldest_ns != UINT64_MAX)
		return oldest_ns;
	if (!replicas->group->current || status->n_in_sync < 2)
		return status->peers[0]->newest_time_ns;
	return system_clock_ns(CLOCK_REALTIME);
}

static int get_info(struct call *call, const void *in, void *out)
{
	static const Replication__InfoResponse__Status statuses[] = {
		[HEALTH_GOOD] = REPLICATION__INFO_RESPONSE__STATUS__HEALTHY,
		[HEALTH_DEGRADED] = REPLICATION__INFO_RESPONSE__STATUS__DEGRADED,
		[HEALTH_UNAVAILABLE] = REPLICATION__INFO_RESPONSE__STATUS__ERROR};
	const Replication__InfoRequest *request = in;
	Replication__InfoResponse *response = out;
	struct replicas replicas;
	uint64_t time_ns;
	int rc = resolve_replicated(call, request->volume_id, request->replication_source,
				    &replicas);

	if (rc != 0)
		return rc;
	response->status = statuses[health_of(call, replicas.newest.status, replicas.group->current,
					      &response->status_message)];
	time_ns = recovery_point_ns(&replicas);
	if (time_ns == 0)
		return call_fail(call, GRPC_NOT_FOUND,
				 "the replica of group %s has not reported a complete copy yet: %s",
				 replicas.group->name, response->status_message);
	response->last_sync_time = NEW(call, csi__v1__timestamp);
	response->last_sync_time->seconds = (int64_t)(time_ns / SECOND_NS);
	response->last_sync_time->nanos = (int32_t)(time_ns % SECOND_NS);
	return 0;
}

static const struct grpc_method methods[] = {
	{"EnableVolumeReplication", enable},
	{"DisableVolumeReplication", disable},
	{"PromoteVolume", promote},
	{"DemoteVolume", demote},
	{"ResyncVolume", resync},
	{"GetVolumeReplicationInfo", get_info},
	{NULL},
};

const struct grpc_service replication_service = {&replication__controller__descriptor, methods};
