/* SPDX-License-Identifier: Apache-2.0 */
/*
 * `backup serve`: the NBD server of engine/nbd over a backup reader.
 *
 * One thread runs both.  A request blocks it while the reader downloads in parallel, so requests are
 * answered in turn.  A failed download fails only its request.
 */
#include <signal.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "engine/base/err.h"
#include "engine/base/log.h"
#include "engine/nbd/nbd_server.h"
#include "engine/os/posix/address_input.h"
#include "engine/os/posix/notify.h"
#include "engine/os/uring/loop.h"
#include "engine/os/uring/signals.h"
#include "tools/cmd/protect/repository.h"

#define ALLOW_DEFAULT "127.0.0.0/8,::1"
#define STATUS_BYTES_MAX (1u << 30) /* examined for one request */
#define STATUS_HOLE_ZERO 3u

enum { WAIT_CLOSED = 1 };

struct export
{
	struct server *server;
	const struct backup_volume *volume;
};

struct server {
	struct op op;
	struct backup_reader *reader;
	const struct backup_point *point;
	struct export exports[VOLUMES_MAX];
	uint32_t export_count;
	struct uring_signals *signals;
	struct nbd_server *nbd;
	struct completion closed;
	bool stopped;
};

static void export_info(const struct volume *handle, struct volume_info *ret)
{
	const struct export *e = (const void *)handle;

	*ret = (struct volume_info){.uuid = e->volume->uuid,
				    .bytes = e->volume->bytes,
				    .block_bytes = e->volume->block_bytes,
				    .read_only = true};
	FORMAT(ret->name, "%s/%s@%s", e->server->point->group, e->volume->name,
	       e->server->point->name);
}

/* The group and the backup are optional in a name, and so is the only volume. */
static int export_find(void *context, const char *name, uint32_t name_bytes,
		       struct volume **ret_volume, char *message, uint32_t message_bytes)
{
	struct server *s = context;
	char wanted[PATH_BYTES], *volume = wanted, *backup;
	size_t group_bytes = strlen(s->point->group);

	FORMAT(wanted, "%.*s", (int)name_bytes, name);
	backup = strchr(wanted, '@');
	if (backup != NULL &&
	    (strcmp(backup + 1, s->point->name) == 0 || strcmp(backup + 1, s->point->id) == 0))
		*backup = '\0';
	if (starts_with(wanted, s->point->group) && wanted[group_bytes] == '/')
		volume += group_bytes + 1;
	for (uint32_t i = 0; i < s->export_count; i++) {
		if (name_bytes == 0 ? s->export_count == 1
				    : strcmp(volume, s->exports[i].volume->name) == 0) {
			*ret_volume = (void *)&s->exports[i];
			return 0;
		}
	}
	snprintf(message, message_bytes, "no such export; this server has %s/VOLUME@%s",
		 s->point->group, s->point->name);
	return -ERR_NOT_FOUND;
}

static bool export_list(void *context, uint32_t index, struct volume_info *ret)
{
	struct server *s = context;

	if (index < s->export_count)
		export_info((void *)&s->exports[index], ret);
	return index < s->export_count;
}

static bool export_list_snapshots(void *context, const char *name, uint32_t *cursor,
				  struct volume_info *ret)
{
	return false;
}

static int export_attach(struct volume *v, struct volume_client *client)
{
	client->volume = v;
	return 0;
}

static void export_detach(struct volume_client *client)
{
	client->volume = NULL;
	if (completion_armed(&client->revoked))
		completion_fire(&client->revoked, -ERR_CANCELED);
}

static void export_forsake(struct volume_client *client)
{
	/* No request waits to begin. */
}

static int map_allocation(const struct export *e, const struct volume_io *io, uint32_t context,
			  struct ts_error *error)
{
	struct volume_look *look = volume_look(io->buf);
	struct volume_extent *extents = volume_look_extents(look, context);
	uint64_t end = io->off + MIN(io->bytes, STATUS_BYTES_MAX), bytes;
	uint32_t count = 0, room = look->one ? 1 : volume_look_room(look->count);

	for (uint64_t at = io->off; at < end; at += bytes) {
		bool allocated = true; /* nothing has changed since the backup itself */
		uint32_t flags;

		bytes = end - at;
		if (look->contexts[context].since == NULL &&
		    backup_reader_extent(e->server->reader, e->volume, at, &bytes, &allocated,
					 error) < 0)
			return -1;
		flags = allocated ? 0 : STATUS_HOLE_ZERO;
		if (count > 0 && extents[count - 1].flags == flags)
			extents[count - 1].bytes += bytes;
		else if (count < room)
			extents[count++] = (struct volume_extent){bytes, flags};
		else
			break;
	}
	look->contexts[context].extent_count = count;
	return 0;
}

static void export_submit(struct volume_client *client, struct volume_io *io)
{
	const struct export *e = (void *)client->volume;
	struct ts_error error;
	int rc = 0;

	if (io->kind == VOLUME_READ) {
		memset(io->holes, 0, sizeof(io->holes));
		rc = backup_reader_read(e->server->reader, e->volume, io->off, io->bytes,
					io->buf->data + io->off % BLOCK_BYTES, &error);
	} else if (io->kind == VOLUME_STATUS) {
		for (uint32_t i = 0; rc == 0 && i < volume_look(io->buf)->count; i++)
			rc = map_allocation(e, io, i, &error);
	} else if (io->kind != VOLUME_FLUSH) {
		completion_fire(&io->done, -ERR_READONLY);
		return;
	}
	if (rc < 0)
		ctl_note("cannot read %s at offset %llu: %s", e->volume->name,
			 (unsigned long long)io->off, error.message);
	completion_fire(&io->done, rc < 0 ? -ERR_IO : 0);
}

static void server_step(struct op *op)
{
	struct server *s = container_of(op, struct server, op);

	while (uring_signals_take(s->signals) != 0) {
		if (s->nbd == NULL)
			continue;
		completion_arm(&s->closed, op, WAIT_CLOSED);
		nbd_server_close(&s->nbd, &s->closed);
	}
	s->stopped = s->nbd == NULL && op->waits == 0;
}

static void log_write(struct log *log, enum log_level level, const char *module, const char *line)
{
	ctl_note("%s", line);
}

static void announce(struct invocation *v, const struct server *s, const char *address)
{
	json_t *exports = json_array();

	for (uint32_t i = 0; i < s->export_count; i++) {
		struct volume_info info;
		char uri[3 * PATH_BYTES], path[URI_TEXT_BYTES];

		export_info((const void *)&s->exports[i], &info);
		if (starts_with(address, "unix:"))
			FORMAT(uri, "nbd+unix:///%s?socket=%s", info.name,
			       uri_escape(address + strlen("unix:"), path));
		else
			FORMAT(uri, "nbd://%s/%s", address, info.name);
		json_array_append_new(exports, json_pack("{ss sI ss}", "name", info.name, "size",
							 (json_int_t)info.bytes, "uri", uri));
		if (!v->ctl.json)
			puts(uri);
	}
	command_print_json(v, json_pack("{ss so so}", "result", "serving", "backup",
					point_document(s->point), "exports", exports));
	fflush(stdout);
	uring_notify("READY=1");
}

static int serve(struct invocation *v, struct server *s, const char *address, const char *allow)
{
	static const struct bdev_ops ops = {.find = export_find,
					    .info = export_info,
					    .list = export_list,
					    .list_snapshots = export_list_snapshots,
					    .attach = export_attach,
					    .detach = export_detach,
					    .forsake = export_forsake,
					    .submit = export_submit};
	static const int signals[] = {SIGTERM, SIGINT, SIGHUP, 0};
	struct log log = {LOG_WARN, log_write};
	const struct uring_options io = {
		.unix_mode = 0600,
		.bufs = {.count = {[BUF_4K] = 256, [BUF_64K] = 128, [BUF_1M] = 64}},
		.log = &log};
	struct nbd_server_opts opts;
	struct uring_loop *loop;
	int rc = uring_loop_open(&io, &loop);

	if (rc < 0)
		return FAIL(&v->error, err_admin_code(rc), "cannot set up I/O: %s", err_text(rc));
	op_init(&s->op, uring_loop_env(loop)->ready, server_step);
	nbd_server_opts_init(&opts);
	opts.addresses[opts.address_count++] = address;
	opts.buf_reserve = 0;
	opts.allow = allow;
	/* A slow download delays the other clients, which is not their fault. */
	opts.handshake_ns = opts.send_ns = 600 * SEC_NS;
	rc = uring_signals_open(loop, signals, &s->op, &s->signals);
	if (rc == 0) {
		rc = nbd_server_open(uring_loop_env(loop), (struct bdev){&ops, s}, &opts, &s->nbd);
		if (rc == 0) {
			announce(v, s, address);
			rc = uring_loop_run(loop, &s->stopped);
		}
		uring_signals_close(&s->signals);
	}
	op_unqueue(&s->op);
	uring_loop_close(&loop);
	return rc == 0 ? 0
		       : FAIL(&v->error, err_admin_code(rc), "cannot serve on %s: %s", address,
			      err_text(rc));
}

static bool take_address(struct invocation *v, const char *socket, const char *listen,
			 const char *allow, char ret[ADDRESS_BYTES_MAX + 1])
{
	char path[PATH_BYTES];
	struct stat st;

	if ((socket == NULL) == (listen == NULL))
		return FAIL(&v->error, "usage", "specify either --socket or --listen") == 0;
	if (allow[0] == '\0' || !allow_is_valid(allow))
		return command_accept(v, ctl_invalid(&v->ctl, "--allow", allow, 0,
						     "expected addresses or networks with commas"));
	if (!command_path(v, socket, path))
		return false;
	if (socket != NULL && lstat(path, &st) == 0 && !S_ISSOCK(st.st_mode))
		return FAIL_HINT(&v->error, "exists", "Name a path that does not exist yet.",
				 "cannot serve on %s: it exists and is not a socket", path) == 0;
	if (address_complete(socket != NULL ? path : listen, PORT_NBD, true, ret) == 0)
		return true;
	return command_accept(v, socket != NULL ? ctl_invalid(&v->ctl, "--socket", socket, 0,
							      "expected a shorter path")
						: ctl_invalid(&v->ctl, "--listen", listen, 0,
							      "expected HOST, HOST:PORT or PORT"));
}

int run_backup_serve(struct invocation *v)
{
	const char *socket = NULL, *listen = NULL, *allow = ALLOW_DEFAULT;
	struct target_options o = {0};
	const struct opt opts[] = {TARGET_OPTIONS(o),	  LOCATION_OPTIONS(o),
				   {"--socket", &socket}, {"--listen", &listen},
				   {"--allow", &allow},	  {NULL}};
	char volume[NAME_BYTES], address[ADDRESS_BYTES_MAX + 1];
	const struct backup_contents *contents;
	struct server s = {0};
	int rc = -1;

	if (!command_parse(v, opts, 1, 1) || !command_volume_subject(v, volume) ||
	    !take_address(v, socket, listen, allow, address))
		return -1;
	s.reader = repository_open_reader(v, &o, true);
	if (s.reader == NULL)
		return -1;
	contents = backup_reader_contents(s.reader);
	s.point = &contents->point;
	for (uint32_t i = 0; i < contents->volume_count; i++) {
		if (volume[0] != '\0' && strcmp(volume, contents->volumes[i].name) != 0)
			continue;
		if (!contents->volumes[i].unfinished)
			s.exports[s.export_count++] = (struct export){&s, &contents->volumes[i]};
		else if (volume[0] == '\0')
			ctl_note("%s is not served, because its own restore had not finished",
				 contents->volumes[i].name);
	}
	if (s.export_count > 0 || backup_reader_volume(s.reader, volume, &v->error) != NULL)
		rc = serve(v, &s, address, allow);
	backup_reader_close(s.reader);
	return rc;
}
