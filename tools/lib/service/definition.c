/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The file in which `service add` records a service.
 *
 * Units, mount points and addresses are only here, and never in the cluster: whoever could change them could
 * run programs as root.  For the same reason, the runner refuses a file that anybody else may write.
 */
#include "tools/lib/service/definition.h"

#include <errno.h>
#include <glob.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "engine/base/crc.h"
#include "engine/base/size.h"
#include "engine/os/posix/file.h"
#include "proto/label_terms.h"
#include "tools/lib/common/util.h"
#include "tools/lib/service/health_port.h"

#define INSTANCE_FILE SERVICE_RUN_DIRECTORY "/instance"
#define DIGEST_DIGITS 4U
#define REPAIR_HINT \
	"Correct the file, or copy it from another machine of the service and change \"machine\"."
#define UNIT_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789:_.@\\-"

static const struct {
	const char *key;
	size_t offset;
} lists[] = {
	{"volumes", offsetof(struct service_definition, volumes)},
	{"mounts", offsetof(struct service_definition, mounts)},
	{"addresses", offsetof(struct service_definition, addresses)},
	{"units", offsetof(struct service_definition, units)},
	{"admin", offsetof(struct service_definition, admin)},
	{"sites", offsetof(struct service_definition, sites)},
};

/* Machines of different versions compare these by position, so new ones go to the end. */
static const struct {
	const char *key, *option;
} shared_options[] = {
	{"mounts", "--mount"},
	{"addresses", "--address"},
	{"units", "--start"},
	{"after_ms", "--after"},
	{"socket", "--socket"},
	{"socket_group", "--socket-group"},
	{"check", "--check"},
	{"check_timeout_ms", "--check-timeout"},
	{"start_timeout_ms", "--start-timeout"},
	{"address_last", "--address-last"},
	{"health_listen", "--health-listen"},
	{"more_sockets", "a further --socket"},
	{"live", "--live"},
};
static_assert(ARRAY_COUNT(shared_options) * DIGEST_DIGITS <= SERVICE_OPTIONS_BYTES_MAX, "fits");

const char *service_name(const struct service_definition *d, char separator,
			 char ret[SERVICE_NAME_BYTES])
{
	format_into(ret, (size_t)SERVICE_NAME_BYTES, "%s%c%s", d->group, separator,
		    d->volumes.items[0]);
	return ret;
}

const char *service_guest(const struct service_definition *d, uint32_t unit,
			  char ret[SERVICE_TEXT_BYTES])
{
	const char *name = d->units.items[unit], *suffix = strrchr(name, '.');

	ret[0] = '\0';
	if (starts_with(name, SERVICE_GUEST_UNIT) && suffix != NULL) {
		name += strlen(SERVICE_GUEST_UNIT);
		format_into(ret, SERVICE_TEXT_BYTES, "%.*s", (int)(suffix - name), name);
	}
	return ret;
}

int service_list_add(struct service_list *list, const char *what, const char *text,
		     struct ts_error *error)
{
	if (list->count == SERVICE_LIST_MAX)
		return FAIL(error, "usage", "a service has at most %u %s", SERVICE_LIST_MAX, what);
	if (strlen(text) >= SERVICE_TEXT_BYTES)
		return FAIL(error, "usage", "'%.40s...' is longer than %u bytes", text,
			    SERVICE_TEXT_BYTES - 1);
	COPY(list->items[list->count], text);
	list->count++;
	return 0;
}

bool service_list_has(const struct service_list *list, const char *text)
{
	for (uint32_t i = 0; i < list->count; i++)
		if (strcmp(list->items[i], text) == 0)
			return true;
	return false;
}

/* The path goes into a unit file, and is compared with the kernel's list of mounts. */
static int check_path(const char *what, const char *path, struct ts_error *error)
{
	char closed[SERVICE_TEXT_BYTES + 1];

	FORMAT(closed, "%s/", path);
	if (path[0] != '/' || strstr(closed, "//") != NULL || strstr(closed, "/./") != NULL ||
	    strstr(closed, "/../") != NULL)
		return FAIL(error, "usage",
			    "invalid %s '%s': expected an absolute path such as /srv/db", what,
			    path);
	if (strpbrk(path, " %\"'\\") != NULL || !label_value_is_valid(path))
		return FAIL(error, "usage",
			    "invalid %s '%s': it must not contain spaces, quotes, '\\' or '%%'",
			    what, path);
	return 0;
}

static int check_volume(const struct service_definition *d, uint32_t index, struct ts_error *error)
{
	const char *mount = d->mounts.items[index], *socket = d->sockets.items[index];
	size_t length = strlen(mount);

	if (!name_is_valid(d->volumes.items[index]))
		return FAIL(error, "usage", "invalid volume name '%s'", d->volumes.items[index]);
	if (length != 0 && check_path("mount point", mount, error) < 0)
		return -1;
	if (index < d->sockets.count && length != 0)
		return FAIL(error, "usage", "--socket cannot be combined with %s",
			    index == 0 ? "--mount" : "a mount point for the same volume");
	if (strlen(socket) >= ATTACHMENT_PATH_BYTES)
		return FAIL(error, "usage", "invalid --socket '%.60s': expected 1 to %zu bytes",
			    socket, (size_t)ATTACHMENT_PATH_BYTES - 1);
	if (index < d->sockets.count && check_path("socket", socket, error) < 0)
		return -1;
	for (uint32_t i = 0; i < index; i++) {
		const char *earlier = d->mounts.items[i];

		if (strcmp(d->volumes.items[i], d->volumes.items[index]) == 0)
			return FAIL(error, "usage", "volume %s is named twice",
				    d->volumes.items[i]);
		if (index < d->sockets.count && strcmp(d->sockets.items[i], socket) == 0)
			return FAIL(error, "usage", "the socket %s is named twice", socket);
		if (length != 0 && starts_with(earlier, mount) &&
		    (earlier[length] == '\0' || earlier[length] == '/'))
			return FAIL(error, "usage", "the mount point %s would hide %s", mount,
				    earlier);
	}
	return 0;
}

static int check_units_and_addresses(const struct service_definition *d, struct ts_error *error)
{
	struct service_address address;

	for (uint32_t i = 0; i < d->units.count; i++) {
		const char *unit = d->units.items[i];

		if (unit[0] == '\0' || unit[0] == '-' || unit[0] == '.' ||
		    unit[strspn(unit, UNIT_CHARACTERS)] != '\0')
			return FAIL(error, "usage",
				    "invalid unit '%s': expected a name such as nginx.service",
				    unit);
	}
	for (uint32_t i = 0; i < d->addresses.count; i++)
		if (service_address_parse(d->addresses.items[i], &address, error) < 0)
			return -1;
	return 0;
}

static int check_monitoring(const struct service_definition *d, struct ts_error *error)
{
	struct service_address address;
	uint16_t port;

	if (d->check_timeout_ms == 0 || d->start_timeout_ms == 0)
		return FAIL(error, "usage", "invalid timeout: expected a duration from 1s to 24h");
	if (!label_value_is_valid(d->check))
		return FAIL(error, "usage", "invalid --check: expected one line of text");
	return d->health_listen[0] != '\0'
		       ? health_port_parse(d->health_listen, &address, &port, error)
		       : 0;
}

/* Both machines of a live move attach the volumes, which rules out a filesystem and the cache of a device. */
static int check_live(const struct service_definition *d, struct ts_error *error)
{
	if (d->live[0] == '\0')
		return 0;
	if (strstr(d->live, SERVICE_URI_MACHINE) == NULL || !starts_with(d->live, "qemu") ||
	    !label_value_is_valid(d->live))
		return FAIL(error, "usage", "invalid --live '%s': expected a URI such as %s",
			    d->live, SERVICE_URI_DEFAULT);
	if (d->sockets.count != d->volumes.count)
		return FAIL(
			error, "usage",
			"--live requires a --socket for each volume, because two machines cannot share a mount or a device");
	if (d->addresses.count != 0)
		return FAIL(
			error, "usage",
			"--live cannot be combined with --address; give the address to the guest");
	if (d->units.count != 1 || !starts_with(d->units.items[0], SERVICE_GUEST_UNIT))
		return FAIL(error, "usage",
			    "--live requires --start " SERVICE_GUEST_UNIT
			    "NAME.service, and no other unit");
	return 0;
}

int service_definition_check(const struct service_definition *d, struct ts_error *error)
{
	if (!name_is_valid(d->machine))
		return FAIL(
			error, "usage",
			"invalid machine name '%s': use --machine with up to 63 letters, digits, "
			"'.', '_' or '-'",
			d->machine);
	if (d->near[0] != '\0' && !site_name_is_valid(d->near))
		return FAIL(error, "usage", "invalid site name '%s'", d->near);
	if (d->after_ms < SERVICE_AFTER_MS_MIN || d->after_ms > SERVICE_AFTER_MS_MAX)
		return FAIL(error, "usage", "invalid --after: expected a duration from 5s to 1h");
	if (d->volumes.count == 0 || d->volumes.count > SERVICE_VOLUMES_MAX ||
	    d->mounts.count != d->volumes.count)
		return FAIL(error, "usage", "a service has 1 to %u volumes", SERVICE_VOLUMES_MAX);
	if (d->admin.count == 0)
		return FAIL(error, "usage", "the service has no admin address of a site");
	if (d->sockets.count > d->volumes.count)
		return FAIL(error, "usage", "there are more sockets than volumes");
	for (uint32_t i = 0; i < d->volumes.count; i++)
		if (check_volume(d, i, error) < 0)
			return -1;
	if (d->sockets.count == 0 && d->socket_group[0] != '\0')
		return FAIL(error, "usage", "--socket-group requires --socket");
	if (d->address_last && d->addresses.count == 0)
		return FAIL(error, "usage", "--address-last requires --address");
	return check_monitoring(d, error) < 0 || check_live(d, error) < 0
		       ? -1
		       : check_units_and_addresses(d, error);
}

static void path_of(const char *group, const char *volume, char ret[PATH_BYTES])
{
	format_into(ret, PATH_BYTES, SERVICE_CONFIG_DIRECTORY "/%s:%s.json", group, volume);
}

static json_t *encode(const struct service_definition *d)
{
	json_t *document = json_pack(
		"{ss ss ss sI ss ss ss sI sI ss ss sb ss s[]}", "group", d->group, "machine",
		d->machine, "near", d->near, "after_ms", (json_int_t)d->after_ms, "socket",
		d->sockets.items[0], "tls_certs", d->certs, "check", d->check, "check_timeout_ms",
		(json_int_t)d->check_timeout_ms, "start_timeout_ms",
		(json_int_t)d->start_timeout_ms, "health_listen", d->health_listen, "socket_group",
		d->socket_group, "address_last", d->address_last, "live", d->live, "more_sockets");

	for (uint32_t i = 1; i < d->sockets.count; i++)
		json_array_append_new(json_object_get(document, "more_sockets"),
				      json_string(d->sockets.items[i]));
	for (size_t i = 0; i < ARRAY_COUNT(lists); i++) {
		const struct service_list *list = (const void *)((const char *)d + lists[i].offset);
		json_t *array = json_array();

		for (uint32_t k = 0; k < list->count; k++)
			json_array_append_new(array, json_string(list->items[k]));
		json_object_set_new(document, lists[i].key, array);
	}
	return document;
}

/* 0 if it is invalid.  The files of 0.7.0 have no timeouts. */
static uint32_t decode_timeout(const json_t *document, const char *key, uint32_t default_ms)
{
	int64_t ms =
		json_object_get(document, key) != NULL ? member_number(document, key) : default_ms;

	return ms >= SERVICE_TIMEOUT_MS_MIN && ms <= SERVICE_TIMEOUT_MS_MAX ? (uint32_t)ms : 0;
}

static int decode(const json_t *document, struct service_definition *ret, struct ts_error *error)
{
	const json_t *sockets = json_object_get(document, "more_sockets");
	int64_t after_ms = member_number(document, "after_ms");

	memset(ret, 0, sizeof(*ret));
	COPY(ret->group, member_text(document, "group"));
	COPY(ret->machine, member_text(document, "machine"));
	COPY(ret->near, member_text(document, "near"));
	COPY(ret->live, member_text(document, "live"));
	COPY(ret->sockets.items[0], member_text(document, "socket"));
	ret->sockets.count = ret->sockets.items[0][0] != '\0' || json_array_size(sockets) != 0;
	for (size_t i = 0; i < json_array_size(sockets); i++) {
		const char *path = json_string_value(json_array_get(sockets, i));

		if (service_list_add(&ret->sockets, "sockets", path != NULL ? path : "", error) < 0)
			return -1;
	}
	COPY(ret->certs, member_text(document, "tls_certs"));
	if (strlen(member_text(document, "check")) >= sizeof(ret->check))
		return FAIL(error, "usage", "check is longer than %zu bytes",
			    sizeof(ret->check) - 1);
	COPY(ret->check, member_text(document, "check"));
	COPY(ret->health_listen, member_text(document, "health_listen"));
	COPY(ret->socket_group, member_text(document, "socket_group"));
	ret->address_last = json_is_true(json_object_get(document, "address_last"));
	ret->check_timeout_ms =
		decode_timeout(document, "check_timeout_ms", SERVICE_CHECK_TIMEOUT_MS_DEFAULT);
	ret->start_timeout_ms =
		decode_timeout(document, "start_timeout_ms", SERVICE_START_TIMEOUT_MS_DEFAULT);
	ret->after_ms = after_ms > 0 && after_ms <= SERVICE_AFTER_MS_MAX ? (uint32_t)after_ms : 0;
	for (size_t i = 0; i < ARRAY_COUNT(lists); i++) {
		const json_t *array = json_object_get(document, lists[i].key);

		if (!json_is_array(array))
			return FAIL(error, "usage", "%s must be a list of strings", lists[i].key);
		for (size_t k = 0; k < json_array_size(array); k++) {
			const char *text = json_string_value(json_array_get(array, k));

			if (text == NULL)
				return FAIL(error, "usage", "%s must be a list of strings",
					    lists[i].key);
			if (service_list_add((void *)((char *)ret + lists[i].offset), lists[i].key,
					     text, error) < 0)
				return -1;
		}
	}
	return service_definition_check(ret, error);
}

static int load(const char *path, struct service_definition *ret, struct ts_error *error)
{
	char expected[PATH_BYTES];
	json_t *document;
	struct stat st;
	int rc;

	if (stat(path, &st) < 0)
		return errno == ENOENT ? FAIL(error, "not_found", "there is no file %s", path)
				       : FAIL_ERRNO(error, "read", path);
	if ((st.st_uid != 0 && st.st_uid != geteuid()) || (st.st_mode & 022) != 0)
		return FAIL(error, "permission",
			    "cannot use %s: users other than root can change it", path);
	document = document_load(path, error);
	if (document == NULL && ts_error_is(error, "corrupt"))
		COPY(error->hint, REPAIR_HINT);
	if (document == NULL)
		return -1;
	rc = decode(document, ret, error);
	json_decref(document);
	if (rc < 0)
		return FAIL_HINT(error, "config", REPAIR_HINT, "cannot use %s: %s", path,
				 error->message);
	path_of(ret->group, ret->volumes.items[0], expected);
	return strcmp(path, expected) == 0
		       ? 0
		       : FAIL(error, "config", "cannot use %s: it describes another service", path);
}

int service_definition_load(const char *group, const char *volume, struct service_definition *ret,
			    struct ts_error *error)
{
	char path[PATH_BYTES];

	path_of(group, volume, path);
	return load(path, ret, error);
}

bool service_definition_next(size_t *cursor, struct service_definition *ret)
{
	struct ts_error ignored; /* its runner reports that */
	glob_t files = {0};
	bool found = false;

	(void)glob(SERVICE_CONFIG_DIRECTORY "/*.json", 0, NULL, &files);
	while (!found && *cursor < files.gl_pathc)
		found = load(files.gl_pathv[(*cursor)++], ret, &ignored) == 0;
	globfree(&files);
	return found;
}

int service_definition_save(const struct service_definition *d, struct ts_error *error)
{
	char path[PATH_BYTES];

	path_of(d->group, d->volumes.items[0], path);
	if (directory_create(SERVICE_CONFIG_DIRECTORY, error) < 0)
		return -1;
	/* The file would otherwise get the owner of /etc/twinshore, who may be the daemon's user. */
	if (chown(SERVICE_CONFIG_DIRECTORY, geteuid(), getegid()) < 0)
		return FAIL_ERRNO(error, "change the owner of", SERVICE_CONFIG_DIRECTORY);
	return document_save(path, encode(d), error);
}

void service_definition_delete(const struct service_definition *d)
{
	char path[PATH_BYTES];

	path_of(d->group, d->volumes.items[0], path);
	(void)unlink(path);
}

bool service_has_path(const struct service_definition *d, const char *path)
{
	for (uint32_t i = 0; i < d->mounts.count; i++) {
		const char *mount = d->mounts.items[i];

		if (mount[0] != '\0' && starts_with(path, mount) && path[strlen(mount)] == '/')
			return true;
	}
	return false;
}

bool service_definition_equal(const struct service_definition *a,
			      const struct service_definition *b)
{
	json_t *x = encode(a), *y = encode(b);
	bool equal = json_equal(x, y) != 0;

	json_decref(x);
	json_decref(y);
	return equal;
}

void service_options_digest(const struct service_definition *d,
			    char ret[SERVICE_OPTIONS_BYTES_MAX + 1])
{
	const char *port = strrchr(d->health_listen, ':'); /* the address is the machine's own */
	json_t *document = encode(d);

	json_object_set_new(document, "health_listen", json_string(port != NULL ? port : ""));
	json_object_set_new(document, "live", json_boolean(d->live[0] != '\0')); /* as is the URI */
	for (size_t i = 0; i < ARRAY_COUNT(shared_options); i++) {
		char *text = json_dumps(json_object_get(document, shared_options[i].key),
					JSON_ENCODE_ANY | JSON_COMPACT);

		format_into(ret + i * DIGEST_DIGITS, DIGEST_DIGITS + 1, "%04x",
			    text != NULL ? crc32c(text, strlen(text)) & UINT16_MAX : 0);
		free(text);
	}
	json_decref(document);
}

const char *service_options_next_difference(const struct service_definition *d, const char *other,
					    size_t *cursor)
{
	char own[SERVICE_OPTIONS_BYTES_MAX + 1];

	service_options_digest(d, own);
	while (*cursor < ARRAY_COUNT(shared_options) && *cursor < strlen(other) / DIGEST_DIGITS) {
		size_t i = (*cursor)++;

		if (memcmp(own + i * DIGEST_DIGITS, other + i * DIGEST_DIGITS, DIGEST_DIGITS) != 0)
			return shared_options[i].option;
	}
	return NULL;
}

int service_instance(char ret[SERVICE_INSTANCE_BYTES + 1], struct ts_error *error)
{
	uint8_t random[SERVICE_INSTANCE_BYTES / 2];

	random_fill(random, sizeof(random));
	hex_format(random, sizeof(random), ret);
	if (directory_create(SERVICE_RUN_DIRECTORY, error) < 0 ||
	    (file_publish(INSTANCE_FILE, ret, SERVICE_INSTANCE_BYTES, true, error) < 0 &&
	     !ts_error_is(error, "exists")))
		return -1;
	if (file_read(INSTANCE_FILE, ret, SERVICE_INSTANCE_BYTES) != (int)SERVICE_INSTANCE_BYTES)
		return FAIL(error, "io", "cannot read %s", INSTANCE_FILE);
	return 0;
}
