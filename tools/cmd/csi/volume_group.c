/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The csi-addons volume group service.
 *
 * A volume cannot change its consistency group, so a volume group only names volumes that already
 * share one.  Each member has a label with the id.  The consistency group has a label too, which is
 * written last and removed last; without it, the members' labels mean nothing.
 *
 * Labels are replicated, so the other cluster finds the same volume group, also when no primary is
 * reachable.  It cannot change it, and its cleanup calls succeed without effect.
 */
#include "tools/cmd/csi/volume_group.h"

#include "tools/cmd/csi/listing.h"
#include "tools/cmd/csi/registry.h"
#include "tools/cmd/csi/replicas.h"
#include "tools/cmd/csi/services.h"
#include "tools/cmd/csi/volume.h"
#include "tools/cmd/csi/volumegroup.pb-c.h"

#define LABEL_MEMBER "csi/volume-group"
#define ID_CHARS 63u

struct wanted {
	char *id;
	size_t n_names;
	char **names;	      /* of the members */
	struct replicas home; /* their consistency group */
};

static char *key_of(struct call *call, const char *id)
{
	return call_printf(call, LABEL_VOLUME_GROUP_PREFIX "%s", id);
}

static bool records(struct call *call, const Adm__Object *group, const char *id)
{
	return label_of(group, key_of(call, id))[0] != '\0';
}

int volume_group_locate(struct call *call, const struct survey *survey, const char *id,
			Adm__Object **ret)
{
	const char *key = key_of(call, id);

	*ret = NULL;
	for (size_t i = 0; i < survey->n_groups; i++) {
		const struct surveyed_group *group = survey->groups[i];

		if (label_of(group->object, key)[0] != '\0' &&
		    (!group_is_registry(group->object) ||
		     (*ret == NULL && !group->disowned &&
		      streq(group->object->name, registry_name(call, group->pool)))))
			*ret = group->object;
	}
	if (*ret != NULL)
		return 0;
	if (survey->outage != NULL)
		return call_fail(call, GRPC_UNAVAILABLE, "%s", survey->outage);
	return call_fail(call, GRPC_NOT_FOUND, "volume group '%.128s' does not exist", id);
}

static int load(struct call *call, const struct survey *survey, const char *id,
		struct replicas *ret)
{
	Adm__Object *group;
	int rc = volume_group_locate(call, survey, id, &group);

	return rc != 0 ? rc : replicas_load(call, group->name, ret);
}

static void describe(struct call *call, const struct replicas *home, char *id,
		     Volumegroup__Entry *entry)
{
	entry->volume_group = NEW(call, volumegroup__volume_group);
	entry->volume_group->volume_group_id = id;
	for (size_t i = 0; i < home->n_volumes; i++)
		if (streq(label_of(home->volumes[i], LABEL_MEMBER), id))
			APPEND(call, entry->volume_group, volumes,
			       volume_describe(call, home->volumes[i]));
}

static bool is_wanted(const struct wanted *wanted, const Adm__Object *volume)
{
	return wanted->home.group != NULL && streq(wanted->home.group->name, volume->group) &&
	       strings_contain(wanted->names, wanted->n_names, volume->name);
}

static bool has_members(const struct replicas *home, const char *id, const struct wanted *wanted)
{
	for (size_t i = 0; i < home->n_volumes; i++)
		if (streq(label_of(home->volumes[i], LABEL_MEMBER), id) !=
		    is_wanted(wanted, home->volumes[i]))
			return false;
	return wanted->n_names == 0 || streq(home->group->name, wanted->home.group->name);
}

static int find_members(struct call *call, char *const *ids, size_t count, struct wanted *wanted)
{
	for (size_t i = 0; i < count; i++) {
		Adm__Object *volume;
		struct id id;
		int rc = id_parse(call, ids[i], ID_VOLUME, &id);

		if (rc == 0 && i == 0)
			rc = replicas_load(call, id.group, &wanted->home);
		if (rc == 0 && !streq(id.group, wanted->home.group->name))
			return call_fail(
				call, GRPC_INVALID_ARGUMENT,
				"cannot group %s with %s: they are in different consistency "
				"groups. Use one namespace and one StorageClass with "
				"'grouping: namespace'.",
				ids[0], ids[i]);
		if (rc == 0)
			rc = replicas_volume(call, &wanted->home, id.volume, &volume);
		if (rc != 0)
			return rc;
		APPEND(call, wanted, names, id.volume);
	}
	return 0;
}

/* Another volume group that has one of the wanted volumes, or NULL. */
static char *find_rival(struct call *call, const struct wanted *wanted)
{
	for (size_t i = 0; i < wanted->home.n_volumes; i++) {
		const Adm__Object *volume = wanted->home.volumes[i];
		char *id = label_of(volume, LABEL_MEMBER);

		if (is_wanted(wanted, volume) && !streq(id, wanted->id) &&
		    records(call, wanted->home.group, id))
			return id;
	}
	return NULL;
}

/* Make the labels of one consistency group agree with `wanted`. */
static int relabel(struct call *call, struct replicas *group, const struct wanted *wanted)
{
	bool is_home = group == &wanted->home;
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < group->n_volumes; i++) {
		Adm__Object **volume = &group->volumes[i];
		bool member = is_wanted(wanted, *volume);

		if (member || streq(label_of(*volume, LABEL_MEMBER), wanted->id))
			rc = catalog_label(call, group->pool, volume, LABEL_MEMBER,
					   member ? wanted->id : "");
	}
	if (rc != 0 || records(call, group->group, wanted->id) == is_home)
		return rc;
	return catalog_label(call, group->pool, &group->group, key_of(call, wanted->id),
			     is_home ? VOLUME_GROUP_PLAIN : "");
}

/* Remove the volume group from all our consistency groups except its home, if it has one. */
static int remove_elsewhere(struct call *call, const struct survey *survey,
			    const struct wanted *wanted)
{
	for (size_t i = 0; i < survey->n_groups; i++) {
		const Adm__Object *object = survey->groups[i]->object;
		struct replicas group;
		int rc;

		if (!records(call, object, wanted->id) || group_is_foreign(call, object) ||
		    (wanted->home.group != NULL && streq(object->name, wanted->home.group->name)) ||
		    (group_is_registry(object) &&
		     !streq(object->name, registry_name(call, survey->groups[i]->pool))))
			continue;
		rc = replicas_load(call, object->name, &group);
		if (rc == 0)
			rc = relabel(call, &group, wanted);
		if (rc != 0 && rc != GRPC_NOT_FOUND)
			return rc;
	}
	return registry_prune(call, survey);
}

static int store(struct call *call, struct wanted *wanted, Volumegroup__Entry *response)
{
	const char *rival = find_rival(call, wanted);
	int rc = catalog_check_ours(call, wanted->home.group, wanted->id);

	if (rc == 0 && rival != NULL)
		return call_fail(call, GRPC_INVALID_ARGUMENT,
				 "cannot add the volumes to %s: one is in volume group %s",
				 wanted->id, rival);
	if (rc == 0)
		rc = relabel(call, &wanted->home, wanted);
	describe(call, &wanted->home, wanted->id, response);
	return rc;
}

static int create_new(struct call *call, const struct survey *survey, struct wanted *wanted,
		      Volumegroup__Entry *response)
{
	const struct pool *pool = call->config->pools[0];
	char *rival = find_rival(call, wanted);
	int rc = 0;

	/* Each cluster generates its own name for the same set of volumes. */
	if (rival != NULL && group_is_foreign(call, wanted->home.group) &&
	    has_members(&wanted->home, rival, wanted)) {
		describe(call, &wanted->home, rival, response);
		return 0;
	}
	if (wanted->n_names == 0) {
		rc = registry_provide(call, survey, pool);
		if (rc == 0)
			rc = replicas_load(call, registry_name(call, pool), &wanted->home);
	}
	return rc != 0 ? rc : store(call, wanted, response);
}

static int create(struct call *call, const void *in, void *out)
{
	const Volumegroup__CreateRequest *request = in;
	struct wanted wanted = {0};
	struct replicas existing;
	struct survey survey;
	int rc = id_name(call, request->name, ID_CHARS, &wanted.id);

	if (rc == 0)
		rc = registry_lock(call);
	if (rc == 0)
		rc = find_members(call, request->volume_ids, request->n_volume_ids, &wanted);
	if (rc != 0)
		return rc;
	catalog_survey(call, &survey);
	rc = load(call, &survey, wanted.id, &existing);
	if (rc != 0)
		return rc == GRPC_NOT_FOUND ? create_new(call, &survey, &wanted, out) : rc;
	if (wanted.n_names > 0 && !has_members(&existing, wanted.id, &wanted))
		return call_fail(call, GRPC_ALREADY_EXISTS,
				 "volume group %s exists with other volumes", wanted.id);
	describe(call, &existing, wanted.id, out);
	return 0;
}

static int modify(struct call *call, const void *in, void *out)
{
	const Volumegroup__ModifyRequest *request = in;
	struct wanted wanted = {request->volume_group_id};
	struct replicas existing;
	struct survey survey;
	int rc = registry_lock(call);

	if (rc != 0)
		return rc;
	catalog_survey(call, &survey);
	rc = load(call, &survey, wanted.id, &existing);
	if (rc == 0)
		rc = find_members(call, request->volume_ids, request->n_volume_ids, &wanted);
	if (rc != 0)
		return rc;
	if (group_is_foreign(call, existing.group)) {
		describe(call, &existing, wanted.id, out);
		if (wanted.n_names == 0 || has_members(&existing, wanted.id, &wanted))
			return 0;
		return catalog_check_ours(call, existing.group, wanted.id);
	}
	if (wanted.n_names == 0)
		wanted.home = existing;
	rc = store(call, &wanted, out);
	return rc != 0 ? rc : remove_elsewhere(call, &survey, &wanted);
}

static int dissolve(struct call *call, const void *in, void *out)
{
	const Volumegroup__IdRequest *request = in;
	struct wanted nothing = {request->volume_group_id};
	struct survey survey;
	Adm__Object *home;
	int rc = registry_lock(call);

	if (rc != 0)
		return rc;
	catalog_survey(call, &survey);
	rc = volume_group_locate(call, &survey, nothing.id, &home);
	if (rc == GRPC_NOT_FOUND)
		return registry_prune(call, &survey);
	return rc != 0 ? rc : remove_elsewhere(call, &survey, &nothing);
}

static int get(struct call *call, const void *in, void *out)
{
	const Volumegroup__IdRequest *request = in;
	struct replicas home;
	struct survey survey;
	int rc;

	catalog_survey(call, &survey);
	rc = load(call, &survey, request->volume_group_id, &home);
	if (rc == 0)
		describe(call, &home, request->volume_group_id, out);
	return rc;
}

static int list_group(struct call *call, const struct surveyed_group *group,
		      struct listing *listing)
{
	const size_t prefix = strlen(LABEL_VOLUME_GROUP_PREFIX);
	const Adm__Object *object = group->object;
	struct replicas home = {0};

	if (group_is_registry(object) &&
	    (group->disowned || !streq(object->name, registry_name(call, group->pool))))
		return 0;
	for (size_t i = 0; i < object->n_labels; i++) {
		char *key = object->labels[i]->key;
		Volumegroup__Entry *entry;
		int rc;

		if (strncmp(key, LABEL_VOLUME_GROUP_PREFIX, prefix) != 0)
			continue;
		rc = home.group == NULL ? replicas_load(call, object->name, &home) : 0;
		if (rc != 0)
			return rc == GRPC_NOT_FOUND ? 0 : rc;
		entry = NEW(call, volumegroup__entry);
		describe(call, &home, key + prefix, entry);
		listing_add(call, listing, call_printf(call, "%s/%s", object->name, key + prefix),
			    entry);
	}
	return 0;
}

static int list(struct call *call, const void *in, void *out)
{
	const Volumegroup__ListRequest *request = in;
	Volumegroup__ListResponse *response = out;
	struct listing listing;
	int rc = listing_begin(call, request->max_entries, request->starting_token, ID_VOLUME,
			       &listing);

	if (rc == 0)
		rc = listing_fill(call, &listing, list_group);
	if (rc != 0)
		return rc;
	for (size_t i = 0; i < listing.n_items; i++)
		APPEND(call, response, entries, listing.items[i]->entry);
	response->next_token = listing.next_token;
	return 0;
}

static const struct grpc_method methods[] = {
	{"CreateVolumeGroup", create, "name", "volume group"},
	{"ModifyVolumeGroupMembership", modify, "volume_group_id", "volume group"},
	{"DeleteVolumeGroup", dissolve, "volume_group_id", "volume group"},
	{"ControllerGetVolumeGroup", get, "volume_group_id"},
	{"ListVolumeGroups", list},
	{NULL},
};

const struct grpc_service volume_group_service = {&volumegroup__controller__descriptor, methods};
