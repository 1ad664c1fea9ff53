/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Encrypted volumes, through cryptsetup.
 *
 * A passphrase reaches cryptsetup as a file in our memory, never in its arguments or environment, and is
 * not stored on the node.  A new header is built in a temporary file and installed by format.c, so it
 * appears atomically and never replaces data.  The volume key is in the mapping's table instead of the
 * kernel's keyring, so that a volume can grow without its passphrase.
 *
 * Rotation adds the current passphrase, verifies it, and only then removes the previous ones.  Wherever
 * it is interrupted, the same Secret opens the volume and completes the rotation.
 */
#include "tools/cmd/csi/luks.h"

#include <fcntl.h>
#include <glob.h>
#include <linux/fs.h>
#include <stdio.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <unistd.h>

#include "engine/os/posix/file.h"
#include "tools/cmd/csi/crypt_table.h"
#include "tools/cmd/csi/format.h"
#include "tools/cmd/csi/id.h"
#include "tools/cmd/csi/system.h"
#include "tools/lib/attach/device_queue.h"

#define SECRET_CURRENT "passphrase"
#define SECRET_PREVIOUS "previous-passphrase" /* a prefix */
#define NAME_HASH_CHARS 24u
#define TIMEOUT_MS 120000u
#define WRONG_PASSPHRASE 2 /* the exit status */

#define HEADER_MAGIC "LUKS\xba\xbe"
#define HEADER_UUID_OFFSET 168u
#define HEADER_UUID_CHARS 36u
#define HEADER_SUBSYSTEM_OFFSET 208u
#define SUBSYSTEM_FORMATTING "twinshore-formatting"
/* The two copies of the metadata and seven key slots leave this gap before the data. */
#define MANIFEST_OFFSET (LUKS_HEADER_BYTES - (64u << 10))
#define LAYOUT "--luks2-metadata-size=16k", "--luks2-keyslots-size=1952k", "--offset=4096"
/* The default takes up to 1 GiB for each volume that is being opened. */
#define KEY_DERIVATION                                                    \
	"--pbkdf=argon2id", "--pbkdf-memory=32768", "--pbkdf-parallel=1", \
		"--pbkdf-force-iterations=4"
/* udev does not run in our container, so cryptsetup must not wait for it. */
#define CRYPTSETUP(...) \
	((char *[]){"env", "DM_DISABLE_UDEV=1", "cryptsetup", "--batch-mode", __VA_ARGS__, NULL})

struct key_file {
	int fd;
	char *path;
};

static char *mapping_name(struct call *call, const char *volume)
{
	return call_printf(call, "twinshore-%s",
			   id_hash(call, call_printf(call, "%s %s", call->config->driver, volume),
				   NAME_HASH_CHARS));
}

char *luks_device(struct call *call, const char *volume)
{
	const char *wanted = call_printf(call, "%s\n", mapping_name(call, volume));
	char *device = "";
	glob_t found;

	if (glob("/sys/block/dm-*/dm/name", GLOB_NOSORT, NULL, &found) != 0)
		return device;
	for (size_t i = 0; i < found.gl_pathc && device[0] == '\0'; i++) {
		const char *kernel_name = found.gl_pathv[i] + strlen("/sys/block/");
		char name[160] = "";

		if (file_read(found.gl_pathv[i], name, sizeof(name) - 1) > 0 && streq(name, wanted))
			device = call_printf(call, "/dev/%.*s", (int)strcspn(kernel_name, "/"),
					     kernel_name);
	}
	globfree(&found);
	return device;
}

bool luks_is_source(struct call *call, const char *volume, const char *source)
{
	return streq(source, call_printf(call, "/dev/mapper/%s", mapping_name(call, volume))) ||
	       (source[0] != '\0' && streq(source, luks_device(call, volume)));
}

int luks_check_secrets(struct call *call, const char *volume, struct pairs secrets)
{
	if (pairs_get(secrets, SECRET_CURRENT)[0] != '\0')
		return 0;
	return call_fail(
		call, GRPC_INVALID_ARGUMENT,
		"cannot open %s: it is encrypted, and the call has no passphrase. Its "
		"PersistentVolume needs a nodeStageSecretRef to a Secret with the key '%s'.",
		volume, SECRET_CURRENT);
}

/* The caller closes ret->fd, also after an error. */
static int key_file_open(struct call *call, const char *passphrase, struct key_file *ret)
{
	ret->fd = memfd_create("passphrase", MFD_CLOEXEC);
	ret->path = call_printf(call, "/proc/%d/fd/%d", getpid(), ret->fd);
	if (ret->fd < 0 ||
	    write(ret->fd, passphrase, strlen(passphrase)) != (ssize_t)strlen(passphrase))
		return system_fail(call, "pass a passphrase to", "cryptsetup");
	return 0;
}

/* `argv` has `option` as one of its words, which gets the passphrase's file here. */
static int run_with_key(struct call *call, const char *passphrase, char option[64], char **argv)
{
	struct key_file key;
	int status = 0, rc = key_file_open(call, passphrase, &key);

	snprintf(option, 64, "--key-file=%s", key.path);
	if (rc == 0)
		rc = program_run_status(call, argv, TIMEOUT_MS, &status);
	close(key.fd);
	return status == WRONG_PASSPHRASE ? GRPC_PERMISSION_DENIED : rc;
}

static int read_header(struct call *call, const struct attachment *attachment,
		       char ret[SIZE_UNIT_BYTES])
{
	alignas(SIZE_UNIT_BYTES) char block[SIZE_UNIT_BYTES];
	int fd = open(attachment->device, O_RDONLY | O_DIRECT | O_CLOEXEC), rc = 0;

	if (fd >= 0 && pread(fd, block, sizeof(block), 0) == sizeof(block))
		memcpy(ret, block, sizeof(block));
	else
		rc = system_fail(call, "read the LUKS header of", attachment->volume);
	close(fd);
	return rc;
}

int luks_format(struct call *call, const struct attachment *attachment, struct pairs secrets,
		bool may_format)
{
	char *sector = call_printf(call, "--sector-size=%u", attachment->export.block_bytes);
	char header[SIZE_UNIT_BYTES];
	struct key_file key;
	int rc = read_header(call, attachment, header);

	if (rc != 0 || memcmp(header, HEADER_MAGIC, strlen(HEADER_MAGIC)) == 0)
		return rc;
	if (!may_format)
		return call_fail(
			call, GRPC_FAILED_PRECONDITION,
			"cannot open %s: it has no LUKS header, and read-only, cloned or "
			"restored volumes are never formatted. Use the StorageClass of its source.",
			attachment->volume);
	if (attachment->export.bytes <= LUKS_HEADER_BYTES)
		return call_fail(call, GRPC_FAILED_PRECONDITION, "%s is too small for LUKS",
				 attachment->volume);
	rc = key_file_open(call, pairs_get(secrets, SECRET_CURRENT), &key);
	if (rc == 0)
		rc = format_header(call, attachment,
				   CRYPTSETUP("luksFormat", "--type=luks2",
					      "--cipher=aes-xts-plain64", "--key-size=512", sector,
					      LAYOUT, KEY_DERIVATION, "--key-file", key.path),
				   MANIFEST_OFFSET);
	close(key.fd);
	return rc;
}

static bool is_previous(struct pairs secrets, const struct pair *secret)
{
	return strncmp(secret->key, SECRET_PREVIOUS, strlen(SECRET_PREVIOUS)) == 0 &&
	       secret->value[0] != '\0' &&
	       !streq(secret->value, pairs_get(secrets, SECRET_CURRENT));
}

static int no_passphrase_fits(struct call *call, const char *volume)
{
	return call_fail(
		call, GRPC_PERMISSION_DENIED,
		"cannot open %s: no passphrase in its Secret fits. Add the one that it was "
		"last used with as '%s'.",
		volume, SECRET_PREVIOUS);
}

int luks_open(struct call *call, const struct attachment *attachment, struct pairs secrets,
	      bool read_only)
{
	char key[64], *device = (char *)attachment->device;
	char **argv = CRYPTSETUP("open", "--type=luks2", "--disable-keyring", key,
				 read_only ? "--readonly" : "--allow-discards", device,
				 mapping_name(call, attachment->volume));
	int rc;

	if (access("/sys/module/dm_crypt", F_OK) < 0) /* if this fails, cryptsetup says so */
		(void)!program_run(call, (char *[]){"modprobe", "dm-crypt", NULL}, 0, TIMEOUT_MS,
				   NULL);
	rc = run_with_key(call, pairs_get(secrets, SECRET_CURRENT), key, argv);
	for (size_t i = 0; rc == GRPC_PERMISSION_DENIED && i < secrets.count; i++)
		if (is_previous(secrets, secrets.items[i]))
			rc = run_with_key(call, secrets.items[i]->value, key, argv);
	return rc == GRPC_PERMISSION_DENIED ? no_passphrase_fits(call, attachment->volume) : rc;
}

int luks_reopen(struct call *call, const struct attachment *attachment)
{
	char header[SIZE_UNIT_BYTES], uuid[HEADER_UUID_CHARS + 1] = "";
	int rc = read_header(call, attachment, header);

	if (rc != 0)
		return rc;
	for (size_t i = 0, length = 0; i < HEADER_UUID_CHARS; i++)
		if (header[HEADER_UUID_OFFSET + i] != '-')
			uuid[length++] = header[HEADER_UUID_OFFSET + i];
	return crypt_table_move(call, mapping_name(call, attachment->volume),
				call_printf(call, "CRYPT-LUKS2-%s-", uuid), attachment);
}

static int test_passphrase(struct call *call, char *device, const char *passphrase)
{
	char key[64];

	return run_with_key(
		call, passphrase, key,
		CRYPTSETUP("open", "--test-passphrase", "--disable-keyring", key, device));
}

/* GRPC_PERMISSION_DENIED if `previous` does not fit. */
static int add_passphrase(struct call *call, char *device, const char *previous,
			  const char *current)
{
	struct key_file added;
	char key[64];
	int rc = key_file_open(call, current, &added);

	if (rc == 0)
		rc = run_with_key(
			call, previous, key,
			CRYPTSETUP("luksAddKey", KEY_DERIVATION, key, device, added.path));
	close(added.fd);
	return rc != 0 ? rc : test_passphrase(call, device, current);
}

int luks_rotate(struct call *call, const struct attachment *attachment, struct pairs secrets)
{
	const char *current = pairs_get(secrets, SECRET_CURRENT);
	char key[64], *device = (char *)attachment->device;
	int rc = test_passphrase(call, device, current);

	for (size_t i = 0; rc == GRPC_PERMISSION_DENIED && i < secrets.count; i++)
		if (is_previous(secrets, secrets.items[i]))
			rc = add_passphrase(call, device, secrets.items[i]->value, current);
	if (rc == GRPC_PERMISSION_DENIED)
		return no_passphrase_fits(call, attachment->volume);
	for (size_t i = 0; rc == 0 && i < secrets.count; i++) {
		if (!is_previous(secrets, secrets.items[i]))
			continue;
		while ((rc = run_with_key(call, secrets.items[i]->value, key,
					  CRYPTSETUP("luksRemoveKey", key, device))) == 0)
			csi_log("removed the passphrase '%s' from %s", secrets.items[i]->key,
				attachment->volume); /* it may be in several slots */
		rc = rc == GRPC_PERMISSION_DENIED ? 0 : rc;
	}
	return rc;
}

bool luks_has_previous(struct pairs secrets)
{
	for (size_t i = 0; i < secrets.count; i++)
		if (is_previous(secrets, secrets.items[i]))
			return true;
	return false;
}

void luks_set_read_ahead(struct call *call, const char *volume)
{
	unsigned long sectors = DEVICE_READ_AHEAD_BYTES / 512;
	int fd = open(luks_device(call, volume), O_RDONLY | O_CLOEXEC);

	if (fd < 0)
		return;
	(void)ioctl(fd, BLKRASET, sectors);
	close(fd);
}

int luks_grow(struct call *call, const char *volume)
{
	return program_run(call, CRYPTSETUP("resize", mapping_name(call, volume)), 0, TIMEOUT_MS,
			   NULL);
}

int luks_close(struct call *call, const char *volume)
{
	if (luks_device(call, volume)[0] == '\0')
		return 0;
	return program_run(call, CRYPTSETUP("close", mapping_name(call, volume)), 0, TIMEOUT_MS,
			   NULL);
}

int luks_get_formatting(struct call *call, const struct attachment *attachment, bool *ret)
{
	char header[SIZE_UNIT_BYTES];
	int rc = read_header(call, attachment, header);

	*ret = rc == 0 && memcmp(header + HEADER_SUBSYSTEM_OFFSET, SUBSYSTEM_FORMATTING,
				 sizeof(SUBSYSTEM_FORMATTING)) == 0;
	return rc;
}

int luks_set_formatting(struct call *call, const struct attachment *attachment, bool formatting)
{
	return program_run(call,
			   CRYPTSETUP("config", "--subsystem",
				      formatting ? SUBSYSTEM_FORMATTING : "",
				      (char *)attachment->device),
			   0, TIMEOUT_MS, NULL);
}
