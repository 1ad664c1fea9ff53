/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Freeing the device of a service from whatever its units have left on it.
 *
 * Each round looks at the machine afresh, and takes the first of these steps that has anything to do:
 *
 * 1. End the processes that use the device, a layer on top of it, or one of the mounts.
 * 2. Flush, and remove the mounts in our namespace: those of the layers, and all that are nested in them.
 * 3. End the processes of each other namespace that still has a mount.  The unmounts have propagated to the
 *    sandboxes of other units by now, so what remains belongs to a container.  We do not unmount there, because
 *    the container would go on writing to the directory underneath.
 * 4. Remove the device-mapper and loop devices.
 *
 * Some users are beyond our reach, such as the kernel's NFS server.  The detach that follows finds that out.
 */
#include "tools/lib/service/evict.h"

#include <fcntl.h>
#include <libmount.h>
#include <linux/dm-ioctl.h>
#include <linux/loop.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/mount.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "engine/os/posix/file.h"
#include "tools/lib/attach/flush.h"
#include "tools/lib/attach/stack.h"
#include "tools/lib/common/util.h"
#include "tools/lib/service/task.h"

#define ROUND_NS (100 * MS_NS)
#define GRACE_NS (10 * SEC_NS) /* from SIGTERM to SIGKILL, as for a container */
#define EVICT_NS (120 * SEC_NS)
#define FUTILE_ROUNDS_MAX 10U /* the kernel releases a closed file a moment later */

struct mount_table {
	struct mount_entry {
		uint64_t id, parent_id;
		bool is_affected; /* it is of a layer, or nested in a mount that is affected */
		char path[PATH_BYTES];
	} * items;
	size_t count, affected;
};

struct eviction {
	const struct attachment *attachment;
	const char *mount_point;
	bool is_disconnected;
	struct device_stack stack;
	struct mount_table mounts;
	struct signalled {
		pid_t pid;
		uint64_t first_ns;
	} * signalled;
	size_t signalled_count;
};

enum round_result { ROUND_DONE, ROUND_PROGRESS, ROUND_FUTILE };

/* --- mounts --- */

/* An overlay keeps its directories' filesystem busy, also after their paths have ceased to lead there. */
static bool has_layer_on(const char *options, const struct eviction *e)
{
	size_t length = strlen(e->mount_point);
	char *copy = strdup(options != NULL ? options : ""), *rest = copy;
	struct statx file;
	bool found = false;

	for (const char *path; !found && (path = strsep(&rest, ",=:")) != NULL;)
		found = path[0] == '/' && ((length != 0 && starts_with(path, e->mount_point) &&
					    (path[length] == '/' || path[length] == '\0')) ||
					   (stat_cached(AT_FDCWD, path, &file) &&
					    device_stack_has_file(&file, &e->stack)));
	free(copy);
	return found;
}

/* Btrfs and FUSE have device numbers of their own, so only the source tells where they are. */
static bool is_on_stack(struct libmnt_fs *fs, const struct eviction *e)
{
	const char *source = mnt_fs_get_srcpath(fs);
	struct statx file;

	if (mnt_fs_match_fstype(fs, "overlay"))
		return has_layer_on(mnt_fs_get_fs_options(fs), e);
	if (major(mnt_fs_get_devno(fs)) != 0)
		return device_stack_has(&e->stack, mnt_fs_get_devno(fs));
	return source != NULL && starts_with(source, "/dev/") &&
	       stat_cached(AT_FDCWD, source, &file) && device_stack_has_file(&file, &e->stack);
}

static bool is_affected(const struct mount_table *table, uint64_t id)
{
	for (size_t i = 0; i < table->count; i++)
		if (table->items[i].id == id)
			return table->items[i].is_affected;
	return false;
}

/* The caller frees the items. */
static struct mount_table read_mounts(pid_t pid, const struct eviction *e)
{
	struct mount_table table = {0};
	struct libmnt_iter *iter = mnt_new_iter(MNT_ITER_FORWARD);
	struct libmnt_table *mounts;
	struct libmnt_fs *fs;
	char path[64];

	FORMAT(path, "/proc/%d/mountinfo", pid);
	mounts = mnt_new_table_from_file(path);
	while (mnt_table_next_fs(mounts, iter, &fs) == 0) {
		struct mount_entry *m = APPEND(table.items, table.count);

		m->id = (uint64_t)mnt_fs_get_id(fs);
		m->parent_id = (uint64_t)mnt_fs_get_parent_id(fs);
		COPY(m->path, mnt_fs_get_target(fs));
		m->is_affected = is_on_stack(fs, e);
		table.affected += m->is_affected;
	}
	mnt_free_iter(iter);
	mnt_unref_table(mounts);
	return table;
}

static void add_nested_mounts(struct mount_table *table)
{
	for (size_t before = 0; before != table->affected;) {
		before = table->affected;
		for (size_t i = 0; i < table->count; i++) {
			struct mount_entry *m = &table->items[i];

			if (!m->is_affected && is_affected(table, m->parent_id)) {
				m->is_affected = true;
				table->affected++;
			}
		}
	}
}

/* The path of a mount that is hidden leads to another one.  A filesystem that has failed cannot tell. */
static bool is_hidden(const struct mount_entry *m)
{
	struct statx file;

	return stat_cached(AT_FDCWD, m->path, &file) && (file.stx_mask & STATX_MNT_ID) != 0 &&
	       file.stx_mnt_id != m->id;
}

static enum round_result remove_mounts(const struct eviction *e)
{
	int flags = UMOUNT_NOFOLLOW | (e->is_disconnected ? MNT_DETACH : 0);
	enum round_result result = ROUND_FUTILE;

	if (!e->is_disconnected)
		(void)device_flush(ATTACHMENT_FOLDER, e->attachment, false);
	for (size_t i = e->mounts.count; i-- > 0;) {
		const struct mount_entry *m = &e->mounts.items[i];

		if (!m->is_affected || is_hidden(m) || umount2(m->path, flags) < 0)
			continue;
		dprintf(STDERR_FILENO, "%s: unmounted %s\n", e->attachment->volume, m->path);
		result = ROUND_PROGRESS;
	}
	return result;
}

/* --- processes --- */

static bool is_affected_file(const struct statx *file, const void *arg)
{
	const struct eviction *e = arg;

	return device_stack_has_file(file, &e->stack) ||
	       ((file->stx_mask & STATX_MNT_ID) != 0 && is_affected(&e->mounts, file->stx_mnt_id));
}

/* The links in "." are the working directory, the root and the program. */
static bool has_file(const struct eviction *e, pid_t pid)
{
	return stack_process_has(pid, ".", is_affected_file, e) ||
	       stack_process_has(pid, "fd", is_affected_file, e) ||
	       stack_process_has(pid, "map_files", is_affected_file, e);
}

static uint64_t mount_namespace(pid_t pid)
{
	struct statx file;
	char path[64];

	FORMAT(path, "/proc/%d/ns/mnt", pid);
	return stat_cached(AT_FDCWD, path, &file) ? file.stx_ino : 0;
}

/* A mount that appears in our namespace meanwhile propagates to the sandboxes, and must not condemn them. */
static bool has_private_mount(const struct eviction *e, pid_t pid)
{
	struct mount_table theirs = {0}, ours = {0};

	if (mount_namespace(pid) != mount_namespace(getpid()))
		theirs = read_mounts(pid, e);
	if (theirs.affected != 0)
		ours = read_mounts(getpid(), e);
	free(theirs.items);
	free(ours.items);
	return theirs.affected != 0 && ours.affected == 0;
}

static void run_briefly(struct service_task *t, const char *const *argv)
{
	service_task_start(t, argv);
	while (service_task_is_running(t) && monotonic_ns() - t->began_ns < GRACE_NS)
		sleep_ns(ROUND_NS / 10);
	if (service_task_is_running(t))
		service_task_abandon(t);
}

/* systemd would start the main process of a unit again, which would then write to the directory under the mount. */
static void stop_unit_of(const struct eviction *e, pid_t pid)
{
	char path[64], groups[4096] = "", *unit;
	struct service_task task = {0};

	FORMAT(path, "/proc/%d/cgroup", pid);
	if (file_read(path, groups, sizeof(groups) - 1) < 0 ||
	    (unit = strstr(groups, ".service\n")) == NULL)
		return;
	unit[strlen(".service")] = '\0';
	unit = strrchr(groups, '/');
	if (unit++ == NULL)
		return;
	run_briefly(&task, (const char *[]){"systemctl", "show", "--value", "--property=MainPID",
					    "--", unit, NULL});
	if (strtol(task.output, NULL, 10) != pid)
		return;
	dprintf(STDERR_FILENO,
		"%s: stopping %s, which uses the volume but is not named with --start\n",
		e->attachment->volume, unit);
	run_briefly(&task, (const char *[]){"systemctl", "stop", "--no-block", "--", unit, NULL});
}

static void end_process(struct eviction *e, const struct stack_process *p)
{
	for (size_t i = 0; i < e->signalled_count; i++) {
		if (e->signalled[i].pid != p->pid)
			continue;
		if (monotonic_ns() - e->signalled[i].first_ns >= GRACE_NS)
			(void)kill(p->pid, SIGKILL);
		return;
	}
	*APPEND(e->signalled, e->signalled_count) = (struct signalled){p->pid, monotonic_ns()};
	dprintf(STDERR_FILENO, "%s: ending process %d (%s), which uses the volume\n",
		e->attachment->volume, p->pid, p->name);
	if (has_file(e, p->pid))
		stop_unit_of(e, p->pid);
	(void)kill(p->pid, e->is_disconnected ? SIGKILL : SIGTERM);
	(void)kill(p->pid, SIGCONT);
}

/* Whether there were any.  A site on this machine is spared, because the flush may need it. */
static bool end_processes(struct eviction *e, bool (*is_user)(const struct eviction *, pid_t))
{
	struct stack_process p;
	bool found = false;

	for (DIR *at = NULL; stack_process_next(&at, &p);) {
		if (p.pid == 1 || p.pid == getppid() || strcmp(p.name, "twinshored") == 0 ||
		    !is_user(e, p.pid))
			continue;
		end_process(e, &p);
		found = true;
	}
	return found;
}

/* --- layers --- */

/* The kernel refuses to remove a mapping that is open, and defers the removal of such a loop device. */
static bool remove_layer(const struct stack_layer *layer)
{
	struct dm_ioctl request = {
		.version = {DM_VERSION_MAJOR}, .data_size = sizeof(request), .dev = layer->number};
	bool is_loop = starts_with(layer->name, "loop"), removed;
	int fd = is_loop ? stack_layer_open(layer, 0)
			 : open("/dev/mapper/control", O_RDWR | O_CLOEXEC);

	if (fd < 0)
		return false;
	removed = is_loop ? !stack_layer_is_claimed(layer) && ioctl(fd, LOOP_CLR_FD, 0) == 0
			  : ioctl(fd, DM_DEV_REMOVE, &request) == 0;
	close(fd);
	return removed;
}

static enum round_result remove_layers(const struct eviction *e)
{
	enum round_result result = ROUND_FUTILE;

	for (uint32_t i = e->stack.count; i-- > 1;) {
		const struct stack_layer *layer = &e->stack.layers[i];

		if ((starts_with(layer->name, "dm-") || starts_with(layer->name, "loop")) &&
		    remove_layer(layer)) {
			dprintf(STDERR_FILENO, "%s: removed /dev/%s\n", e->attachment->volume,
				layer->name);
			result = ROUND_PROGRESS;
		}
	}
	return result;
}

static enum round_result run_round(struct eviction *e)
{
	struct statx root;

	device_stack_read(e->attachment->device, &e->stack);
	free(e->mounts.items);
	e->mounts = read_mounts(getpid(), e);
	add_nested_mounts(&e->mounts);
	/* If the root filesystem extends onto the volume, every process is a user. */
	if (e->stack.count == 0 || e->mounts.count == 0 || !stat_cached(AT_FDCWD, "/", &root) ||
	    is_affected_file(&root, e))
		return ROUND_DONE;
	if (end_processes(e, has_file))
		return ROUND_PROGRESS;
	if (e->mounts.affected != 0 ? remove_mounts(e) == ROUND_PROGRESS
				    : end_processes(e, has_private_mount))
		return ROUND_PROGRESS;
	if (remove_layers(e) == ROUND_PROGRESS)
		return ROUND_PROGRESS;
	return stack_layer_is_claimed(&e->stack.layers[0]) ? ROUND_FUTILE : ROUND_DONE;
}

/* While we have the device open, it cannot pass to another attachment. */
void service_evict(const struct attachment *a, const char *mount_point, bool is_disconnected)
{
	struct eviction e = {
		.attachment = a, .mount_point = mount_point, .is_disconnected = is_disconnected};
	uint64_t end_ns = monotonic_ns() + EVICT_NS;
	int fd = open(a->device, O_RDONLY | O_CLOEXEC);
	uint32_t futile = 0;

	if (fd < 0)
		return;
	while (attachment_owns_device(a) && futile < FUTILE_ROUNDS_MAX && monotonic_ns() < end_ns) {
		enum round_result result = run_round(&e);

		if (result == ROUND_DONE)
			break;
		futile = result == ROUND_FUTILE ? futile + 1 : 0;
		sleep_ns(ROUND_NS);
	}
	free(e.mounts.items);
	free(e.signalled);
	close(fd);
}
