/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The I/O of each client and volume.
 *
 * The data path counts a request only in its client.  The totals of the volume and the shard's byte
 * counters catch up when somebody asks for them and when the client leaves.
 */
#include "engine/shard/volume/activity.h"

#include <string.h>

#include "engine/base/counters.h"
#include "engine/shard/volume/export.h"
#include "proto/nbd.h"

void activity_collect(struct volume_client *client)
{
	struct volume *v = client->volume;
	struct counters *counters = v->g->c->env->counters;
	uint64_t read = client->done[VOLUME_READ].bytes - client->collected_read_bytes;
	uint64_t written = client->done[VOLUME_WRITE].bytes - client->collected_written_bytes;

	client->collected_read_bytes += read;
	client->collected_written_bytes += written;
	v->read_bytes += read;
	v->written_bytes += written;
	counter_add(counters, CTR_IO_READ_BYTES, read);
	counter_add(counters, CTR_IO_WRITE_BYTES, written);
	counter_add(counters, CTR_IO_ZERO_BYTES,
		    client->done[VOLUME_TRIM].bytes + client->done[VOLUME_ZERO].bytes);
	client->done[VOLUME_TRIM].bytes = client->done[VOLUME_ZERO].bytes = 0;
}

static bool is_direct(const struct volume_client *c)
{
	return c->path != NULL && strcmp(c->path, NBD_PATH_DIRECT) == 0;
}

/* A direct device keeps its connection without a helper, but cannot make another. */
static bool has_lost_helper(const struct volume_client *c)
{
	if (!is_direct(c))
		return false;
	LIST_FOR_EACH(n, &c->volume->clients) {
		const struct volume_client *other = container_of(n, struct volume_client, link);

		if (uuid_equal(&other->session.uuid, &c->session.uuid) && !is_direct(other))
			return false;
	}
	return true;
}

static void visit_volume(struct volume *v, activity_visitor *visit, void *arg)
{
	const struct hist *reads = &v->hist[IO_OP_READ][IO_STAGE_TOTAL],
			  *writes = &v->hist[IO_OP_WRITE][IO_STAGE_TOTAL];
	struct volume_activity a = {.group = v->g->name,
				    .volume = v->name,
				    .snapshot = v->export != NULL ? v->export->snapshot.name : "",
				    .uuid = &v->uuid,
				    .snapshot_uuid =
					    v->export != NULL ? &v->export->snapshot.uuid : NULL,
				    .limited_by = volume_limit(v),
				    .read_ns = reads->sum_ns,
				    .write_ns = writes->sum_ns};

	LIST_FOR_EACH(n, &v->clients) {
		activity_collect(container_of(n, struct volume_client, link));
		a.clients++;
	}
	if (visit == NULL)
		return;
	a.totals = (struct io_totals){reads->count, writes->count, v->read_bytes, v->written_bytes};
	visit(arg, &a, NULL);
	LIST_FOR_EACH(n, &v->clients) {
		struct volume_client *c = container_of(n, struct volume_client, link);
		struct io_totals totals = {c->done[VOLUME_READ].count, c->done[VOLUME_WRITE].count,
					   c->done[VOLUME_READ].bytes, c->done[VOLUME_WRITE].bytes};
		bool excluded = c->is_excluded != NULL && c->is_excluded(c);

		visit(arg, &a,
		      &(struct client_activity){c->id, c->peer, c->certificate, c->since,
						c->read_only, c->follows, c->fixed_sites, excluded,
						totals, c->path, c->host, c->session.resumes,
						excluded || has_lost_helper(c)});
	}
}

void activity_visit(struct group *g, activity_visitor *visit, void *arg)
{
	LIST_FOR_EACH(n, &g->catalog.volumes)
		visit_volume(container_of(n, struct volume, link), visit, arg);
	LIST_FOR_EACH(n, &g->catalog.exports)
		visit_volume(&container_of(n, struct export, link)->v, visit, arg);
}
