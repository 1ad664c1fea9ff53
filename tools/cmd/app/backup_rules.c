/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The newest backup of an application is not always the newest in the repository.
 *
 * Backups continue while an application is being deleted.  If its namespace goes, the capture stays and the
 * volumes vanish one by one, so we take the newest backup that has the volume of each captured claim.  If only
 * the claims go, the capture follows them.  A backup just before they were all gone then yields to an earlier one
 * with more claims.
 *
 * A restore makes a new group, so an application can have backups under several names.  A group replaces only the
 * one that it was restored from, and only if that one has not run since.  The name of the cluster proves nothing:
 * a test cluster can have the same, and one cluster can have several groups of a namespace.
 */
#include "tools/cmd/app/backup_rules.h"

#include "tools/cmd/app/group.h"

#define REMOVAL_S 600 /* claims that are deleted within this time belong to one removal */

bool backup_is_of_application(const json_t *labels, const char *group, const char *namespace)
{
	return equal(member_text(labels, APP_GROUP), group) &&
	       equal(member_text(labels, APP_NAMESPACE), namespace) &&
	       has_key(labels, APP_INSTANCE) && !has_key(labels, APP_DRILL);
}

static size_t count_common(json_t *set, const json_t *other)
{
	size_t count = 0;

	FOR_KEYS(key, set)
		count += has_key(other, key);
	return count;
}

bool backup_search_add(struct backup_search *s, json_t *backup)
{
	json_t *claimed = at(backup, "claimed"), *best = at(s->whole, "claimed");
	size_t count = json_object_size(claimed),
	       present = count_common(claimed, at(backup, "volumes"));
	int64_t time_s = number_at(backup, "time");

	s->newest = s->newest != NULL ? s->newest : backup;
	s->emptied |= count == 0 && s->whole == NULL;
	if (present > 0 && s->partial == NULL)
		s->partial = backup;
	if (present == count && count > json_object_size(best) &&
	    count_common(best, claimed) == json_object_size(best)) {
		if (s->whole == NULL)
			s->oldest_s = time_s - REMOVAL_S;
		s->whole = backup;
		if (!s->emptied || number_at(backup, "captured") < s->oldest_s)
			return true;
	}
	return s->whole != NULL && time_s < s->oldest_s;
}

static int64_t label_time_s(const json_t *backup, const char *key)
{
	const char *text = member_text(at(backup, "labels"), key);

	return is_set(text) ? strtoll(text, NULL, 10) : number_at(backup, "time");
}

static bool replaces(const json_t *later, const json_t *earlier)
{
	const char *source = member_text(at(later, "labels"), APP_SOURCE),
		   *decision = member_text(at(later, "labels"), APP_CONTINUES),
		   *group = text_at(earlier, "group");
	int64_t restored_s = label_time_s(later, APP_RESTORED);
	bool was_deleted = has_key(at(earlier, "labels"), APP_DELETED) &&
			   label_time_s(earlier, APP_DELETED) <= restored_s;

	/* The decision has the time of the origin's newest backup, so one clock suffices. */
	if (is_set(decision))
		return starts_with(decision, format("%s ", text_at(earlier, "group_id"))) &&
		       (was_deleted ||
			number_at(earlier, "time") <= strtoll(strchr(decision, ' '), NULL, 10));
	return (starts_with(source, format("backup %s@", group)) ||
		starts_with(source, format("snapshot %s@", group))) &&
	       (was_deleted || number_at(earlier, "time") <= restored_s);
}

json_t *backups_not_replaced(const json_t *backups)
{
	json_t *left = PACK("[]");

	FOR_ITEMS(backup, backups) {
		bool replaced = false;

		FOR_ITEMS(other, backups)
			replaced |= other != backup && replaces(other, backup);
		if (!replaced)
			json_array_append(left, backup);
	}
	return left;
}
