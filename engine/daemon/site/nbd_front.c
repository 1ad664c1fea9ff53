/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The NBD back end of the site's thread.
 *
 * The site negotiates with clients, including TLS, and answers their questions by calling the shards.  When
 * a client chooses an export, its connection moves to the shard that has it.  No I/O passes through here.
 */
#include <stdio.h>
#include <string.h>

#include "engine/daemon/site/shard_state.h"
#include "engine/shard/volume/volume.h"

struct query {
	const char *name;
	uint32_t name_bytes, index;
	char *message;
	uint32_t message_bytes;
	struct volume_info *info;
	struct nbd_conn *conn;
	const struct uuid *session;
	int rc;
};

static void count_volumes(struct shard_view *v, void *arg)
{
	*(uint32_t *)arg = v->conductor != NULL ? conductor_volume_count(v->conductor) : 0;
}

/* The empty export name means the only volume of the site. */
static int shard_with_volumes(struct shard_set *set)
{
	int found = -ERR_NOT_FOUND;

	for (struct shard *s = set->shards; s < set->shards + set->map.shard_count; s++) {
		uint32_t count = 0;

		if (s->phase != SHARD_UNUSED &&
		    (!shard_answers(s) || shard_call(s, count_volumes, &count) < 0))
			return -ERR_SUSPENDED;
		if (count != 0 && found >= 0)
			return -ERR_INVALID;
		if (count != 0)
			found = (int)s->number;
	}
	return found;
}

static int shard_of_export(struct shard_set *set, const char *name, uint32_t bytes)
{
	const char *slash = memchr(name, '/', bytes);
	char group[NAME_BYTES_MAX + 1] = "";
	int shard;

	if (slash != NULL)
		snprintf(group, sizeof(group), "%.*s", (int)(slash - name), name);
	shard = slash != NULL ? set->directory.find(&set->directory, NULL, group)
			      : shard_with_volumes(set);
	return shard == -ERR_NOT_FOUND ? set->directory.choose(&set->directory, NULL)
				       : shard; /* any can refuse it */
}

static void find_here(struct shard_view *v, void *arg)
{
	struct query *q = arg;
	struct volume *volume;

	if (v->conductor == NULL)
		return;
	q->rc = volume_find(v->conductor, q->name, q->name_bytes, &volume, q->message,
			    q->message_bytes);
	if (q->rc != 0)
		return;
	volume_info(volume, q->info);
	volume_client_info(volume, q->name, q->name_bytes, q->info);
}

static int find(void *context, const char *name, uint32_t name_bytes, struct volume **ret_volume,
		char *message, uint32_t message_bytes)
{
	struct shard_set *set = context;
	struct query q = {.name = name,
			  .name_bytes = name_bytes,
			  .message = message,
			  .message_bytes = message_bytes,
			  .info = &set->nbd.found,
			  .rc = -ERR_SUSPENDED};
	int shard = shard_of_export(set, name, name_bytes);

	snprintf(message, message_bytes, "%s",
		 shard == -ERR_INVALID
			 ? "this site has several volumes; use the export name GROUP/VOLUME"
			 : "the volume's store at this site is unavailable");
	if (shard < 0)
		return shard;
	set->nbd.found_at = &set->shards[shard];
	(void)shard_call(set->nbd.found_at, find_here, &q);
	*ret_volume = (struct volume *)&set->nbd.found;
	return q.rc;
}

static void redirected_here(struct shard_view *v, void *arg)
{
	const struct query *q = arg;

	if (v->conductor != NULL)
		volume_bdev(v->conductor).ops->redirected(v->conductor, q->name, q->name_bytes);
}

static void redirected(void *context, const char *name, uint32_t name_bytes)
{
	struct shard_set *set = context;
	struct query q = {.name = name, .name_bytes = name_bytes};

	(void)shard_call(set->nbd.found_at, redirected_here, &q);
}

static void heartbeat_here(struct shard_view *v, void *arg)
{
	const struct query *q = arg;

	if (v->conductor != NULL)
		volume_bdev(v->conductor)
			.ops->heartbeat(v->conductor, q->name, q->name_bytes, q->session);
}

static void heartbeat(void *context, const char *name, uint32_t name_bytes,
		      const struct uuid *session)
{
	struct shard_set *set = context;
	struct query q = {.name = name, .name_bytes = name_bytes, .session = session};

	(void)shard_call(set->nbd.found_at, heartbeat_here, &q);
}

static void info(const struct volume *v, struct volume_info *ret)
{
	*ret = *(const struct volume_info *)v;
}

/* If the index is beyond this shard's exports, subtract their number. */
static void list_here(struct shard_view *v, void *arg)
{
	struct query *q = arg;
	uint32_t begin = 0, end = q->index;

	if (v->conductor == NULL)
		return;
	q->rc = volume_list(v->conductor, q->index, q->info);
	while (q->rc == 0 && begin < end) {
		uint32_t middle = (begin + end) / 2;

		if (volume_list(v->conductor, middle, q->info))
			begin = middle + 1;
		else
			end = middle;
	}
	q->index -= begin;
}

static bool list(void *context, uint32_t index, struct volume_info *ret)
{
	struct shard_set *set = context;
	struct query q = {.index = index, .info = ret};

	for (uint32_t i = 0; i < set->map.shard_count && q.rc == 0; i++)
		if (shard_answers(&set->shards[i]))
			(void)shard_call(&set->shards[i], list_here, &q);
	return q.rc != 0;
}

static void list_snapshots_here(struct shard_view *v, void *arg)
{
	struct query *q = arg;

	q->rc = v->conductor != NULL &&
		volume_list_snapshots(v->conductor, q->name, &q->index, q->info);
}

static bool list_snapshots(void *context, const char *name, uint32_t *cursor,
			   struct volume_info *ret)
{
	struct shard_set *set = context;
	struct query q = {.name = name, .index = *cursor, .info = ret};
	int shard = shard_of_export(set, name, (uint32_t)strlen(name));

	if (shard >= 0)
		(void)shard_call(&set->shards[shard], list_snapshots_here, &q);
	*cursor = q.index;
	return q.rc != 0;
}

static bool sites(void *context, const char *name, uint32_t name_bytes, struct endpoint_list *ret)
{
	struct shard_set *set = context;
	const char *slash = memchr(name, '/', name_bytes);
	char group[NAME_BYTES_MAX + 1];

	snprintf(group, sizeof(group), "%.*s", slash != NULL ? (int)(slash - name) : 0, name);
	memset(ret, 0, sizeof(*ret));
	return set->directory.endpoints(&set->directory, group, ret->site, ENDPOINT_SITES_MAX) > 0;
}

static void adopt(struct shard_view *v, void *arg)
{
	struct query *q = arg;

	if (v->conductor != NULL)
		q->rc = nbd_server_adopt(v->nbd, q->conn,
					 &container_of(v, struct shard, local.view)->host->nbd);
}

static int route(struct nbd_router *router, struct nbd_conn *conn)
{
	struct query q = {.conn = conn, .rc = -ERR_SUSPENDED};

	(void)shard_call(container_of(router, struct nbd_front, router)->found_at, adopt, &q);
	return q.rc;
}

struct bdev nbd_front_bdev(struct shard_set *set)
{
	static const struct bdev_ops ops = {.find = find,
					    .redirected = redirected,
					    .heartbeat = heartbeat,
					    .info = info,
					    .list = list,
					    .list_snapshots = list_snapshots,
					    .sites = sites};

	set->nbd.router.route = route;
	return (struct bdev){&ops, set};
}
