/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Comparing reports of a group, moving its primary, and who owns it.
 *
 * The decisions are pure functions, which the CSI driver and `twinshore app` apply to reports from
 * their own connections.  A report can be stale; the daemon checks each change that is based on one.
 */
#include <stdlib.h>
#include <string.h>

#include "tools/lib/client/connection.h"
#include "tools/lib/client/request.h"

/* A primary that cannot serve may have lost its store, and then knows less than a replica. */
static bool leads(const ts_group *group, const char *site, const ts_group *other)
{
	return strcmp(group->primary, site) == 0 &&
	       (ts_group_is_available(group) || group->commit_lsn >= other->commit_lsn);
}

bool ts_group_is_newer(const ts_group *a, const char *site_a, const ts_group *b, const char *site_b)
{
	if (b == NULL || a->epoch != b->epoch)
		return b == NULL || a->epoch > b->epoch;
	return leads(a, site_a, b) || (!leads(b, site_b, a) && a->commit_lsn > b->commit_lsn);
}

enum ts_promotion ts_promotion_choose(const ts_group *group, bool served, const char *site)
{
	if (group->demoted)
		return TS_PROMOTION_PROMOTE;
	if (!served)
		return TS_PROMOTION_FAILOVER;
	return strcmp(group->primary, site) == 0 ? TS_PROMOTION_NONE : TS_PROMOTION_SWITCHOVER;
}

enum ts_ownership ts_ownership_of(const char *owner, const char *released, const char *cluster)
{
	bool ours = strcmp(owner, cluster) == 0;

	if (released[0] != '\0')
		return ours ? TS_RELEASED_BY_US : TS_RELEASED_BY_OTHER;
	return owner[0] == '\0' ? TS_OWNED_BY_NOBODY : ours ? TS_OWNED_BY_US : TS_OWNED_BY_OTHER;
}

void ts_status_free(ts_status *status)
{
	adm__status_reply__free_unpacked(status, NULL);
}

/* Move the groups of a response into the status that the first response has begun. */
static int take_part(struct ts_client *client, Adm__Response *response, ts_status **all,
		     struct ts_error *error)
{
	ts_status *part = response->status;
	Adm__Group **groups;

	if (response->body_case != ADM__RESPONSE__BODY_STATUS)
		return tsi_fail(error, "protocol", "", "invalid response from the daemon at %s",
				ts_site_address(client));
	if (*all == NULL) {
		*all = part;
		response->body_case = ADM__RESPONSE__BODY__NOT_SET;
		response->status = NULL;
		return 0;
	}
	groups = reallocarray((*all)->groups, (*all)->n_groups + part->n_groups + 1,
			      sizeof(Adm__Group *));
	if (groups == NULL)
		return tsi_fail(error, "no_memory", "", "cannot read the status: out of memory");
	(*all)->groups = groups;
	for (size_t i = 0; i < part->n_groups; i++)
		groups[(*all)->n_groups++] = part->groups[i];
	part->n_groups = 0;
	return 0;
}

int ts_status_get(struct ts_client *client, const char *group, ts_status **ret,
		  struct ts_error *error)
{
	Adm__Response *response;
	int rc;

	*ret = NULL;
	rc = ts_send(client,
		     REQUEST_OF(STATUS, status, .group = (char *)(group != NULL ? group : "")), 0,
		     error);
	for (bool more = true; rc == 0 && more; ts_response_free(response)) {
		rc = ts_receive(client, NULL, &response, error) < 0
			     ? -1
			     : take_part(client, response, ret, error);
		more = rc == 0 && response->more;
	}
	if (rc == 0 && *ret != NULL)
		return 0;
	ts_status_free(*ret);
	*ret = NULL;
	return -1;
}

int ts_promote(struct ts_client *client, const char *group, const char *site,
	       struct ts_error *error)
{
	Adm__Request *requests[] = {
		[TS_PROMOTION_SWITCHOVER] = REQUEST_OF(
			SWITCHOVER, switchover, .group = (char *)group, .site = (char *)site),
		[TS_PROMOTION_PROMOTE] = REQUEST_OF(PROMOTE, promote, .group = (char *)group),
		[TS_PROMOTION_FAILOVER] = REQUEST_OF(FAILOVER, failover, .group = (char *)group,
						     .site = (char *)site)};
	char selected[TSI_SELECTED_BYTES];
	enum ts_promotion step;
	ts_status *status;
	int rc;

	if (ts_status_lookup(client, group, &status, error) < 0)
		return -1;
	step = ts_promotion_choose(status->groups[0],
				   strcmp(status->groups[0]->primary, status->site) == 0 &&
					   ts_group_is_available(status->groups[0]),
				   site);
	memcpy(selected, tsi_selected(client), sizeof(selected));
	ts_select_site(client, step == TS_PROMOTION_SWITCHOVER ? status->site : site);
	rc = requests[step] != NULL ? ts_call(client, requests[step], 0, NULL, error) : 0;
	ts_select_site(client, selected);
	ts_status_free(status);
	return rc;
}

static const char *label_of(const Adm__Object *object, const char *key)
{
	for (size_t i = 0; i < object->n_labels; i++)
		if (strcmp(object->labels[i]->key, key) == 0)
			return object->labels[i]->value;
	return "";
}

int ts_ownership_get(struct ts_client *client, const char *group, const char *cluster,
		     enum ts_ownership *ret, struct ts_error *error)
{
	Adm__Response *response;
	bool found;

	if (ts_call(client,
		    REQUEST_OF(OBJECT_LIST, object_list, .kind = ADM__OBJECT_KIND__GROUP,
			       .group = (char *)group),
		    TS_PRIMARY, &response, error) < 0)
		return -1;
	found = response->body_case == ADM__RESPONSE__BODY_OBJECTS &&
		response->objects->n_objects == 1;
	if (found)
		*ret = ts_ownership_of(label_of(response->objects->objects[0], TS_LABEL_OWNER),
				       label_of(response->objects->objects[0], TS_LABEL_RELEASED),
				       cluster);
	ts_response_free(response);
	return found ? 0 : tsi_fail(error, "not_found", "", "cannot find group %s", group);
}
