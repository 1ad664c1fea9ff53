/* SPDX-License-Identifier: Apache-2.0 */
/*
 * `twinshore-operator inspect`: what a node offers, before the pool counts on it.
 *
 * It runs once in a pod that has sites.hostPath at /data, and changes nothing.  Its report is the pod's
 * termination message, which kubelet limits to 4 KiB:
 *
 *   problem       why no new site could start here
 *   identity      the newest record that a site has left in its directory (companion.c)
 *   unidentified  a directory with a store but without such a record
 *   nbd           whether the kernel has the driver with which volumes are mounted
 */
#include <fcntl.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "engine/base/quantity.h"
#include "engine/base/size.h"
#include "tools/cmd/operator/site_pod.h"
#include "tools/lib/common/blank_disk.h"

#define REPORT_FILE "/report"
#define STORE_BYTES_MIN (64u << 20)
#define READ_BYTES (64u << 10)

static int check_file(const char *size, const char *disk)
{
	struct statvfs fs;
	uint64_t bytes;

	if (size_parse(size, &bytes) < 0 || bytes < STORE_BYTES_MIN)
		return fail("config",
			    "sites.storeSize is '%.40s', but must be a size of at least 64MiB",
			    size);
	if (is_set(disk) && startup_check_disk(disk) < 0)
		return -1;
	if (statvfs(DATA_DIRECTORY, &fs) < 0)
		return FAIL_ERRNO(&failure, "examine", "sites.hostPath");
	if ((fs.f_flag & ST_RDONLY) != 0)
		return fail("config", "sites.hostPath is on a read-only filesystem");
	if ((uint64_t)fs.f_bavail * fs.f_frsize < bytes)
		return fail("full",
			    "sites.hostPath has less free space than the %s of sites.storeSize",
			    SIZE_EXACT(bytes));
	return 0;
}

static bool is_blank_at(int fd, off_t offset)
{
	char *data = scope_allocate(READ_BYTES);

	for (off_t end = offset + BLANK_END_BYTES; offset < end; offset += READ_BYTES)
		if (pread(fd, data, READ_BYTES, offset) != READ_BYTES || data[0] != 0 ||
		    memcmp(data, data + 1, READ_BYTES - 1) != 0)
			return false;
	return true;
}

/* `store format` has the last word on whether a device is blank. */
static int check_device(const char *path)
{
	struct stat st;
	off_t bytes;
	bool blank;
	int fd;

	if (stat(path, &st) < 0 || !S_ISBLK(st.st_mode))
		return fail("config", "cannot use %s: this node has no such block device", path);
	fd = open(path, O_RDONLY | O_EXCL | O_CLOEXEC);
	if (fd < 0)
		return FAIL_ERRNO(&failure, "use", path);
	bytes = lseek(fd, 0, SEEK_END);
	blank = is_blank_at(fd, 0) &&
		is_blank_at(fd, bytes - bytes % BLOCK_BYTES - BLANK_END_BYTES);
	close(fd);
	if (bytes < STORE_BYTES_MIN)
		return fail("config", "cannot use %s: a store needs at least 64MiB", path);
	if (startup_holds_store(path))
		return fail("config", "cannot use %s: it holds the store of another site", path);
	return blank ? 0 : fail("config", "cannot use %s: it contains other data", path);
}

static int find_sites(json_t *report)
{
	json_t *names = scoped(directory_names(DATA_DIRECTORY));

	if (names == NULL)
		return FAIL_ERRNO(&failure, "read", "sites.hostPath");
	FOR_ITEMS(name, names)
	{
		const char *directory = format(DATA_DIRECTORY "/%s", text_of(name));
		json_t *identity =
			scoped(document_load(format("%s/" IDENTITY_NAME, directory), &failure));

		if (!path_exists(format("%s/store", directory)) &&
		    !path_exists(format("%s/devices", directory)))
			continue;
		if (!equal(text_at(identity, "site.name"), text_of(name)))
			json_object_set(report, "unidentified", name);
		else if (!flag(identity, "site.removing") &&
			 number_at(identity, "time") >= number_at(report, "identity.time"))
			json_object_set(report, "identity", identity);
	}
	return 0;
}

int inspection_run(const char *size, const char *disk, char **devices)
{
	json_t *report = PACK("{}");
	int rc = *devices == NULL ? check_file(size, disk) : 0;

	for (; rc == 0 && *devices != NULL; devices++)
		rc = check_device(*devices);
	set_text(report, "problem", rc < 0 ? failure.message : "");
	set_at(report, "nbd",
	       json_boolean(path_exists("/sys/module/nbd") ||
			    startup_command(
				    (const char *[]){"modprobe", "--dry-run", "nbd", NULL}) == 0));
	if (find_sites(report) < 0)
		return -1;
	return json_dump_file(report, REPORT_FILE, JSON_COMPACT) == 0
		       ? 0
		       : FAIL_ERRNO(&failure, "write", REPORT_FILE);
}
