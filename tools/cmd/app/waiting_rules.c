/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Which backups a waiting namespace gets, and whether a claim can use what was restored.
 *
 * Groups are restored whole, so two backups compete if they have the same group name or any claim in common.  Whatever
 * the pool has already wins over the bucket.  We never choose among the others by time: the newest may be a test.
 */
#include "tools/cmd/app/waiting.h"
#include "tools/lib/common/storage_class.h"

bool waiting_overlap(const json_t *backup, const json_t *other)
{
	FOR_KEYS(claim, at(backup, "claims"))
		if (has_key(at(other, "claims"), claim))
			return true;
	return equal(text_at(backup, "group"), text_at(other, "group"));
}

static bool is_in_pool(const json_t *backup, json_t *groups, const char *namespace)
{
	FOR_KEYS(name, groups) {
		const json_t *group = json_object_get(groups, name);

		if (equal(text_at(group, "labels.csi/namespace"), namespace) &&
		    waiting_overlap(backup,
				    PACK("{ss sO*}", "group", name, "claims", at(group, "claims"))))
			return true;
	}
	return false;
}

json_t *waiting_needed(const json_t *backups, json_t *groups, const char *namespace)
{
	json_t *needed = PACK("[]");

	/* A backup with a site is one that we have begun to restore ourselves. */
	FOR_ITEMS(backup, backups)
		if (has_key(backup, "site") || !is_in_pool(backup, groups, namespace))
			json_array_append(needed, backup);
	return needed;
}

/* The newest other backup that has the claim, and no record of its deletion. */
static const json_t *find_rival(const json_t *backups, const char *claim)
{
	const json_t *rival = nullptr;

	FOR_ITEMS(backup, backups)
		if (has_key(at(backup, "claims"), claim) && !has_key(at(backup, "ended"), claim) &&
		    number_at(backup, "time") >= number_at(rival, "time"))
			rival = backup;
	return rival;
}

/* Backups can share a second.  Only the record then tells that the rival is the later one. */
static bool has_succeeded(const json_t *rival, const json_t *backup, const json_t *deletion,
			  const json_t *seen)
{
	int64_t later_s = number_at(rival, "time") - number_at(backup, "time");

	FOR_KEYS(id, at(deletion, "successors"))
		if (has_key(seen, id) &&
		    (later_s > 0 || (later_s == 0 && equal(id, text_at(rival, "group_id")))))
			return true;
	return false;
}

void waiting_apply_deletions(const json_t *backups, const json_t *seen, const json_t *latest)
{
	FOR_ITEMS(backup, backups) {
		FOR_KEYS(claim, at(backup, "ended")) {
			json_t *last = json_object_get(at(backup, "ended"), claim);
			const json_t *rival = find_rival(backups, claim);
			int64_t until_s = number_at(last, "deletion.until");
			/* The cluster's own backups are the clock: a deletion just before its loss may be part of that. */
			bool is_over =
				member_number(latest, text_at(last, "deletion.cluster")) >= until_s;

			/* A rival may be older, or a test cluster's.  The two then compete, as they do without a record. */
			if (rival != nullptr &&
			    !has_succeeded(rival, backup, at(last, "deletion"), seen) &&
			    number_at(rival, "time") < until_s)
				continue;
			json_object_del(at(backup, "claims"), claim);
			json_object_set(object_at(backup, is_over || rival != nullptr ? "expired"
										      : "deleted"),
					claim, last);
			set_at(backup, "is_over",
			       json_boolean(json_object_size(at(backup, "claims")) == 0));
		}
	}
}

static void keep_newest(json_t *record, const char *member, const char *claim, json_t *last)
{
	if (number_at(last, "time") > number_at(json_object_get(at(record, member), claim), "time"))
		json_object_set(object_at(record, member), claim, last);
}

void waiting_list_claims(json_t *record, json_t *groups, const char *namespace)
{
	json_t *needed = waiting_needed(at(record, "backups"), groups, namespace),
	       *claims = at(record, "claims"), *deleted = PACK("{}"), *backups = PACK("[]");

	FOR_ITEMS(backup, needed)
		json_object_update(claims, at(backup, "claims"));
	FOR_ITEMS(backup, needed) {
		FOR_KEYS(claim, at(backup, "expired"))
			keep_newest(record, "expired", claim,
				    json_object_get(at(backup, "expired"), claim));
		FOR_KEYS(claim, at(backup, "deleted"))
			if (!has_key(claims, claim) && !has_key(at(backup, "expired"), claim) &&
			    (!json_is_true(at(backup, "is_over")) || !has_key(backup, "expired") ||
			     has_key(json_object_get(at(backup, "deleted"), claim), "deletion"))) {
				json_object_set(deleted, claim, json_true());
				keep_newest(record, "deleted", claim,
					    json_object_get(at(backup, "deleted"), claim));
			}
		/* No other claim may bring back a group that was deleted whole. */
		if (!json_is_true(at(backup, "is_over")))
			json_array_append(backups, backup);
		drop_at(backup, "", "deleted ended is_over");
	}
	json_object_update(claims, deleted);
	json_object_set(record, "backups", backups);
	json_object_set(record, "restored", json_boolean(json_array_size(backups) == 0));
}

static int refuse_paired(const json_t *backup, const char *namespace, const char *cluster)
{
	const char *owner = text_at(backup, "paired"), *group = text_at(backup, "group");

	if (!equal(owner, cluster))
		return fail(
			"refused",
			"group %s is paired, and cluster %s owns it. The claim gets its data with the failover or failback of %s. "
			"If each cluster has its own, list it in the chart's recovery.separateNamespaces",
			group, owner, namespace);
	return fail(
		"refused",
		"group %s is paired, and the other cluster may have taken it over without the target. If it has not, "
		"run a Recovery with {action: failover, namespaces: [%s], overwrite: true, run: {fenced: [%s], acceptLoss: unknown}}",
		group, namespace, cluster);
}

int waiting_check_backups(const json_t *backups, const json_t *namespace, const char *cluster)
{
	const char *list = "";

	FOR_ITEMS(backup, backups) {
		bool competes = false;

		if (has_key(backup, "paired"))
			return refuse_paired(backup, text_at(namespace, "metadata.name"), cluster);
		FOR_ITEMS(other, backups)
			competes |= other != backup && waiting_overlap(backup, other);
		if (competes)
			list = format("%s%s%s (group %s, of %s)", list, is_set(list) ? ", " : "",
				      text_at(backup, "id"), text_at(backup, "group"),
				      time_of(number_at(backup, "time")));
	}
	return is_set(list)
		       ? fail("ambiguous",
			      "several unrelated histories have its claims; choose with %s among the backups %s",
			      waiting_command(namespace, "ID"), list)
		       : 0;
}

int waiting_check_deleted(const json_t *record, const json_t *claims, const json_t *namespace)
{
	FOR_ITEMS(backup, at(record, "backups")) {
		const json_t *oldest = NULL;
		const char *name = NULL;

		FOR_ITEMS(claim, claims) {
			const json_t *last = json_object_get(at(record, "deleted"),
							     text_at(claim, "metadata.name"));

			if (claim_is_ephemeral(claim) ||
			    equal(text_at(last, "id"), text_at(backup, "id")) ||
			    !equal(text_at(last, "group"), text_at(backup, "group")) ||
			    (oldest != NULL &&
			     number_at(oldest, "order") > number_at(last, "order")))
				continue;
			oldest = last;
			name = text_at(claim, "metadata.name");
		}
		if (oldest != NULL && !has_key(backup, "chosen") && !has_key(backup, "site"))
			return fail(
				"ambiguous",
				"claim %s was deleted before the newest backup of its group. To restore the group as of %s, run %s. "
				"To restore it without that claim, choose %s",
				name, time_of(number_at(oldest, "time")),
				waiting_command(namespace, text_at(oldest, "id")),
				text_at(backup, "id"));
	}
	return 0;
}

int waiting_check_volume(const json_t *claim, const json_t *class, const json_t *labels)
{
	const char *mode = or_else(text_at(claim, "spec.volumeMode"), "Filesystem"),
		   *had = has_key(labels, LABEL_BLOCK) ? "Block" : "Filesystem";
	bool encrypts = equal(text_at(class, "parameters.encryption"), "luks2");

	if (!equal(mode, had))
		return fail("conflict", "it has the volumeMode %s, but its volume has %s", mode,
			    had);
	if (encrypts != has_key(labels, "csi/encryption"))
		return fail("conflict", "its class %s is %sencrypted, but its volume is%s",
			    text_at(class, "metadata.name"), encrypts ? "" : "not ",
			    encrypts ? " not" : "");
	return 0;
}
