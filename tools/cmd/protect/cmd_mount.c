/* SPDX-License-Identifier: Apache-2.0 */
/*
 * `twinshore mount`: the files of a snapshot or a backup.
 *
 * A child process opens the volume and serves it as a FUSE file with an overlay (mount_overlay.c).
 * The command opens that file, detaches it from the directory tree at once, and mounts the
 * filesystems in it (mount_filesystem.c).  Only their loop devices then refer to the file, so a
 * plain umount ends the child and frees everything; there is no state to clean up.
 */
#include <errno.h>
#include <fcntl.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "tools/cmd/protect/mount.h"
#include "tools/cmd/protect/repository.h"

struct mounting {
	struct target_options repository;
	bool from_backup;
	const char *site, *certs;
	char volume[NAME_BYTES], directory[PATH_BYTES], file[PATH_BYTES];
	/* In the child: */
	struct backup_reader *reader;
	const struct backup_volume *backup_volume;
	struct disk_source source;
};

/* What the child reports when the file is ready.  If it fails, it prints the error itself. */
struct opened {
	char name[4 * NAME_BYTES];
	uint64_t bytes;
	uint32_t block_bytes;
};

static int read_backup(void *arg, uint64_t offset, size_t bytes, void *ret, struct ts_error *error)
{
	const struct mounting *m = arg;

	return backup_reader_read(m->reader, m->backup_volume, offset, bytes, ret, error);
}

static int open_backup(struct invocation *v, struct mounting *m, struct opened *ret)
{
	m->reader = repository_open_reader(v, &m->repository, true);
	if (m->reader == NULL)
		return -1;
	m->backup_volume = backup_reader_volume(m->reader, m->volume, &v->error);
	if (m->backup_volume == NULL)
		return -1;
	FORMAT(ret->name, "%s/%s@%s", v->group, m->backup_volume->name,
	       backup_reader_contents(m->reader)->point.name);
	ret->bytes = m->backup_volume->bytes;
	m->source = (struct disk_source){read_backup, m, ret->bytes};
	ret->block_bytes = m->backup_volume->block_bytes;
	return 0;
}

static int open_snapshot(struct invocation *v, struct mounting *m, struct opened *ret)
{
	FORMAT(ret->name, "%s/%s@%s", v->group, m->volume, v->snapshot);
	if (snapshot_source_open(v, ret->name, m->certs, &m->source, &ret->block_bytes) < 0) {
		if (v->error.hint[0] == '\0' && !ts_error_is(&v->error, "usage"))
			FORMAT(v->error.hint,
			       "Run 'twinshore snapshot list %s', or pass --backup for a backup.",
			       v->group);
		return -1;
	}
	ret->bytes = m->source.bytes;
	return 0;
}

static int mount_failed(struct invocation *v)
{
	if (v->exit_code == 0 && !ts_error_is(&v->error, "usage"))
		error_set(&v->error, v->error.code, v->error.hint, "cannot mount %s: %s",
			  v->args[0], v->error.message);
	return -1;
}

static void leave_terminal(void)
{
	int null = open("/dev/null", O_RDWR);

	setsid();
	(void)!chdir("/");
	for (int fd = STDIN_FILENO; fd <= STDERR_FILENO && null >= 0; fd++)
		dup2(null, fd);
	if (null > STDERR_FILENO)
		close(null);
}

static int run_child(struct invocation *v, struct mounting *m, int report)
{
	struct overlay *overlay = NULL;
	struct opened opened = {0};

	if ((m->from_backup ? open_backup(v, m, &opened) : open_snapshot(v, m, &opened)) == 0)
		overlay = overlay_open(&m->source, m->file, &v->error);
	if (overlay != NULL) {
		if (m->from_backup && v->context.client != NULL)
			ts_disconnect(v->context.client);
		leave_terminal();
		if (write(report, &opened, sizeof(opened)) != sizeof(opened))
			umount2(m->file, MNT_DETACH); /* the command was interrupted */
		close(report);
		overlay_run(overlay);
	}
	backup_reader_close(m->reader);
	snapshot_source_close();
	return overlay != NULL ? 0 : mount_failed(v);
}

static void print_mounted(struct invocation *v, const struct mounting *m, const char *name,
			  json_t *mounted)
{
	for (size_t i = 0; !v->ctl.json && i < json_array_size(mounted); i++)
		printf("%s: %s is mounted read-only at %s\n", name,
		       member_text(json_array_get(mounted, i), "type"),
		       member_text(json_array_get(mounted, i), "path"));
	if (!command_print_json(v, json_pack("{ss ss so}", "result", "done", "volume", name,
					     "filesystems", mounted)))
		printf("Run 'umount -R %s' when you are done.\n", m->directory);
}

static int run_parent(struct invocation *v, const struct mounting *m, struct mount_request *request,
		      pid_t child, int report)
{
	json_t *mounted = NULL;
	struct opened opened;
	bool ready = read(report, &opened, sizeof(opened)) == sizeof(opened);
	int status = 0;

	close(report);
	request->disk = ready ? open(m->file, O_RDWR | O_CLOEXEC) : -1;
	if (request->disk < 0)
		error_set_errno(&v->error, "open", m->file);
	umount2(m->file, MNT_DETACH);
	unlink(m->file);
	if (request->disk >= 0) {
		request->bytes = opened.bytes;
		request->block_bytes = opened.block_bytes;
		mounted = mount_filesystems(request, &v->error);
		close(request->disk);
	}
	if (mounted != NULL) {
		print_mounted(v, m, opened.name, mounted);
		return 0;
	}
	if (ready)
		return mount_failed(v); /* the child ends with the last reference to its file */
	if (waitpid(child, &status, 0) == child && WIFEXITED(status) && WEXITSTATUS(status) != 0) {
		v->exit_code = WEXITSTATUS(status);
		return -1;
	}
	return FAIL(&v->error, "failed", "cannot mount %s: the helper was killed", v->args[0]);
}

static int check_arguments(struct invocation *v, const struct mounting *m)
{
	char hint[sizeof(v->error.hint)];
	struct statx st;

	if (m->from_backup && (m->site != NULL || m->certs != NULL))
		return FAIL(&v->error, "usage", "--site and --tls-certs are for snapshots only");
	if (!m->from_backup && (m->volume[0] == '\0' || v->snapshot[0] == '\0'))
		return FAIL(&v->error, "usage",
			    "name a snapshot as GROUP/VOLUME@SNAPSHOT, or pass --backup");
	if (statx(AT_FDCWD, m->directory, 0, STATX_TYPE, &st) < 0)
		return FAIL_ERRNO(&v->error, "access", m->directory);
	if (!S_ISDIR(st.stx_mode))
		return FAIL(&v->error, "invalid", "%s is not a directory", m->directory);
	if ((st.stx_attributes & STATX_ATTR_MOUNT_ROOT) != 0) {
		FORMAT(hint, "Run 'umount -R %s' first, or name another directory.", m->directory);
		return FAIL_HINT(&v->error, "in_use", hint, "%s is already a mount point",
				 m->directory);
	}
	if (geteuid() != 0)
		return FAIL_HINT(&v->error, "permission", "Run the command with sudo.",
				 "only root can mount a filesystem");
	return 0;
}

int run_mount(struct invocation *v)
{
	struct mounting m = {.file = "/run/twinshore-mount-XXXXXX"};
	struct mount_request request = {.directory = m.directory};
	const struct target_options *o = &m.repository;
	const char *partition = NULL;
	const struct opt opts[] = {TARGET_OPTIONS(m.repository),
				   LOCATION_OPTIONS(m.repository),
				   {"--backup", NULL, &m.from_backup},
				   {"--partition", &partition},
				   {"--site", &m.site},
				   {"--tls-certs", &m.certs},
				   {NULL}};
	int ends[2], fd;
	pid_t child;

	if (!command_parse(v, opts, 2, 2) || !command_volume_subject(v, m.volume) ||
	    !command_count(v, "--partition", partition, UINT16_MAX, &request.partition) ||
	    !command_path(v, v->args[1], m.directory))
		return -1;
	m.from_backup |= o->name != NULL || o->location != NULL || o->key_file != NULL;
	if (check_arguments(v, &m) < 0)
		return mount_failed(v);
	fd = mkostemp(m.file, O_CLOEXEC);
	if (fd < 0)
		return FAIL_ERRNO(&v->error, "create", m.file);
	close(fd);
	child = pipe2(ends, O_CLOEXEC) == 0 ? fork() : -1;
	if (child < 0) {
		error_set_errno(&v->error, "start", "a helper");
		unlink(m.file);
		return -1;
	}
	close(ends[child == 0 ? 0 : 1]);
	return child == 0 ? run_child(v, &m, ends[1]) : run_parent(v, &m, &request, child, ends[0]);
}
