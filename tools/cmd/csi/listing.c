/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Pagination.
 *
 * Entries are ordered by group, then by id, and a token holds the last id of its page.  So a token
 * survives a restart of the driver and any creation or deletion, and no entry is listed twice.
 */
#include "tools/cmd/csi/listing.h"

#include <poll.h>
#include <stdlib.h>

#define TOKEN_PREFIX '>'
#define ENTRIES_MAX 8192 /* keeps a response below the 4 MiB that clients accept */
#define FAILOVER_WAIT_MS 3000U
#define FAILOVER_POLL_MS 500

int listing_begin(struct call *call, int32_t max_entries, const char *token, enum id_kind kind,
		  struct listing *ret)
{
	struct id id;

	if (max_entries < 0)
		return call_fail(call, GRPC_INVALID_ARGUMENT, "max_entries must not be negative");
	if (token[0] != '\0' &&
	    (token[0] != TOKEN_PREFIX || id_parse(call, token + 1, kind, &id) != 0))
		return call_fail(call, GRPC_ABORTED, "invalid starting_token; restart the listing");
	*ret = (struct listing){.after = token[0] != '\0' ? token + 1 : "",
				.limit = max_entries == 0 || max_entries > ENTRIES_MAX
						 ? ENTRIES_MAX
						 : (size_t)max_entries,
				.next_token = ""};
	return 0;
}

static int compare_groups(const char *a, const char *b)
{
	int a_length = (int)strcspn(a, "/"), b_length = (int)strcspn(b, "/");
	int order = memcmp(a, b, (size_t)(a_length < b_length ? a_length : b_length));

	return order != 0 ? order : a_length - b_length;
}

static int compare_ids(const char *a, const char *b)
{
	int order = compare_groups(a, b);

	return order != 0 ? order : strcmp(a, b);
}

static int by_id(const void *a, const void *b)
{
	const struct listing_item *const *x = a, *const *y = b;

	return compare_ids((*x)->id, (*y)->id);
}

void listing_add(struct call *call, struct listing *listing, const char *id, void *entry)
{
	struct listing_item *item = call_alloc(call, sizeof(*item));

	*item = (struct listing_item){id, entry};
	if (compare_ids(id, listing->after) > 0)
		APPEND(call, listing, items, item);
}

static bool lacks_a_primary(const struct call *call, const struct survey *survey)
{
	for (size_t i = 0; i < survey->n_groups; i++) {
		const struct surveyed_group *group = survey->groups[i];

		if (!group->object->current && !group->disowned &&
		    !group_is_foreign(call, group->object))
			return true;
	}
	return false;
}

/*
 * A replica may not yet show the last change that its primary acknowledged, so wait for a failover
 * to end.  A group that stays without a primary is listed from its replica, as abnormal.
 */
static void survey_after_failovers(struct call *call, struct survey *ret)
{
	catalog_survey(call, ret);
	for (uint64_t end_ms = monotonic_ms() + FAILOVER_WAIT_MS;
	     ret->outage == NULL && lacks_a_primary(call, ret) && monotonic_ms() < end_ms;) {
		poll(NULL, 0, FAILOVER_POLL_MS);
		catalog_survey(call, ret);
	}
}

int listing_fill(struct call *call, struct listing *listing,
		 int (*add_group)(struct call *call, const struct surveyed_group *group,
				  struct listing *listing))
{
	struct survey survey;
	int rc = 0;

	survey_after_failovers(call, &survey);
	if (survey.outage != NULL)
		return call_fail(call, GRPC_UNAVAILABLE, "%s", survey.outage);
	for (size_t i = 0; rc == 0 && i < survey.n_groups && listing->n_items <= listing->limit;
	     i++) {
		const Adm__Object *group = survey.groups[i]->object;

		if (!group_is_foreign(call, group) &&
		    compare_groups(group->name, listing->after) >= 0)
			rc = add_group(call, survey.groups[i], listing);
	}
	if (listing->n_items > 0)
		qsort(listing->items, listing->n_items, sizeof(*listing->items), by_id);
	if (listing->n_items > listing->limit) {
		listing->n_items = listing->limit;
		listing->next_token = call_printf(call, "%c%s", TOKEN_PREFIX,
						  listing->items[listing->limit - 1]->id);
	}
	return rc;
}
