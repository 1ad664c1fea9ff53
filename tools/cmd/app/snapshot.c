/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Taking and expiring application snapshots.
 *
 * The objects are captured before the hooks, to keep the application's pause short.  If a volume is
 * created or deleted in between, objects and data disagree, and the snapshot is taken again.
 */
#include "tools/cmd/app/snapshot.h"

#include "proto/protect.h"
#include "tools/lib/backup/retention.h"
#include "tools/lib/backup/site.h"

#define SCHEDULED "app/scheduled"
#define ATTEMPTS 3

static bool has_same_keys(json_t *a, const json_t *b)
{
	FOR_KEYS(key, a)
		if (!has_key(b, key))
			return false;
	return json_object_size(a) == json_object_size(b);
}

static json_t *take(struct app_group *g, const char *name, json_t *labels, json_t *report)
{
	for (int attempt = 0; attempt < ATTEMPTS; attempt++) {
		json_t *volumes = group_list(g, g->site, ADM__OBJECT_KIND__VOLUME);
		json_t *capture = volumes != NULL ? capture_update(g) : NULL,
		       *pods = capture != NULL ? hooks_find(g) : NULL;
		json_t *snapshots, *made;

		if (pods == NULL || hooks_snapshot(g, pods, name, labels) < 0)
			return NULL;
		snapshots = group_list(g, g->site, ADM__OBJECT_KIND__SNAPSHOT);
		made = json_object_get(snapshots, name);
		if (has_same_keys(volumes, at(made, "members"))) {
			json_object_update(
				report, PACK("{ss ss sI}", "snapshot", name, "time",
					     time_of(number_at(made, "time_ns") / (int64_t)SEC_NS),
					     "hooks", (json_int_t)json_array_size(pods)));
			return capture;
		}
		if (snapshots == NULL || group_delete_snapshot(g, name) < 0)
			return NULL;
	}
	return fail_null("busy", "", "cannot snapshot %s: its set of volumes keeps changing",
			 group_label(g, APP_NAMESPACE));
}

static const char *timed_name(const char *prefix, int64_t time_s)
{
	return format("%s-%s", prefix, utc_format(time_s, true, scope_allocate(UTC_BYTES)));
}

json_t *app_snapshot(struct app_group *g, const char *name, json_t *report)
{
	json_t *snapshots = group_list(g, g->site, ADM__OBJECT_KIND__SNAPSHOT);

	if (name != NULL && has_key(snapshots, name))
		return fail_null("exists", "",
				 "cannot create snapshot %s of group %s: it already exists", name,
				 g->name);
	for (int64_t time_s = wall_s(); name == NULL || has_key(snapshots, name); time_s++)
		name = timed_name("app", time_s);
	return snapshots != NULL ? take(g, name, NULL, report) : NULL;
}

/* The names sort by time, and the engine lists them in that order.  Discarded ones count as the oldest. */
static int expire(struct app_group *g, uint64_t keep)
{
	json_t *snapshots = group_list(g, g->site, ADM__OBJECT_KIND__SNAPSHOT), *names = PACK("[]");
	const struct site_snapshots *history = snapshots != NULL ? group_history(g, g->site) : NULL;
	struct retention_item *items = scope_allocate(json_object_size(snapshots) * sizeof(*items));
	int64_t *marked_s = scope_allocate(json_object_size(snapshots) * sizeof(*marked_s));
	struct retention_rule rule = {(uint32_t)MIN(keep, UINT32_MAX),
				      .deleted_s = RETAIN_DELETED_S_DEFAULT};
	json_t *seen = PACK("{}");

	if (history == NULL)
		return -1;
	for (int pass = 0; pass < 2; pass++)
		FOR_KEYS(name, snapshots)
			if (has_key(at(json_object_get(snapshots, name), "labels"), SCHEDULED) &&
			    history_has_discarded(history, name) == (pass == 0))
				append_text(names, name);
	for (size_t i = json_array_size(names); i-- > 0;) {
		const json_t *s = json_object_get(snapshots, text_of(json_array_get(names, i)));

		items[i] = (struct retention_item){
			number_at(s, "time_ns") / (int64_t)SEC_NS,
			.last_copy = retention_is_last_copy(seen, at(s, "member_ids"),
							    json_is_true(at(s, "ready")))};
		site_last_copy_parse(member_text(at(s, "labels"), PROTECT_LAST_COPY),
				     &items[i].deleted_at_s, &marked_s[i]);
	}
	retention_select(&rule, items, json_array_size(names), wall_s());
	for (size_t i = 0; i < json_array_size(names); i++) {
		const char *name = text_of(json_array_get(names, i));

		if (!items[i].keep && group_delete_snapshot(g, name) < 0)
			return -1;
		if (items[i].keep && items[i].until_s != marked_s[i] &&
		    site_last_copy_mark(g->site->bulk, g->name, name, items[i].deleted_at_s,
					items[i].until_s, &failure) < 0)
			return -1;
	}
	return 0;
}

int app_snapshot_scheduled(struct app_group *g, const struct settings *settings)
{
	const char *name = timed_name("app-auto", wall_s() / settings->snapshot_every_s *
							  settings->snapshot_every_s);
	json_t *snapshots = group_list(g, g->site, ADM__OBJECT_KIND__SNAPSHOT);

	if (snapshots == NULL)
		return -1;
	if (!has_key(snapshots, name) &&
	    group_report(g, APP_SNAPSHOT_ERROR,
			 take(g, name, PACK("{ss}", SCHEDULED, "true"), NULL) != NULL ? 0 : -1) < 0)
		return -1;
	return expire(g, settings->keep);
}
