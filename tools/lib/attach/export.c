/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tools/lib/attach/export.c
 * Purpose.     What the front door asks of a volume, answered by a remote one.
 * Ownership.   A buf belongs to its request until that is answered; the door keeps it for as long.
 */
#include "tools/lib/attach/export.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "engine/base/err.h"
#include "tools/lib/attach/handoff.h"
#include "tools/lib/attach/remote.h"

static int export_find(void *context, const char *name, uint32_t name_bytes,
		       struct volume **ret_volume, char *message, uint32_t message_bytes)
{
	struct export *v = context;
	struct remote_view view;

	if (name_bytes != 0 &&
	    (name_bytes != strlen(v->name) || memcmp(name, v->name, name_bytes) != 0))
		return -ERR_NOT_FOUND;
	if (v->remote == NULL)
		return -ERR_CLOSED;
	remote_view(v->remote, &view);
	if (view.state == REMOTE_FAILED && !v->opens_when_failed) {
		snprintf(message, message_bytes, "%s", view.reason);
		return -ERR_STALE;
	}
	*ret_volume = context;
	return 0;
}

static void export_info(const struct volume *handle, struct volume_info *ret)
{
	const struct export *v = (const void *)handle;
	struct remote_view view;

	remote_view(v->remote, &view);
	memset(ret, 0, sizeof(*ret));
	snprintf(ret->name, sizeof(ret->name), "%s", v->name);
	ret->uuid = view.export.uuid;
	ret->read_only = v->read_only;
	ret->restricted = v->read_only && strchr(v->name, '@') == NULL;
	ret->bytes = view.export.bytes;
	ret->block_bytes = view.export.block_bytes;
	ret->content_generation = view.export.content;
}

static bool export_list(void *context, uint32_t index, struct volume_info *ret)
{
	struct export *v = context;

	if (index > 0 || v->remote == NULL)
		return false;
	export_info(context, ret);
	return true;
}

/* An attachment exports one volume and no snapshots. */
static bool export_list_snapshots(void *context, const char *name, uint32_t *cursor,
				  struct volume_info *ret)
{
	return false;
}

int export_peer_pid(const char *peer)
{
	const char *pid = strstr(peer, "pid=");

	return pid != NULL ? (int)strtol(pid + strlen("pid="), NULL, 10) : 0;
}

uint32_t export_client_count(const struct export *export)
{
	uint32_t count = export->handoffs != NULL ? handoffs_count(export->handoffs, false, -1) : 0;

	LIST_FOR_EACH(n, &export->clients)
		count++;
	return count;
}

/* To the site, all clients of the socket are one.  The helper's own connections are those of its device. */
static int export_writer_check(struct volume *handle, struct volume_client *client, char *message,
			       uint32_t message_bytes)
{
	const struct export *v = (const void *)handle;
	int pid = export_peer_pid(client->peer);
	struct remote_view view;

	remote_view(v->remote, &view);
	if (!view.export.is_exclusive || client->read_only || pid == getpid())
		return 0;
	LIST_FOR_EACH(n, &v->clients) {
		const struct volume_client *other = container_of(n, struct volume_client, link);

		if (!other->read_only && export_peer_pid(other->peer) != pid)
			return -ERR_READONLY;
	}
	return v->handoffs != NULL && handoffs_count(v->handoffs, true, pid) != 0 ? -ERR_READONLY : 0;
}

static void wake_owner(const struct volume_client *client)
{
	const struct export *v = (const void *)client->volume;

	if (v->owner != NULL)
		op_wake(v->owner);
}

static int export_attach(struct volume *v, struct volume_client *client)
{
	client->volume = v;
	list_link_init(&client->link);
	list_push_back(&((struct export *)(void *)v)->clients, &client->link);
	wake_owner(client);
	return 0;
}

static void export_detach(struct volume_client *client)
{
	if (completion_armed(&client->revoked))
		completion_fire(&client->revoked, -ERR_CANCELED);
	list_remove(&client->link);
	wake_owner(client);
	client->volume = NULL;
}

static void export_forsake(struct volume_client *client)
{
	struct export *v = (void *)client->volume;

	if (v->remote != NULL)
		remote_forsake(v->remote, client);
}

static void export_submit(struct volume_client *client, struct volume_io *io)
{
	struct export *v = (void *)client->volume;

	memory_use(&v->memory);
	io->client = client;
	if (v->remote != NULL)
		remote_submit(v->remote, io);
	else
		completion_fire(&io->done, -ERR_CLOSED);
}

void export_set_waiting(struct export *export, bool is_waiting)
{
	LIST_FOR_EACH(n, &export->clients)
		container_of(n, struct volume_client, link)->waiting_count = is_waiting;
}

struct bdev export_bdev(struct export *export)
{
	static const struct bdev_ops ops = {
		.find = export_find,
		.info = export_info,
		.list = export_list,
		.list_snapshots = export_list_snapshots,
		.writer_check = export_writer_check,
		.attach = export_attach,
		.detach = export_detach,
		.forsake = export_forsake,
		.drain = export_forsake,
		.submit = export_submit,
	};

	list_init(&export->clients);
	return (struct bdev){&ops, export};
}
