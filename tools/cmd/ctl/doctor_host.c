/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The local checks of `twinshore doctor`: clock, certificate, storage and access.
 *
 * They look for setups that start without complaint but weaken a guarantee, such as a store in RAM
 * or a world-readable key.  The store is opened read-only and never locked, so the daemon can keep
 * running.
 */
#include <errno.h>
#include <fcntl.h>
#include <linux/magic.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/timex.h>
#include <sys/vfs.h>
#include <time.h>
#include <unistd.h>

#include "engine/config/certs.h"
#include "engine/config/config_access.h"
#include "engine/config/config_stores.h"
#include "engine/os/posix/address.h"
#include "engine/os/posix/device.h"
#include "engine/os/posix/file.h"
#include "proto/store.h"
#include "tools/cmd/ctl/doctor.h"

#define EXPIRY_WARNING_DAYS 30
#define ZFS_MAGIC 0x2fc12fc1

static void check_clock(struct doctor *d)
{
	struct timex clock = {0};
	int state = adjtimex(&clock); /* with no mode set, this only reads */

	if (state < 0)
		doctor_report(d, DOCTOR_WARNING, "clock", "cannot read the clock's status: %s",
			      strerror(errno));
	else if (state == TIME_ERROR)
		doctor_report(d, DOCTOR_WARNING, "clock",
			      "the clock is not synchronized; enable NTP, because certificates and "
			      "point-in-time recovery depend on it");
	else
		doctor_report(d, DOCTOR_OK, "clock", "synchronized to within %ld ms",
			      (long)clock.maxerror / 1000 + 1);
}

void doctor_report_expiry(struct doctor *d, const char *name, uint64_t end_ns)
{
	long days = ((long)(end_ns / SEC_NS) - (long)time(NULL)) / 86400;
	bool soon = days < EXPIRY_WARNING_DAYS;

	doctor_report(d, soon ? DOCTOR_WARNING : DOCTOR_OK, "certificate",
		      "the certificate of %s is valid for %ld more days%s", name, days,
		      soon ? "; renew it with 'twinshore pki renew'" : "");
}

static void check_certificate(struct doctor *d)
{
	struct identity_fault fault;
	struct identity *identity;

	if (certs_load(&d->config, IDENTITY_NBD, &identity, &fault) < 0) {
		doctor_report(d, DOCTOR_ERROR, "certificate", "%s", fault.text);
		return;
	}
	doctor_report_expiry(d, d->config.name, identity_expires(identity).v);
	identity_close(&identity);
}

static bool is_in_memory(const struct statfs *fs)
{
	return fs->f_type == TMPFS_MAGIC || fs->f_type == RAMFS_MAGIC;
}

/* Returns NULL if the file is suitable for a store. */
static const char *store_file_problem(const char *path, int fd)
{
	const char *hazard = file_store_hazard(path);
	struct statfs fs;

	if (hazard != NULL)
		return hazard;
	if (fstatfs(fd, &fs) != 0)
		return "is on a filesystem that cannot be identified";
	if (fs.f_type == NFS_SUPER_MAGIC || fs.f_type == FUSE_SUPER_MAGIC ||
	    fs.f_type == OVERLAYFS_SUPER_MAGIC)
		return "is on an NFS, FUSE or overlay filesystem; prefer ext4, XFS or a block device";
	if (fs.f_type == ZFS_MAGIC)
		return "is on ZFS, where overwrites can run out of space; use a zvol";
	if (fcntl(fd, F_SETFL, O_DIRECT) != 0)
		return "is on a filesystem without direct I/O, which is slower";
	return NULL;
}

/* A daemon that holds the device reports on it itself, and a read could hang. */
static bool lacks_store(const char *path, int fd)
{
	struct flock holder = {.l_type = F_RDLCK, .l_whence = SEEK_SET};

	return fcntl(fd, F_OFD_GETLK, &holder) == 0 && holder.l_type == F_UNLCK &&
	       !device_begins_with(path, SUPER_MAGIC);
}

static void check_store(struct doctor *d, const char *path)
{
	int fd = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
	char advice[CONFIG_ADVICE_BYTES];
	struct stat st;

	if (fd < 0 && errno == ENOENT) {
		doctor_report(d, DOCTOR_ERROR, "store", "cannot open %s: %s; %s", path,
			      strerror(ENOENT),
			      config_missing_store_advice(&d->config, path, advice));
	} else if (fd < 0 || fstat(fd, &st) != 0) {
		doctor_report(d, DOCTOR_ERROR, "store", "cannot open %s: %s", path,
			      strerror(errno));
	} else if (S_ISBLK(st.st_mode) && lacks_store(path, fd)) {
		doctor_report(d, DOCTOR_ERROR, "store", "cannot read a store on %s; %s", path,
			      config_missing_store_advice(&d->config, path, advice));
	} else if (S_ISBLK(st.st_mode)) {
		doctor_report(d, DOCTOR_OK, "store", "%s is a block device", path);
	} else if (!S_ISREG(st.st_mode) || st.st_size == 0) {
		doctor_report(d, DOCTOR_ERROR, "store", "%s is empty or is not a file", path);
	} else {
		const char *problem = store_file_problem(path, fd);

		doctor_report(
			d, problem != NULL ? DOCTOR_WARNING : DOCTOR_OK, "store", "%s %s", path,
			problem != NULL ? problem : "is fully allocated and supports direct I/O");
	}
	if (fd >= 0)
		close(fd);
}

static void check_private(struct doctor *d, const char *path, mode_t forbidden)
{
	struct stat st;

	if (stat(path, &st) == 0 && (st.st_mode & forbidden) != 0)
		doctor_report(d, DOCTOR_WARNING, "access", "%s is open to all users (mode %03o)",
			      path, st.st_mode & 0777);
}

static void check_listener(struct doctor *d, const char *text)
{
	const struct config *c = &d->config;
	struct address a;

	if (address_parse(text, &a) < 0)
		return;
	if (a.is_unix)
		check_private(d, a.host, S_IWOTH);
	else if (c->nbd_tls != CONFIG_TLS_REQUIRED && !address_is_loopback(&a))
		doctor_report(d, DOCTOR_WARNING, "access",
			      "NBD traffic on %s can be unencrypted; set nbd.tls to required",
			      text);
}

static void check_access(struct doctor *d)
{
	const struct config *c = &d->config;
	uint32_t warnings = d->counts[DOCTOR_WARNING];
	char buffer[CONFIG_ACCESS_WARNING_BYTES];
	const char *warning = config_access_warning(c, buffer);

	if (warning != NULL)
		doctor_report(d, DOCTOR_WARNING, "access", "%s", warning);
	if (c->insecure)
		doctor_report(d, DOCTOR_WARNING, "access",
			      "'insecure: true' allows unencrypted, unauthenticated peers");
	check_private(d, c->tls_key, S_IRWXO);
	check_private(d, c->etcd_key, S_IRWXO);
	check_private(d, c->etcd_password_file, S_IRWXO);
	for (uint32_t i = 0; config_store_at(c, i) != NULL; i++)
		check_private(d, config_store_at(c, i), S_IRWXO);
	check_private(d, c->admin, S_IWOTH);
	for (uint32_t i = 0; i < c->nbd_listen_count; i++)
		check_listener(d, c->nbd_listen[i]);
	if (d->counts[DOCTOR_WARNING] == warnings)
		doctor_report(d, DOCTOR_OK, "access",
			      "no open listeners or world-readable secrets");
}

void doctor_check_host(struct doctor *d)
{
	struct statfs fs;

	check_clock(d);
	if (d->config.tls_cert[0] != '\0')
		check_certificate(d);
	if (d->config.kind == CONFIG_SITE)
		for (uint32_t i = 0; config_store_at(&d->config, i) != NULL; i++)
			check_store(d, config_store_at(&d->config, i));
	if (statfs(d->config.state, &fs) == 0 && is_in_memory(&fs))
		doctor_report(d, DOCTOR_WARNING, "quorum",
			      "%s is in RAM and will be lost at the next reboot", d->config.state);
	check_access(d);
}
