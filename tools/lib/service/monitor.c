/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Gathering the symptoms for the verdict.
 *
 * The runner must keep renewing its addresses, so whatever may block on a volume or on systemd runs in a child, whose
 * result a later call collects.  Nothing here writes to a healthy volume, so an idle service causes no replication.
 */
#include "tools/lib/service/monitor.h"

#include <errno.h>
#include <fcntl.h>
#include <libmount.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/xattr.h>
#include <sysexits.h>
#include <unistd.h>

#include "engine/os/posix/file.h"
#include "tools/lib/service/health_port.h"
#include "tools/lib/service/resources.h"

#define SAMPLE_NS SEC_NS
#define PROBE_NS (2 * SEC_NS)
#define STANDBY_PROBE_NS (5 * SEC_NS)
#define STALL_NS (1500 * MS_NS) /* three reports */
#define SILENT_MS 4000U
#define ABSENT_ATTRIBUTE "trusted.twinshore-probe"

/* --- filesystems --- */

struct mount_state {
	bool is_mounted, has_submount;
	bool is_read_only;   /* by request */
	bool refuses_writes; /* by request, or after an error */
};

static bool has_option(const char *options, const char *name)
{
	return options != NULL && mnt_optstr_get_option(options, name, NULL, NULL) == 0;
}

/* An error makes the superblock read-only, but not the mount.  False if the table cannot be read. */
static bool read_mount(const char *path, struct mount_state *ret)
{
	struct libmnt_table *table = mnt_new_table_from_file("/proc/self/mountinfo");
	struct libmnt_iter *iter = mnt_new_iter(MNT_ITER_FORWARD);
	struct libmnt_fs *fs;
	int rc;

	*ret = (struct mount_state){0};
	while ((rc = mnt_table_next_fs(table, iter, &fs)) == 0) {
		const char *target = mnt_fs_get_target(fs), *options = mnt_fs_get_fs_options(fs);

		if (!starts_with(target, path))
			continue;
		ret->has_submount |= target[strlen(path)] == '/';
		if (target[strlen(path)] != '\0')
			continue;
		ret->is_mounted = true;
		ret->is_read_only = has_option(mnt_fs_get_vfs_options(fs), "ro");
		ret->refuses_writes =
			has_option(options, "ro") || has_option(options, "emergency_ro");
	}
	mnt_free_iter(iter);
	mnt_unref_table(table);
	return rc > 0;
}

/*
 * XFS, and ext4 in many kernels, still look writable after they have given up.  Most then fail any access to an
 * attribute.  In Linux 6.1, ext4 fails only a change.  That begins a transaction, so it is tried only after an error.
 */
static bool has_shut_down(const char *path)
{
	char source[PATH_BYTES], counter[PATH_BYTES], errors[16] = "";

	if (getxattr(path, ABSENT_ATTRIBUTE, NULL, 0) < 0 && errno == EIO)
		return true;
	FORMAT(counter, "/sys/fs/ext4/%s/errors_count", basename(mount_source(path, source)));
	return file_read(counter, errors, sizeof(errors)) > 0 && errors[0] != '0' &&
	       removexattr(path, ABSENT_ATTRIBUTE) < 0 && errno == EROFS;
}

static void probe_filesystems(struct service_monitor *m)
{
	const struct service_list *mounts = &m->definition->mounts;

	if (service_task_is_running(&m->filesystem_probe))
		return;
	m->failed_mount = m->filesystem_probe.status;
	if (monotonic_ns() - m->filesystem_probe.began_ns < PROBE_NS ||
	    !service_task_fork(&m->filesystem_probe))
		return;
	for (uint32_t i = 0; i < mounts->count; i++)
		if (m->was_writable[i] && has_shut_down(mounts->items[i]))
			_exit((int)i + 1);
	_exit(0);
}

static void sample_mounts(struct service_monitor *m)
{
	struct service_symptoms *s = &m->symptoms;
	bool any_mounted = false;

	for (uint32_t i = 0; i < m->definition->mounts.count; i++) {
		const char *path = m->definition->mounts.items[i];
		struct mount_state state;

		if (path[0] == '\0' || !read_mount(path, &state))
			continue;
		if (m->phase == SERVICE_IDLE && (state.is_mounted || state.has_submount))
			FORMAT(s->machine_fault, "something else is mounted at or below %s", path);
		if (!state.is_mounted)
			FORMAT(s->filesystem_fault, "%s was unmounted", path);
		else if (state.refuses_writes && (m->was_writable[i] || !state.is_read_only))
			FORMAT(s->filesystem_fault, "%s has become read-only", path);
		else if (m->failed_mount == (int)i + 1)
			FORMAT(s->filesystem_fault, "the filesystem at %s has shut down", path);
		m->was_writable[i] |= state.is_mounted && !state.refuses_writes;
		any_mounted |= state.is_mounted;
	}
	if (any_mounted && s->is_started)
		probe_filesystems(m);
}

/* --- the machine --- */

static void sample_links(struct service_monitor *m)
{
	const struct service_definition *d = m->definition;
	struct service_address address;
	struct ts_error error;
	uint16_t port;

	for (uint32_t i = 0; i < d->addresses.count; i++)
		if (service_address_parse(d->addresses.items[i], &address, &error) == 0 &&
		    service_address_check_link(&address, false, &error) < 0)
			COPY(m->symptoms.machine_fault, error.message);
	if (health_port_parse(d->health_listen, &address, &port, &error) == 0 &&
	    service_address_check_link(&address, true, &error) < 0)
		COPY(m->symptoms.machine_fault, error.message);
}

static bool installs_packages(void)
{
	static const char *const locks[] = {"/var/lib/dpkg/lock-frontend",
					    "/var/lib/rpm/.rpm.lock"};
	bool is_locked = false;

	for (size_t i = 0; i < ARRAY_COUNT(locks); i++) {
		struct flock lock = {.l_type = F_RDLCK};
		int fd = open(locks[i], O_RDONLY | O_CLOEXEC);

		if (fd < 0)
			continue;
		is_locked |= fcntl(fd, F_GETLK, &lock) == 0 && lock.l_type != F_UNLCK;
		close(fd);
	}
	return is_locked;
}

/* A primary also answers while writes wait, as for space or for its peer. */
static bool is_stalled(struct service_monitor *m, const struct service_facts *f)
{
	if (!f->view.io_pending || f->view.written_bytes != m->written_bytes)
		m->progress_ns = f->view.asked_ns;
	m->written_bytes = f->view.written_bytes;
	return f->now_ns - m->progress_ns >= STALL_NS || f->view.silent_ms >= SILENT_MS;
}

/* --- the check --- */

static void end_check(struct service_monitor *m, uint64_t began_ns)
{
	const struct service_task *t = &m->check;
	struct check_symptoms *c = &m->symptoms.check;

	c->outcome = t->status == 0		? CHECK_PASSED
		     : t->status == EX_TEMPFAIL ? CHECK_RECOVERING
						: CHECK_FAILED;
	c->began_ns = began_ns;
	c->ended_ns = monotonic_ns();
	if (t->output[0] != '\0')
		FORMAT(c->reason, "the check fails: %s", t->output);
	else
		FORMAT(c->reason, "the check fails with status %d", t->status);
}

/* A check that waits for a volume survives SIGKILL.  It keeps failing in place of new ones, which would pile up. */
static void poll_check(struct service_monitor *m)
{
	uint64_t began_ns = m->check.began_ns, now_ns = monotonic_ns();
	pid_t group = m->check.pid;

	if (group != 0) {
		if (service_task_is_running(&m->check) &&
		    now_ns - began_ns < m->definition->check_timeout_ms * MS_NS)
			return;
		m->killed_check = m->check.pid;
		(void)kill(-group, SIGKILL);
		service_task_abandon(&m->check);
		end_check(m, began_ns);
	} else if (now_ns - m->symptoms.check.ended_ns < PROBE_NS) {
		return;
	} else if (m->killed_check != 0 && kill(-m->killed_check, 0) == 0) {
		end_check(m, now_ns);
	} else {
		m->killed_check = 0;
		service_task_start(&m->check, (const char *[]){"env", "HOME=/root", "/bin/sh", "-c",
							       m->definition->check, NULL});
		if (m->check.pid == 0)
			end_check(m, now_ns);
	}
}

/* A stop needs the members of the targets, so those are kept for it. */
static void enter_phase(struct service_monitor *m, enum service_phase phase)
{
	m->phase = phase;
	m->sampled_ns = 0;
	m->killed_check = m->failed_mount = m->filesystem_probe.status = 0;
	memset(m->was_writable, 0, sizeof(m->was_writable));
	service_task_abandon(&m->check);
	service_task_abandon(&m->filesystem_probe);
	if (phase != SERVICE_STOPPING)
		unit_watch_reset(&m->units, &m->definition->units);
	m->symptoms = (struct service_symptoms){.start_timeout_ns =
							m->definition->start_timeout_ms * MS_NS,
						.has_check = m->definition->check[0] != '\0',
						.is_started = phase == SERVICE_RUNNING};
}

void service_monitor_poll(struct service_monitor *m, const struct service_facts *f, bool is_served)
{
	struct service_symptoms *s = &m->symptoms;

	if (m->phase != f->phase || m->sampled_ns == 0)
		enter_phase(m, f->phase);
	s->now_ns = f->now_ns;
	s->in_maintenance = f->view.maintenance;
	s->storage_paused = is_stalled(m, f) || !is_served;
	unit_watch_poll(&m->units, s->is_started ? PROBE_NS : STANDBY_PROBE_NS);
	s->units = m->units.symptoms;
	s->storage_paused |= s->units.state == UNIT_PAUSED;
	if (s->is_started && s->has_check && !s->in_maintenance && s->units.state != UNIT_BUSY)
		poll_check(m);
	else
		service_task_abandon(&m->check);
	if (f->now_ns - m->sampled_ns < SAMPLE_NS)
		return;
	m->sampled_ns = f->now_ns;
	s->filesystem_fault[0] = '\0';
	COPY(s->machine_fault, f->phase == SERVICE_IDLE ? m->units.load_fault : "");
	s->installs_packages = s->is_started && installs_packages();
	sample_mounts(m);
	sample_links(m);
}
