/* SPDX-License-Identifier: Apache-2.0 */
/* The site's volumes as a back end of the NBD server.  The context is the conductor. */
#include <string.h>

#include "engine/shard/volume/group_io.h"
#include "engine/shard/volume/silence.h"
#include "engine/shard/volume/writer.h"

static int find(void *context, const char *name, uint32_t name_bytes, struct volume **ret_volume,
		char *message, uint32_t message_bytes)
{
	return volume_find(context, name, name_bytes, ret_volume, message, message_bytes);
}

static void redirected(void *context, const char *name, uint32_t name_bytes)
{
	const char *slash = memchr(name, '/', name_bytes);
	struct group *g = slash != NULL
				  ? conductor_group_named(context, name, (uint32_t)(slash - name))
				  : NULL;

	if (g != NULL)
		g->io.redirected_at = clock_now(g->c->env->clock);
}

static void heartbeat(void *context, const char *name, uint32_t name_bytes,
		      const struct uuid *session)
{
	struct volume_info info = {0};
	struct volume *v;
	char message[1];

	if (volume_find(context, name, name_bytes, &v, message, sizeof(message)) < 0)
		return;
	writer_heard(v, session);
	volume_client_info(v, name, name_bytes, &info);
	if (info.token[0] != '\0')
		silence_granted(v, info.token);
}

static bool list(void *context, uint32_t index, struct volume_info *ret)
{
	return volume_list(context, index, ret);
}

static bool list_snapshots(void *context, const char *name, uint32_t *cursor,
			   struct volume_info *ret)
{
	return volume_list_snapshots(context, name, cursor, ret);
}

static uint64_t buffer_bytes(const struct volume *v)
{
	return v->demand.buffer_bytes;
}

static void replies_delayed(struct volume_client *client)
{
	struct conductor *c = client->volume->g->c;

	sched_report_delayed_replies(&c->sched.reports, clock_now(c->env->clock));
}

struct bdev volume_bdev(struct conductor *c)
{
	static const struct bdev_ops ops = {
		.find = find,
		.redirected = redirected,
		.heartbeat = heartbeat,
		.info = volume_info,
		.client_info = volume_client_info,
		.list = list,
		.list_snapshots = list_snapshots,
		.writer_check = writer_check,
		.attach = volume_attach,
		.writer_admit = writer_admit,
		.detach = volume_detach,
		.forsake = volume_forsake,
		.drain = volume_drain,
		.submit = volume_submit,
		.buffer_bytes = buffer_bytes,
		.must_limit_writes = space_wait_must_limit,
		.replies_delayed = replies_delayed,
		.heard = silence_heard,
	};

	return (struct bdev){&ops, c};
}
