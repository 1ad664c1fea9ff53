/* SPDX-License-Identifier: Apache-2.0 */
/* Thin wrappers around libc and Jansson; see util.h and error.h. */
#include "tools/lib/common/util.h"

#include <ctype.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <openssl/rand.h>
#include <sched.h>
#include <stdarg.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "engine/base/err.h"
#include "engine/base/size.h"
#include "engine/base/utf8.h"
#include "engine/base/vformat.h"
#include "engine/os/posix/file.h"
#include "engine/os/posix/system_clock.h"

void format_escaped(char *out, size_t bytes, const char *fmt, va_list ap)
{
	char raw[2 * PATH_BYTES];

	vsnprintf(raw, sizeof(raw), fmt, ap);
	utf8_escape(raw, out, bytes);
}

void format_into(char *out, size_t bytes, const char *fmt, ...)
{
	VFORMAT(out, bytes, fmt);
}

void error_set(struct ts_error *error, const char *code, const char *hint, const char *fmt, ...)
{
	struct ts_error fresh = {.exit_code = 1};
	va_list ap;

	va_start(ap, fmt);
	format_escaped(fresh.message, sizeof(fresh.message), fmt, ap);
	va_end(ap);
	COPY(fresh.code, code);
	COPY(fresh.hint, hint);
	if (strcmp(code, "usage") == 0)
		fresh.exit_code = 2;
	if (strcmp(code, "not_found") == 0)
		fresh.exit_code = 4;
	*error = fresh;
}

void error_set_errno(struct ts_error *error, const char *verb, const char *path)
{
	error_set(error, err_admin_code(err_from_errno(errno)), "", "cannot %s %s: %m", verb, path);
}

static void *checked(void *memory)
{
	if (memory == NULL) {
		fputs("twinshore: out of memory\n", stderr);
		_exit(1);
	}
	return memory;
}

void *allocate(size_t bytes)
{
	return checked(calloc(1, bytes + 1));
}

void *array_extend(void *array, size_t count, size_t item_bytes)
{
	if (array == NULL || (count & (count - 1)) == 0)
		array = checked(reallocarray(array, 2 * count + 1, item_bytes));
	memset((char *)array + count * item_bytes, 0, item_bytes);
	return array;
}

int64_t wall_s(void)
{
	return (int64_t)(system_clock_ns(CLOCK_REALTIME) / SEC_NS);
}

uint64_t monotonic_ns(void)
{
	return system_clock_ns(CLOCK_BOOTTIME);
}

void sleep_ns(uint64_t ns)
{
	struct timespec t = {(time_t)(ns / SEC_NS), (long)(ns % SEC_NS)};

	nanosleep(&t, NULL);
}

/* From Linux 6.12 on, a waking task preempts one with a longer time slice.  SCHED_IDLE would have
 * the same effect, but would starve the backup on a busy machine. */
void yield_to_foreground(void)
{
	struct {
		uint32_t size, policy;
		uint64_t flags;
		int32_t nice;
		uint32_t priority;
		uint64_t slice_ns, deadline_ns, period_ns;
	} attributes = {.size = sizeof(attributes),
			.policy = SCHED_BATCH,
			.nice = getpriority(PRIO_PROCESS, 0),
			.slice_ns = 20 * MS_NS};

	syscall(SYS_sched_setattr, 0, &attributes, 0); /* glibc before 2.41 has no wrapper */
}

const char *utc_format(int64_t time_s, bool compact, char ret[UTC_BYTES])
{
	time_t t = time_s;
	struct tm tm;

	if (gmtime_r(&t, &tm) == NULL ||
	    strftime(ret, UTC_BYTES, compact ? UTC_COMPACT : UTC_ISO, &tm) == 0)
		ret[0] = '\0';
	return ret;
}

int64_t utc_parse(const char *iso)
{
	struct tm tm = {0};

	return strptime(iso, " %Y-%m-%dT%H:%M:%S", &tm) != NULL ? timegm(&tm) : 0;
}

void hex_format(const void *data, size_t bytes, char *ret)
{
	ret[0] = '\0';
	for (size_t i = 0; i < bytes; i++)
		snprintf(ret + 2 * i, 3, "%02x", ((const uint8_t *)data)[i]);
}

void random_fill(void *ret, size_t bytes)
{
	if (RAND_bytes(ret, (int)bytes) != 1) {
		fputs("twinshore: cannot generate random numbers\n", stderr);
		_exit(1);
	}
}

const char *uri_escape(const char *path, char ret[URI_TEXT_BYTES])
{
	ret[0] = '\0';
	for (const unsigned char *c = (const unsigned char *)path; *c != '\0'; c++)
		format_into(ret + strlen(ret), URI_TEXT_BYTES - strlen(ret),
			    isalnum(*c) || strchr("/._-", *c) != NULL ? "%c" : "%%%02X", *c);
	return ret;
}

bool starts_with(const char *text, const char *prefix)
{
	return strncmp(text, prefix, strlen(prefix)) == 0;
}

const char *member_text(const json_t *object, const char *key)
{
	const char *text = json_string_value(json_object_get(object, key));

	return text != NULL ? text : "";
}

int64_t member_number(const json_t *object, const char *key)
{
	return json_integer_value(json_object_get(object, key));
}

/* NFS may refuse either.  `mode` has the bits that a setgid parent may pass on, or is 0. */
static void inherit_owner(int fd, const char *parent, mode_t mode)
{
	struct stat st;

	if (stat(parent, &st) < 0)
		return;
	if (geteuid() == 0)
		(void)!fchown(fd, st.st_uid, st.st_gid);
	if (mode != 0 && (st.st_mode & S_ISGID) != 0)
		(void)fchmod(fd, mode & (st.st_mode | S_IRWXU));
}

static int create_directories(const char *path, bool shares, struct ts_error *error)
{
	char copy[PATH_MAX];
	const char *parent;
	int fd;

	if (access(path, F_OK) == 0)
		return 0;
	if (errno != ENOENT)
		return FAIL_ERRNO(error, "access", path);
	COPY(copy, path);
	parent = dirname(copy);
	if (create_directories(parent, shares, error) < 0)
		return -1;
	if (mkdir(path, 0700) < 0)
		return errno == EEXIST ? 0 : FAIL_ERRNO(error, "create", path);
	fd = open(path, O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
	if (fd < 0)
		return FAIL_ERRNO(error, "open", path);
	inherit_owner(fd, parent, shares ? 02770 : 0);
	close(fd);
	return file_sync_folder_of(path) < 0 ? FAIL_ERRNO(error, "flush", parent) : 0;
}

int directory_create(const char *path, struct ts_error *error)
{
	return create_directories(path, false, error);
}

static int write_durably(int fd, const char *data, size_t bytes)
{
	for (size_t done = 0; done < bytes;) {
		ssize_t n = write(fd, data + done, bytes - done);

		if (n < 0)
			return -1;
		done += (size_t)n;
	}
	return fsync(fd);
}

static int publish(const char *path, const void *data, size_t bytes, bool exclusive, bool shares,
		   struct ts_error *error)
{
	char copy[PATH_MAX], temporary[PATH_MAX];
	const char *parent;
	int fd, rc;

	COPY(copy, path);
	parent = dirname(copy);
	if (create_directories(parent, shares, error) < 0)
		return -1;
	FORMAT(temporary, "%s/.part-XXXXXX", parent);
	fd = mkostemp(temporary, O_CLOEXEC);
	if (fd < 0)
		return FAIL_ERRNO(error, "create", path);
	inherit_owner(fd, parent, shares ? 0660 : 0);
	rc = write_durably(fd, data, bytes);
	/* A network filesystem may send the data, or report its failure, only now. */
	if (close(fd) < 0 || rc < 0 || file_rename(temporary, path, exclusive) < 0 ||
	    file_sync_folder_of(path) < 0) {
		rc = errno == EEXIST
			     ? FAIL(error, "exists", "cannot create %s: it already exists", path)
			     : FAIL_ERRNO(error, "write", path);
		unlink(temporary);
	}
	return rc;
}

int file_publish(const char *path, const void *data, size_t bytes, bool exclusive,
		 struct ts_error *error)
{
	return publish(path, data, bytes, exclusive, false, error);
}

int file_publish_to_group(const char *path, const void *data, size_t bytes, bool exclusive,
			  struct ts_error *error)
{
	return publish(path, data, bytes, exclusive, true, error);
}

int document_save(const char *path, json_t *document, struct ts_error *error)
{
	char *text = json_dumps(document, JSON_INDENT(2));
	int rc = text != NULL ? file_publish(path, text, strlen(text), false, error)
			      : FAIL(error, "invalid",
				     "cannot write %s: a value is not valid UTF-8", path);

	json_decref(document);
	free(text);
	return rc;
}

json_t *document_load(const char *path, struct ts_error *error)
{
	FILE *file = fopen(path, "re");
	json_error_t problem;
	json_t *document;

	if (file == NULL) {
		error_set_errno(error, "read", path);
		return NULL;
	}
	document = json_loadf(file, 0, &problem);
	fclose(file);
	if (document == NULL)
		error_set(error, "corrupt", "", "cannot read %s: %s", path, problem.text);
	return document;
}

json_t *directory_names(const char *path)
{
	struct dirent **entries = NULL;
	int count = scandir(path, &entries, NULL, alphasort);
	json_t *names = count >= 0 || errno == ENOENT ? json_array() : NULL;

	for (int i = 0; i < count; i++) {
		if (name_is_valid(entries[i]->d_name))
			json_array_append_new(names, json_string(entries[i]->d_name));
		free(entries[i]);
	}
	free(entries);
	return names;
}
