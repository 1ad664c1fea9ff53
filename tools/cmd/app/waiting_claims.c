/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Giving pending claims the data that they had before their cluster was rebuilt.
 *
 * The driver refuses the claims that the survey lists.  The operator runs this pass for as long as the list has any.  The
 * first pending claim of a namespace restores its groups.  Each listed claim then gets a PersistentVolume that is reserved
 * for it, unless it still has one.  Either is retained until the claim is bound to its data and leaves the list for good.
 * Every step can be repeated after a kill, and every failure leaves the claim pending, with an event.
 */
#include "engine/base/size.h"
#include "tools/cmd/app/class_replicas.h"
#include "tools/cmd/app/waiting.h"
#include "tools/lib/kube/volume_manifest.h"

#define ENCRYPTION_HEADER_BYTES (2U << 20) /* that the driver adds to a claim's size */

static json_t *class_of(const struct waiting *w, const json_t *claim)
{
	FOR_ITEMS(class, w->classes)
		if (equal(text_at(class, "metadata.name"), text_at(claim, "spec.storageClassName")))
			return class;
	return NULL;
}

static bool is_of_pool(const struct waiting *w, const json_t *claim)
{
	const json_t *class = class_of(w, claim);
	const char *pool = text_at(w->settings, "pool");

	return !is_terminating(claim) &&
	       equal(text_at(class, "provisioner"), text_at(w->settings, "driver")) &&
	       equal(or_else(text_at(class, "parameters.pool"), pool), pool);
}

static const json_t *bound_volume(const struct waiting *w, const json_t *claim)
{
	FOR_KEYS(handle, w->volumes)
		if (equal(text_at(json_object_get(w->volumes, handle), "metadata.name"),
			  text_at(claim, "spec.volumeName")))
			return json_object_get(w->volumes, handle);
	return nullptr;
}

/* Let the volume go with its claim again.  Returns 0 if the claim has been deleted, which a download leaves time for. */
static int end_retention(const struct waiting_namespace *n, const json_t *claim)
{
	const char *policy = annotation(bound_volume(n->pass, claim), UNDELETED);
	const json_t *now = kube_request(n->pass->cluster->kube, "GET",
					 format("/api/v1/namespaces/%s/persistentvolumeclaims/%s",
						n->name, text_at(claim, "metadata.name")),
					 nullptr);
	json_t *patch = PACK("{s{ss}}", "spec", "persistentVolumeReclaimPolicy", policy);

	if (now == nullptr && !failed_with("not_found"))
		return -1;
	if (!equal(text_at(now, "metadata.uid"), text_at(claim, "metadata.uid")) ||
	    is_terminating(now))
		return 0;
	annotate(patch, UNDELETED, NULL);
	if (is_among(policy, "Delete Retain") &&
	    kube_request(n->pass->cluster->kube, "PATCH",
			 format(VOLUMES "/%s", text_at(claim, "spec.volumeName")), patch) == NULL)
		return -1;
	return 1;
}

/* A claim that is deleted before this leaves its place in the list, and its data, to the next one of its name. */
static int settle(const struct waiting_namespace *n, const json_t *claim)
{
	int rc = end_retention(n, claim);

	if (rc > 0)
		json_object_del(at(n->record, "claims"), text_at(claim, "metadata.name"));
	return rc;
}

/* As the driver would have made the group.  The protection of its namespace continues in the new one. */
static int adopt_group(const struct waiting_namespace *n, struct app_group *g,
		       const struct storage_class *class, bool is_restored)
{
	json_t *labels = PACK("{ss}", "csi/closed", "");

	if (equal(group_label(g, APP_GROUP), g->name) && has_key(g->labels, APP_INSTANCE))
		json_object_update(labels,
				   PACK("{sO ss ss}", APP_INSTANCE, at(n->object, "metadata.uid"),
					APP_DELETED, "", APP_HOOKS, ""));
	if (is_restored)
		json_object_update(labels, PACK("{ss ss}", "csi/class", class->key, LABEL_SCHEDULE,
						class->schedule.text));
	if (group_change(g, labels, "") < 0)
		return -1;
	if (is_restored && class_replicas_provide(g, class) < 0)
		waiting_tell(
			n, n->pending, true, "ReplicasMissing",
			format("cannot give group %s the replicas and options of its class: %s; add them with 'twinshore group set %s'",
			       g->name, failure.message, g->name));
	return group_await(g, NULL, TAKEOVER_MS);
}

int waiting_adopt_group(const struct waiting_namespace *n, struct app_group *g)
{
	FOR_ITEMS(object, n->pass->classes) {
		struct storage_class class;

		if (equal(text_at(object, "provisioner"), n->pass->cluster->driver) &&
		    class_parse(at(object, "parameters"), &class) == 0 &&
		    equal(class.key, group_label(g, "csi/class")))
			return adopt_group(n, g, &class, true);
	}
	return 0;
}

static const json_t *backup_of(const struct waiting_namespace *n, const char *group)
{
	FOR_ITEMS(backup, at(n->record, "backups"))
		if (equal(text_at(backup, "group"), group))
			return backup;
	return NULL;
}

/* `holders` are nodes of the lost cluster.  A filesystem grows when it is next staged. */
static int prepare_volume(const struct waiting_namespace *n, const json_t *claim,
			  struct volume_record *v, json_t *holders)
{
	uint64_t wanted = waiting_claim_bytes(claim) +
			  (has_key(v->labels, "csi/encryption") ? ENCRYPTION_HEADER_BYTES : 0);
	struct app_group *g = group_open(n->pass->cluster, v->group);
	bool is_restored = backup_of(n, v->group) != NULL;
	struct storage_class class;

	if (g == NULL || group_await(g, NULL, TAKEOVER_MS) < 0 ||
	    class_parse(at(class_of(n->pass, claim), "parameters"), &class) < 0)
		return -1;
	if (has_key(g->labels, APP_PHASE))
		return fail("busy",
			    "its application is %s; finish or repeat that 'twinshore app' command",
			    group_label(g, APP_PHASE));
	if (!has_key(at(n->record, "adopted"), g->name) &&
	    adopt_group(n, g, &class, is_restored) < 0)
		return -1;
	json_object_set(object_at(n->record, "adopted"), g->name, json_true());
	if (waiting_save(n) < 0)
		return -1;
	FOR_KEYS(node, holders)
		if (group_release(g, v->name, node) < 0)
			return -1;
	if (wanted > v->bytes) {
		v->bytes = u64_div_up(wanted, BLOCK_BYTES) * BLOCK_BYTES;
		if (ASK(g->site, VOLUME_RESIZE, volume_resize, .group = g->name,
			.name = (char *)v->name, .bytes = v->bytes) == NULL)
			return -1;
	}
	if (!is_restored || class.volume_given == 0)
		return 0;
	return site_volume_set(g->site->bulk, g->name, v->name, class.volume_given, &class.volume,
			       &failure);
}

static int reserve(const struct waiting_namespace *n, const json_t *claim, const char *group,
		   const char *name)
{
	const json_t *volume = json_object_get(
			     at(json_object_get(n->pass->groups, group), "volumes"), name),
		     *class = class_of(n->pass, claim), *backup = backup_of(n, group);
	struct volume_record v = {n->pass->cluster->driver,
				  n->name,
				  group,
				  name,
				  "",
				  at(volume, "labels"),
				  (uint64_t)number_at(volume, "bytes"),
				  (uint32_t)number_at(volume, "block_bytes"),
				  json_is_true(at(volume, "cloned"))};
	bool is_bound = is_set(text_at(claim, "spec.volumeName"));
	json_t *manifest;

	/* A bound claim's node may hold the volume again already. */
	if (waiting_check_volume(claim, class, v.labels) < 0 ||
	    prepare_volume(n, claim, &v, is_bound ? nullptr : at(volume, "holders")) < 0)
		return -1;
	manifest = volume_manifest(
		&v, format("pvc-%s", digest_of(format("%s/%s", group, name), 32)), class, claim);
	annotate(manifest, UNDELETED, or_else(text_at(class, "reclaimPolicy"), "Delete"));
	json_object_set(at(manifest, "spec"), "volumeAttributesClassName",
			at(claim, "spec.volumeAttributesClassName"));
	if (is_bound ? settle(n, claim) < 0 || waiting_save(n) < 0
		     : kube_request(n->pass->cluster->kube, "POST", VOLUMES, manifest) == NULL)
		return -1;
	waiting_tell(n, PACK("[O]", claim), false, "DataRestored",
		     format("it gets volume %s/%s, %s", group, name,
			    backup != NULL ? format("with the recovery point %s",
						    time_of(number_at(backup, "time")))
					   : "which the pool's disks have kept"));
	return 0;
}

/* Here and below, the code "no_data" says that RESTORE_AVAILABLE would let the claim start empty. */
static int refuse_deleted(const struct waiting_namespace *n, const json_t *last)
{
	return fail(
		"no_data",
		"a claim of this name was deleted. For the data that its whole group had on %s, run %s",
		time_of(number_at(last, "time")), waiting_command(n->object, text_at(last, "id")));
}

/* All deleted claims of a group offer its newest backup, because an earlier one has older data of the others too. */
static int offer_group(const struct waiting_namespace *n, const json_t *last)
{
	const json_t *newest = last;

	FOR_KEYS(claim, at(n->record, "deleted")) {
		const json_t *other = json_object_get(at(n->record, "deleted"), claim);

		/* Backups can share a second. */
		if (equal(text_at(other, "group"), text_at(last, "group")) &&
		    (number_at(other, "time") != number_at(newest, "time")
			     ? number_at(other, "time") > number_at(newest, "time")
			     : number_at(other, "order") < number_at(newest, "order")))
			newest = other;
	}
	if (newest == last)
		return refuse_deleted(n, last);
	return fail(
		"no_data",
		"a claim of this name was deleted, before others of its group. For its data of %s, first restore the group with %s; "
		"the next event gives the remaining step",
		time_of(number_at(last, "time")),
		waiting_command(n->object, text_at(newest, "id")));
}

static int refuse_missing(const struct waiting_namespace *n, const char *claim)
{
	const json_t *last = json_object_get(at(n->record, "deleted"), claim);
	const char *volume = format("%s/%s", text_at(last, "group"), text_at(last, "volume"));

	if (last == NULL)
		return fail("no_data",
			    "the data that was recovered has no free volume of this claim");
	if (!has_key(n->pass->names, text_at(last, "group")))
		return offer_group(n, last);
	return fail(
		"no_data",
		"it was deleted before the backup that was restored. For its data of %s, run 'twinshore backup restore %s@%s' "
		"and 'twinshore label set %s csi/claim=%s'",
		time_of(number_at(last, "time")), volume, text_at(last, "id"), volume, claim);
}

/* The other claims of its group have brought its volume back, without the label that would make it the claim's. */
static int bind_deleted(const struct waiting_namespace *n, const json_t *claim, const json_t *last)
{
	const char *group = text_at(last, "group"), *volume = text_at(last, "volume"),
		   *name = text_at(claim, "metadata.name");
	struct app_group *g;

	if (!has_key(backup_of(n, group), "chosen"))
		return refuse_deleted(n, last);
	g = group_open(n->pass->cluster, group);
	if (g == nullptr ||
	    volume_label(g, volume, PACK("{ss ss}", "csi/claim", name, "app/replaced-claim", "")) <
		    0 ||
	    survey_read_pool(n->pass, PACK("{sb}", n->name, true)) < 0)
		return -1;
	return reserve(n, claim, group, volume);
}

/* A restored group keeps its name, so the volume returns under the handle that its PersistentVolume has. */
static int revive_claim(const struct waiting_namespace *n, const json_t *claim)
{
	SCOPE;
	const json_t *volume = bound_volume(n->pass, claim);
	const char *group = volume_group(volume, n->pass->cluster->driver);

	if (has_key(at(json_object_get(n->pass->groups, group), "volumes"), volume_name(volume)))
		return reserve(n, claim, group, volume_name(volume));
	if (end_retention(n, claim) < 0)
		return -1;
	return fail(
		"no_data",
		"its volume %s/%s was lost, and is not in the backup that was restored. "
		"For the data of an earlier claim of this name, delete the claim and create it again",
		group, volume_name(volume));
}

/* Whoever has set it to be retained decides about it. */
static int refuse_released(const json_t *volume)
{
	const char *name = text_at(volume, "metadata.name");

	if (is_terminating(volume) ||
	    !equal(text_at(volume, "spec.persistentVolumeReclaimPolicy"), "Retain"))
		return fail("busy", "PersistentVolume %s is still being deleted", name);
	return fail(
		"conflict",
		"the PersistentVolume of its volume %s is released. To use that data, run 'kubectl delete pv %s', which keeps the volume",
		text_at(volume, "spec.csi.volumeHandle"), name);
}

static int bind_claim(const struct waiting_namespace *n, const json_t *claim)
{
	SCOPE;
	const char *wanted = text_at(claim, "metadata.name"), *group = NULL, *volume = NULL;
	const json_t *last = json_object_get(at(n->record, "deleted"), wanted), *released = nullptr;
	json_t *handles = PACK("[]");

	FOR_KEYS(name, n->pass->groups) {
		const json_t *g = json_object_get(n->pass->groups, name);

		FOR_KEYS(member, equal(text_at(g, "labels.csi/namespace"), n->name)
					 ? at(g, "volumes")
					 : NULL) {
			const json_t *existing =
				json_object_get(n->pass->volumes, format("%s/%s", name, member));

			if (!equal(text_at(json_object_get(at(g, "volumes"), member),
					   "labels.csi/claim"),
				   wanted))
				continue;
			if (equal(text_at(existing, "spec.claimRef.name"), wanted) &&
			    is_among(text_at(existing, "status.phase"), "Pending Available Bound"))
				return 0;
			/* Another claim has it now. */
			if (existing != NULL &&
			    !is_among(text_at(existing, "status.phase"), "Released Failed"))
				continue;
			released = existing;
			group = name;
			volume = member;
			append_text(handles, format("%s/%s", name, member));
		}
	}
	if (json_array_size(handles) > 1)
		return fail(
			"ambiguous",
			"it has had several volumes: %s. Run 'twinshore label delete GROUP/VOLUME csi/claim' for all but the right one",
			summarize(handles));
	if (group != nullptr)
		return released != nullptr ? refuse_released(released)
					   : reserve(n, claim, group, volume);
	return has_key(at(json_object_get(n->pass->groups, text_at(last, "group")), "volumes"),
		       text_at(last, "volume"))
		       ? bind_deleted(n, claim, last)
		       : refuse_missing(n, wanted);
}

/* Whether a bound claim's volume was on disks that the pool no longer has. */
static bool is_lost(const struct waiting_namespace *n, const json_t *claim)
{
	const json_t *volume = bound_volume(n->pass, claim);
	const char *group = volume_group(volume, n->pass->cluster->driver);

	return is_set(group) && is_of_pool(n->pass, claim) &&
	       (!has_key(n->pass->names, group) ||
		has_key(at(backup_of(n, group), "lost"), text_at(volume, "metadata.uid")));
}

/* The claim does not wait, but its owner should know what else there is. */
static void tell_expired(const struct waiting_namespace *n, const json_t *claim)
{
	const char *name = text_at(claim, "metadata.name");
	const json_t *last = json_object_get(at(n->record, "expired"), name);

	if (last == nullptr)
		return;
	waiting_tell(
		n, PACK("[O]", claim), false, "EarlierClaimDeleted",
		format("it does not get the data of the claim of this name that was deleted on %s, which is in backup %s/%s@%s",
		       time_of(number_at(last, "deletion.time")), text_at(last, "group"),
		       text_at(last, "volume"), text_at(last, "id")));
	json_object_del(at(n->record, "expired"), name);
}

static int check_not_reserved(const struct waiting_namespace *n)
{
	if (number_at(n->record, "reserved") < wall_s() || is_set(waiting_choice(n->object)))
		return 0;
	FOR_KEYS(name, n->pass->groups) {
		const json_t *labels = at(json_object_get(n->pass->groups, name), "labels");

		if (equal(member_text(labels, APP_INSTANCE), text_at(n->object, "metadata.uid")) &&
		    !has_key(labels, APP_PHASE))
			return 0;
	}
	return fail(
		"busy",
		"a Recovery or a 'twinshore app' command has begun to recover the namespace, and has until %s",
		time_of(number_at(n->record, "reserved")));
}

/* Where the data is gone or unwanted, the narrower choice spares the namespace's other claims. */
static int tell_obstacle(const struct waiting_namespace *n, const json_t *claims, bool is_missing)
{
	FOR_ITEMS(claim, claims)
		waiting_tell(
			n, PACK("[O]", claim), true, "WaitingForData",
			format("cannot give the claim its data: %s. %s, run %s%s.", failure.message,
			       is_missing
				       ? "For empty volumes where the data was deleted or cannot be read"
				       : "For empty volumes in the whole namespace instead",
			       waiting_command(n->object,
					       is_missing ? RESTORE_AVAILABLE : RESTORE_NONE),
			       is_set(text_at(claim, "spec.volumeName"))
				       ? ", and then delete the claim and create it again"
				       : ""));
	return 1;
}

/* What we have retained for a claim that is gone only stands between its volume and the next claim. */
static int remove_released(const struct waiting_namespace *n)
{
	FOR_KEYS(handle, n->pass->volumes) {
		json_t *volume = json_object_get(n->pass->volumes, handle);

		if (!equal(text_at(volume, "spec.claimRef.namespace"), n->name) ||
		    !equal(text_at(volume, "status.phase"), "Released") ||
		    !equal(text_at(volume, "spec.persistentVolumeReclaimPolicy"), "Retain") ||
		    !equal(annotation(volume, UNDELETED), "Delete") || is_terminating(volume))
			continue;
		if (json_object_update(
			    volume,
			    kube_request(n->pass->cluster->kube, "DELETE",
					 format(VOLUMES "/%s", text_at(volume, "metadata.name")),
					 PACK("{s{sO}}", "preconditions", "resourceVersion",
					      at(volume, "metadata.resourceVersion")))) < 0)
			return -1;
	}
	return 0;
}

/* They take space, and only their owner knows whether their claims will come. */
static void tell_unclaimed(const struct waiting_namespace *n)
{
	json_t *unclaimed = PACK("[]");

	FOR_ITEMS(backup, at(n->record, "backups")) {
		const char *group = text_at(backup, "group");
		json_t *volumes = at(json_object_get(n->pass->groups, group), "volumes");

		FOR_KEYS(name, volumes) {
			const json_t *labels = at(json_object_get(volumes, name), "labels");
			const char *owner = or_else(member_text(labels, "csi/claim"),
						    member_text(labels, "app/replaced-claim"));
			bool is_claimed = has_key(n->pass->volumes, format("%s/%s", group, name));

			FOR_ITEMS(claim, n->pending)
				is_claimed |= equal(text_at(claim, "metadata.name"), owner);
			if (is_set(owner) && !is_claimed)
				append_text(unclaimed, format("%s/%s of %s", group, name, owner));
		}
	}
	if (json_array_size(unclaimed) > 0)
		waiting_tell(
			n, n->pending, false, "VolumesUnclaimed",
			format("the restore has also brought back volumes whose claims do not exist yet. They are kept until you delete them: %s",
			       summarize(unclaimed)));
}

/* Returns 1 if a claim stays pending for a reason that its event gives. */
static int serve_pending(const struct waiting_namespace *n)
{
	const json_t *namespaces = PACK("{sb}", n->name, true);
	int rc, blocked = 0;

	if (waiting_choice(n->object) == NULL)
		waiting_tell(
			n, n->pending, true, "RestoreAnnotationIgnored",
			waiting_is_stale(n->object)
				? format("the annotation " RESTORE_ANNOTATION
					 " is ignored, because it is older than the pool; to decide anew, run %s",
					 waiting_command(n->object, "CHOICE"))
				: format("the annotation " RESTORE_ANNOTATION
					 " is ignored, because it does not begin with '%.8s:', from the UID of this Namespace",
					 text_at(n->object, "metadata.uid")));
	rc = check_not_reserved(n) < 0 ? -1 : waiting_restore(n);
	if (rc < 0 || (rc > 0 && survey_read_pool(n->pass, namespaces) < 0))
		return tell_obstacle(n, n->pending, failed_with("damaged"));
	if (rc > 0)
		tell_unclaimed(n);
	FOR_ITEMS(claim, n->pending) {
		const char *name = text_at(claim, "metadata.name");
		bool is_bound = is_set(text_at(claim, "spec.volumeName"));

		if ((claim_is_ephemeral(claim) && !is_bound) ||
		    !has_key(at(n->record, "claims"), name) ||
		    (is_bound ? revive_claim(n, claim) : bind_claim(n, claim)) == 0)
			continue;
		if (is_bound || !failed_with("no_data") || !waiting_takes_available(n->object))
			blocked = tell_obstacle(n, PACK("[O]", claim), failed_with("no_data"));
		else if (json_object_del(at(n->record, "claims"), name) < 0 || waiting_save(n) < 0)
			return -1;
	}
	return blocked;
}

static bool is_unbound(const struct waiting *w, const json_t *claim)
{
	return !is_set(text_at(claim, "spec.volumeName")) && is_of_pool(w, claim);
}

/* A namespace that is only concerned by damage has no record yet. */
static json_t *record_of(const struct waiting *w, const char *namespace)
{
	json_t *record = waiting_record(survey_page(w, namespace), namespace);

	return record != nullptr || json_object_size(waiting_damage(w->survey, namespace)) == 0
		       ? record
		       : PACK("{s{} s[]}", "claims", "backups");
}

/* Once the annotation has had another value, the old one can be set anew. */
static int follow_stale(const struct waiting_namespace *n)
{
	json_t *stale = document_at(n->pass->survey, "data." SURVEY_STALE);

	waiting_note_stale(n->object, n->pass->survey);
	if (waiting_is_stale(n->object) || json_object_del(stale, n->name) < 0)
		return 0;
	return survey_store(n->pass->cluster->kube, n->pass->survey,
			    PACK("{ss}", SURVEY_STALE, serialize(stale)));
}

static int tend(struct waiting *w, const char *name, const json_t *claims)
{
	SCOPE;
	struct waiting_namespace n = {w, name, cluster_namespace(w->cluster, name), nullptr,
				      PACK("[]")};
	json_t *damaged = waiting_damage(w->survey, name);
	bool is_damaged = json_object_size(damaged) > 0, is_restored;

	if (n.object == NULL || is_terminating(n.object))
		return n.object == NULL ? -1 : 0;
	/* After a failure here, the damage simply stays. */
	if (is_damaged && survey_run(w, damaged) == 0)
		is_damaged = json_object_size(waiting_damage(w->survey, name)) > 0;
	n.record = record_of(w, name);
	is_restored = json_is_true(at(n.record, "restored")) && !is_damaged;
	if (follow_stale(&n) < 0 || remove_released(&n) < 0)
		return -1;
	if (equal(or_else(waiting_choice(n.object), ""), RESTORE_NONE)) {
		FOR_ITEMS(claim, claims)
			if (bound_volume(w, claim) != nullptr && end_retention(&n, claim) < 0)
				return -1;
		json_object_clear(at(n.record, "claims"));
		json_object_del(n.record, "expired");
		is_damaged = false;
	}
	if (survey_read_pool(w, PACK("{sb}", name, true)) < 0) {
		FOR_ITEMS(claim, claims)
			if (is_unbound(w, claim))
				json_array_append(n.pending, claim);
		return tell_obstacle(&n, n.pending, false);
	}
	FOR_ITEMS(claim, claims) {
		bool is_listed = has_key(at(n.record, "claims"), text_at(claim, "metadata.name")),
		     is_bound = equal(text_at(claim, "status.phase"), "Bound");

		tell_expired(&n, claim);
		if (is_bound ? (is_listed || is_damaged) && is_lost(&n, claim)
			     : (is_listed || !is_restored) && is_unbound(w, claim))
			json_array_append(n.pending, claim);
		else if (is_bound && is_listed && settle(&n, claim) < 0)
			return -1;
	}
	if (waiting_save(&n) < 0)
		return -1;
	return json_array_size(n.pending) > 0 &&
			       (is_damaged || json_object_size(at(n.record, "claims")) > 0)
		       ? serve_pending(&n)
		       : 0;
}

/* The claims that concern us, as arrays by namespace.  Namespaces with nothing to download come first. */
static json_t *waiting_claims(const struct waiting *w, struct kube *k)
{
	json_t *list = kube_request(k, "GET", "/api/v1/persistentvolumeclaims", NULL),
	       *first = PACK("{}"), *later = PACK("{}");

	FOR_ITEMS(claim, at(list, "items")) {
		SCOPE;
		const char *namespace = text_at(claim, "metadata.namespace"),
			   *name = text_at(claim, "metadata.name");
		const json_t *record = record_of(w, namespace);
		json_t *set = json_is_true(at(record, "restored")) ? first : later;

		if (record == NULL || (is_set(text_at(claim, "spec.volumeName")) &&
				       !has_key(at(record, "claims"), name) &&
				       !has_key(at(record, "expired"), name) &&
				       json_object_size(waiting_damage(w->survey, namespace)) == 0))
			continue;
		if (!has_key(set, namespace))
			json_object_set_new(set, namespace, json_array());
		json_array_append(json_object_get(set, namespace), claim);
	}
	json_object_update(first, later);
	return list != NULL ? first : NULL;
}

static int load(struct waiting *w, struct ctl *ctl)
{
	json_t *classes, *volumes;

	if (w->classes != nullptr)
		return 0;
	ctl->admin_ca = text_at(w->settings, "ca");
	ctl->admin_cert = text_at(w->settings, "cert");
	ctl->admin_key = text_at(w->settings, "key");
	w->cluster = cluster_open(
		ctl, &(struct cluster_options){.config = text_at(w->settings, "config")});
	if (w->cluster == NULL)
		return -1;
	classes = kube_request(w->cluster->kube, "GET", "/apis/storage.k8s.io/v1/storageclasses",
			       NULL);
	volumes = kube_request(w->cluster->kube, "GET", VOLUMES, NULL);
	if (classes == nullptr || volumes == nullptr)
		return -1;
	w->classes = at(classes, "items");
	FOR_ITEMS(volume, at(volumes, "items"))
		if (equal(text_at(volume, "spec.csi.driver"), w->cluster->driver))
			json_object_set(w->volumes, text_at(volume, "spec.csi.volumeHandle"),
					volume);
	return 0;
}

/* A wrong prefix shows only when the claims find nothing.  Until the pool has a volume, correcting it begins anew. */
static int follow_targets(struct waiting *w, struct ctl *ctl, struct kube *k)
{
	const char *surveyed = member_text(at(w->survey, "data"), SURVEY_LOCATIONS);

	if (!is_set(surveyed) || !has_key(at(w->survey, "data"), SURVEY_DONE))
		return 0;
	if (load(w, ctl) < 0 || survey_read_pool(w, PACK("{}")) < 0)
		return -1;
	if (json_object_size(w->names) > 0)
		return survey_store(k, w->survey, PACK("{sn}", SURVEY_LOCATIONS));
	return equal(surveyed, survey_locations(w))
		       ? 0
		       : survey_store(k, w->survey, PACK("{sn}", SURVEY_DONE));
}

static int record_deletions(struct waiting *w, struct ctl *ctl, struct kube *k)
{
	json_t *list = kube_request(k, "GET",
				    waiting_notes_path(text_at(w->survey, "metadata.namespace"),
						       text_at(w->survey, "metadata.name")),
				    nullptr);

	if (json_array_size(at(list, "items")) == 0)
		return list != nullptr ? 0 : -1;
	return load(w, ctl) < 0 ? -1 : deletions_record(w, at(list, "items"));
}

int waiting_run(struct ctl *ctl, const json_t *settings)
{
	struct waiting w = {.settings = settings, .volumes = PACK("{}")};
	struct kube *k = kube_open(NULL, NULL);
	json_t *claims;
	int blocked = 0;

	w.survey = k != NULL ? kube_request(k, "GET", text_at(settings, "survey"), NULL) : NULL;
	if (w.survey == NULL || survey_load_pages(&w, k) < 0 || follow_targets(&w, ctl, k) < 0)
		return -1;
	/* Before the survey, because notes survive the disks. */
	if (record_deletions(&w, ctl, k) < 0) {
		ctl_note("cannot record deleted volumes in the backup targets: %s",
			 failure.message);
		blocked = 1;
	}
	if (!waiting_survey_is_complete(w.survey, json_array_size(at(settings, "targets")) > 0)) {
		if (load(&w, ctl) == 0 &&
		    (has_key(at(w.survey, "data"), SURVEY_STALE) || survey_note_stale(&w) == 0) &&
		    survey_run(&w, nullptr) == 0)
			return 0;
		return survey_store(
			       k, w.survey,
			       PACK("{so}", SURVEY_ERROR, json_string_nocheck(failure.message))) < 0
			       ? -1
			       : 1;
	}
	claims = waiting_claims(&w, k);
	if (json_object_size(claims) == 0)
		return claims != NULL ? blocked : -1;
	if (load(&w, ctl) < 0)
		return -1;
	FOR_KEYS(namespace, claims) {
		int rc = tend(&w, namespace, json_object_get(claims, namespace));

		if (rc < 0)
			ctl_note("%s: %s", namespace, failure.message);
		blocked |= rc != 0;
	}
	return blocked;
}
