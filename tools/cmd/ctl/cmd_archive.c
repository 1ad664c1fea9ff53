/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tools/cmd/ctl/cmd_archive.c
 * Purpose.     Snapshots to files and back.  The file's content is the daemon's (proto/archive.md): here it is only
 *              carried.
 * Invariants.  A file appears under its name when it is whole and on the disk: until then it is FILE.part.
 *              A device or a pipe is written to, never replaced.
 * Failure.     A file that could not be finished is removed.
 */
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "engine/base/size.h"
#include "engine/os/posix/file.h"
#include "tools/cmd/ctl/commands.h"
#include "tools/lib/cli/client.h"
#include "tools/lib/cli/ctl.h"
#include "tools/lib/cli/json.h"
#include "tools/lib/cli/overwrite.h"
#include "tools/lib/cli/progress.h"

#define PART_BYTES (768u * 1024)

static bool is_std(const char *path)
{
	return strcmp(path, "-") == 0;
}

/* --- export --- */

struct output {
	const char *path;
	char *part; /* NULL: stdout, a device or a pipe */
	int fd;
	uint64_t bytes, unreadable_bytes;
	char digest[32];
	bool no_clobber;
	struct progress progress;
};

static int output_fail(const struct ctl *ctl, const struct output *o, const char *what)
{
	return ctl_fail(ctl, CTL_FAILED, errno == ENOSPC ? "full" : "io", "", "%s %s: %s", what,
			o->part != NULL	  ? o->part
			: is_std(o->path) ? "stdout"
					  : o->path,
			strerror(errno));
}

/* Something that is no file has that name: /dev/null, a tape, a pipe. */
static bool is_special(const char *path)
{
	struct stat sb;

	return stat(path, &sb) == 0 && !S_ISREG(sb.st_mode);
}

static int output_check(const struct ctl *ctl, const char *path)
{
	const char *obstacle = overwrite_obstacle(path);

	if (obstacle == NULL)
		return 0;
	return ctl_fail(ctl, CTL_FAILED, "exists", "choose another destination",
			"cannot write the archive to %s: %s", path, obstacle);
}

/* Whether an export to this path would replace something.  A pipe or a device is written in place. */
static bool is_occupied(const char *path, bool count_devices)
{
	struct stat sb;

	if (stat(path, &sb) == 0)
		return S_ISREG(sb.st_mode) || (S_ISBLK(sb.st_mode) && count_devices);
	return lstat(path, &sb) == 0;
}

/* A link such as /dev/stdout must not be replaced, nor may our summary follow the archive there. */
static bool links_to_stdout(const char *path)
{
	struct stat link, target, out;

	return lstat(path, &link) == 0 && S_ISLNK(link.st_mode) && stat(path, &target) == 0 &&
	       fstat(STDOUT_FILENO, &out) == 0 && target.st_dev == out.st_dev &&
	       target.st_ino == out.st_ino;
}

static const char *volatile unfinished;

static void remove_unfinished(int number)
{
	if (unfinished != NULL)
		unlink(unfinished);
	(void)signal(number, SIG_DFL);
	(void)raise(number);
}

static int output_open(const struct ctl *ctl, struct output *o, const char *path, bool force,
		       bool no_clobber)
{
	*o = (struct output){.path = path, .fd = -1, .no_clobber = !force};
	if (output_check(ctl, is_std(path) ? "/dev/stdout" : path) != 0)
		return CTL_FAILED;
	if (!force && !is_std(path) && is_occupied(path, no_clobber))
		return ctl_fail(ctl, CTL_FAILED, "exists",
				"Choose another destination, or pass --force to replace it.",
				"cannot write the archive to %s: it already exists", path);
	if (is_std(path)) {
		o->fd = STDOUT_FILENO;
		if (isatty(STDOUT_FILENO))
			return ctl_usage(ctl, "cannot write an archive to a terminal; redirect the "
					      "output or name a file");
		return ctl->json
			       ? ctl_usage(
					 ctl,
					 "cannot use --json while writing the archive to standard "
					 "output")
			       : 0;
	}
	if (is_special(path)) {
		o->fd = open(path, O_WRONLY | O_CLOEXEC);
		return o->fd < 0 ? output_fail(ctl, o, "cannot open") : 0;
	}
	if (asprintf(&o->part, "%s.part", path) < 0) {
		o->part = NULL;
		return ctl_fail(ctl, CTL_FAILED, "no_memory", "", "out of memory");
	}
	if (output_check(ctl, o->part) != 0)
		return CTL_FAILED;
	unfinished = o->part;
	for (const int *number = (const int[]){SIGINT, SIGTERM, SIGHUP, 0}; *number != 0; number++)
		if (signal(*number, remove_unfinished) == SIG_IGN) /* as under nohup */
			(void)signal(*number, SIG_IGN);
	o->fd = open(o->part, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
	return o->fd < 0 ? output_fail(ctl, o, "cannot create") : 0;
}

static int output_write(const struct ctl *ctl, struct output *o, const uint8_t *data, size_t bytes)
{
	while (bytes > 0) {
		ssize_t n = write(o->fd, data, bytes);

		if (n < 0 && errno == EINTR)
			continue;
		if (n <= 0)
			return output_fail(ctl, o, "cannot write");
		data += n;
		bytes -= (size_t)n;
		o->bytes += (size_t)n;
	}
	if (o->part != NULL) /* only a head start: the last fsync reports errors */
		(void)sync_file_range(o->fd, 0, 0, SYNC_FILE_RANGE_WRITE);
	return 0;
}

static int output_end(const struct ctl *ctl, struct output *o, int rc)
{
	if (is_std(o->path))
		return rc;
	if (rc == 0 && fsync(o->fd) < 0 && errno != EINVAL) /* EINVAL: what cannot be flushed */
		rc = output_fail(ctl, o, "cannot write");
	if (o->fd >= 0 && close(o->fd) < 0 && rc == 0)
		rc = output_fail(ctl, o, "cannot write");
	if (o->part == NULL)
		return rc;
	if (rc == 0 &&
	    (file_rename(o->part, o->path, o->no_clobber) < 0 || file_sync_folder_of(o->path) < 0))
		rc = output_fail(ctl, o, "cannot rename");
	if (rc != 0 && o->fd >= 0)
		unlink(o->part);
	unfinished = NULL;
	free(o->part);
	return rc;
}

static int export_part(const struct ctl *ctl, const Adm__Response *r, void *arg)
{
	const Adm__ArchivePart *part = r->archive_part;
	struct output *o = arg;
	int rc = output_write(ctl, o, part->data.data, part->data.len);

	if (rc == 0)
		progress_update(&o->progress, part->done, part->total);
	o->unreadable_bytes = part->unreadable_bytes;
	if (part->last)
		snprintf(o->digest, sizeof(o->digest), "%s", part->digest);
	client_forget();
	return rc;
}

static void export_show(const struct ctl *ctl, const struct output *o, const char *snapshot)
{
	struct json j;

	if (o->unreadable_bytes != 0)
		ctl_note("%s of %s is unreadable; after an import, reads of those blocks fail",
			 SIZE_SHORT(o->unreadable_bytes), snapshot);
	if (is_std(o->path))
		return;
	if (!ctl->json) {
		printf("%s: %s, digest %s\n", o->path, SIZE_SHORT(o->bytes), o->digest);
		return;
	}
	ctl_begin_done(&j);
	json_text(&j, "snapshot", snapshot);
	json_text(&j, "file", o->path);
	json_number(&j, "bytes", o->bytes);
	json_number(&j, "unreadable_bytes", o->unreadable_bytes);
	json_text(&j, "digest", o->digest);
	json_end(&j);
}

int cmd_snapshot_export(struct ctl *ctl, int argc, char **argv)
{
	const char *args[2], *since = "";
	bool no_clobber = false, force = false;
	const struct opt opts[] = {{"--since", &since, NULL},
				   {"--force", NULL, &force},
				   {"--no-clobber", NULL, &no_clobber},
				   {NULL, NULL, NULL}};
	char group[NAME_BYTES_MAX + 1], name[NAME_BYTES_MAX + 1];
	struct output o;
	int rc = ctl_parse(ctl, argc, argv, opts, 2, 2, args);

	if (rc != 0 || (rc = ctl_split_snapshot(ctl, args[0], group, name)) != 0)
		return rc;
	if (strncmp(since, group, strlen(group)) == 0 && since[strlen(group)] == '@')
		since += strlen(group) + 1; /* GROUP@SNAP is understood, too */
	if (since[0] != '\0' && (rc = ctl_name(ctl, "snapshot", since)) != 0)
		return rc;
	if (force && no_clobber)
		return ctl_usage(ctl, "specify either --force or --no-clobber");
	rc = output_open(ctl, &o, links_to_stdout(args[1]) ? "-" : args[1], force, no_clobber);
	o.progress = (struct progress){.label = "export", .enabled = ctl->progress};
	if (rc == 0)
		rc = client_stream(ctl,
				   REQUEST_OF(SNAPSHOT_EXPORT, snapshot_export, .group = group,
					      .name = name, .since = (char *)since,
					      .placeholders = true),
				   ADM__RESPONSE__BODY_ARCHIVE_PART, export_part, &o);
	progress_end(&o.progress);
	rc = output_end(ctl, &o, rc);
	if (rc == 0)
		export_show(ctl, &o, args[0]);
	return rc;
}

/* --- import --- */

#define CHAIN_FILES_MAX 1024u

/* As much as there is, up to PART_BYTES: less only at the end. */
static int input_read(const struct ctl *ctl, int fd, const char *path, uint8_t *data,
		      size_t *ret_bytes)
{
	size_t at = 0;

	while (at < PART_BYTES) {
		ssize_t n = read(fd, data + at, PART_BYTES - at);

		if (n < 0 && errno == EINTR)
			continue;
		if (n < 0)
			return ctl_fail(ctl, CTL_FAILED, "io", "", "cannot read %s: %s", path,
					strerror(errno));
		if (n == 0)
			break;
		at += (size_t)n;
	}
	*ret_bytes = at;
	return 0;
}

static void import_show(const struct ctl *ctl, const Adm__ImportReply *r)
{
	struct json j;

	if (!ctl->json) {
		printf("%s@%s%s\n", r->group, r->name, r->had_it ? " already exists" : "");
		return;
	}
	ctl_begin_done(&j);
	json_fields(&j, &r->base, "group name uuid lsn");
	json_bool(&j, "existed", r->had_it);
	json_end(&j);
}

static int import_part(const struct ctl *ctl, struct client *c, Adm__SnapshotImport *m,
		       struct progress *progress, bool *ret_complete)
{
	Adm__Response *r;
	int rc = client_send(c, REQUEST(SNAPSHOT_IMPORT, snapshot_import, m));

	if (rc == 0)
		rc = client_expect(c, ADM__RESPONSE__BODY_IMPORT, &r);
	c->patient = true;
	if (rc == 0 && r->import->complete) {
		*ret_complete = true;
		progress_end(progress);
		if (m->new_group[0] == '\0')
			import_show(ctl, r->import);
	}
	client_forget();
	return rc;
}

static int import_file(struct ctl *ctl, const char *path, char *new_group)
{
	Adm__SnapshotImport m = ADM__SNAPSHOT_IMPORT__INIT;
	bool complete = false;
	struct client c;
	int fd, rc;

	m.new_group = new_group;
	fd = is_std(path) ? STDIN_FILENO : open(path, O_RDONLY | O_CLOEXEC);
	if (fd < 0)
		return ctl_fail(ctl, errno == ENOENT ? CTL_NOT_FOUND : CTL_FAILED, "io", "",
				"cannot open %s: %s", path, strerror(errno));
	m.data.data = malloc(PART_BYTES);
	rc = m.data.data == NULL ? ctl_fail(ctl, CTL_FAILED, "no_memory", "", "out of memory")
				 : client_open(&c, ctl);
	if (rc == 0) {
		struct progress progress = {.label = "import", .enabled = ctl->progress};
		struct stat st;
		uint64_t total = fstat(fd, &st) == 0 ? (uint64_t)st.st_size : 0;

		for (uint64_t done = 0; rc == 0 && !complete; done += m.data.len) {
			progress_update(&progress, done, total);
			rc = input_read(ctl, fd, path, m.data.data, &m.data.len);
			m.last = m.data.len < PART_BYTES;
			ctl->error_subject = is_std(path) ? "standard input" : path;
			if (rc == 0)
				rc = import_part(ctl, &c, &m, &progress, &complete);
			ctl->error_subject = NULL;
		}
		client_close(&c);
	}
	free(m.data.data);
	if (!is_std(path))
		close(fd);
	return rc;
}

int cmd_snapshot_import(struct ctl *ctl, int argc, char **argv)
{
	const char *as = NULL, *paths[CHAIN_FILES_MAX + 1] = {NULL};
	const struct opt opts[] = {{"--as", &as, NULL}, {NULL, NULL, NULL}};
	char new_group[NAME_BYTES_MAX + 1], remains[1024];
	int rc = ctl_parse(ctl, argc, argv, opts, 1, CHAIN_FILES_MAX, paths);

	if (rc != 0 || (as != NULL && (rc = ctl_name(ctl, "group", as)) != 0))
		return rc;
	if (as == NULL && paths[1] != NULL)
		return ctl_usage(ctl, "several archives can be given only with --as");
	snprintf(new_group, sizeof(new_group), "%s", as != NULL ? as : "");
	for (const char **path = paths; *path != NULL && rc == 0; path++) {
		rc = import_file(ctl, *path, new_group);
		snprintf(remains, sizeof(remains),
			 "Group %s remains with the archives up to %.400s and is not writable. "
			 "Correct the problem and repeat the command, keep this state with "
			 "'twinshore group adopt %s --force', or remove it with "
			 "'twinshore group delete-copy %s --force --on SITE'.",
			 new_group, *path, new_group, new_group);
		ctl->error_hint = remains;
	}
	ctl->error_hint = NULL;
	return rc == 0 && as != NULL ? ctl_adopt(ctl, as, true, true) : rc;
}
