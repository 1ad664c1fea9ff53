/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Formatting.
 *
 * The absence of a signature does not make a volume empty: it may hold raw data, or a filesystem
 * with a damaged superblock.  So every allocated block is read first, and must be zero or provably
 * left by an interrupted attempt.
 *
 * For that proof, mkfs writes to a sparse temporary file instead of the device.  The digests of the
 * file's blocks are stored on the volume as a manifest, a chain that starts in block 0 and continues
 * behind the new filesystem.  Then the blocks are copied.  The superblock comes last and replaces
 * the head of the manifest, so the filesystem appears atomically.  A LUKS header is installed in the
 * same way, with the manifest in a gap between its key slots and its data.
 */
#include "tools/cmd/csi/format.h"

#include <endian.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <openssl/sha.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <unistd.h>

#include "tools/cmd/csi/allocation.h"
#include "tools/cmd/csi/system.h"

#define MAGIC "twinshore-csi is formatting this volume"
#define DIGEST_BYTES 16u
#define PAGE_DIGESTS 252u
#define MANIFEST_BYTES_MIN (256u << 10)
#define MANIFEST_SHARE (1u << 20) /* and one byte for this many of the volume */
#define MKFS_TIMEOUT_MS 3600000u

/* One block of the manifest.  The type also serves as the buffer for any other block. */
struct page {
	char magic[40];
	uint64_t next_le;	    /* the offset of the next page, or 0 */
	uint8_t self[DIGEST_BYTES]; /* the digest of this page while this field is zero */
	uint8_t digests[PAGE_DIGESTS][DIGEST_BYTES];
};

static_assert(sizeof(struct page) == SIZE_UNIT_BYTES, "a page is written atomically");

struct block {
	uint64_t offset;
	uint8_t digest[DIGEST_BYTES];
};

struct blocks {
	size_t n_items;
	struct block **items;
};

struct job {
	struct call *call;
	const char *volume;
	int device, image;
	uint64_t device_bytes, image_bytes;
	uint64_t manifest_offset; /* of its second page; the image has no data from there on */
	const char *lacks;	  /* what the volume would have if it were formatted */
	struct blocks listed;	  /* the digests in an earlier manifest, sorted */
	struct blocks old_data, old_pages;
	struct blocks fresh; /* the image's blocks, except block 0 */
};

static const struct page zeroes;

static struct block describe(uint64_t offset, const struct page *page)
{
	struct {
		uint64_t offset_le;
		struct page page;
	} input = {htole64(offset), *page};
	uint8_t digest[SHA256_DIGEST_LENGTH];
	struct block block = {offset};

	SHA256((const uint8_t *)&input, sizeof(input), digest);
	memcpy(block.digest, digest, DIGEST_BYTES);
	return block;
}

static void add(struct job *job, struct blocks *blocks, struct block block)
{
	struct block *copy = call_alloc(job->call, sizeof(*copy));

	*copy = block;
	APPEND(job->call, blocks, items, copy);
}

static int by_digest(const void *a, const void *b)
{
	const struct block *const *x = a, *const *y = b;

	return memcmp((*x)->digest, (*y)->digest, DIGEST_BYTES);
}

static bool get(int fd, uint64_t offset, struct page *page)
{
	return pread(fd, page, sizeof(*page), (off_t)offset) == sizeof(*page);
}

static bool put(int fd, uint64_t offset, const struct page *page)
{
	return pwrite(fd, page, sizeof(*page), (off_t)offset) == sizeof(*page);
}

static bool is_manifest(uint64_t offset, const struct page *page)
{
	struct page bare = *page;

	memset(bare.self, 0, DIGEST_BYTES);
	return memcmp(page->magic, MAGIC, sizeof(MAGIC)) == 0 &&
	       memcmp(page->self, describe(offset, &bare).digest, DIGEST_BYTES) == 0;
}

bool format_was_interrupted(int fd)
{
	struct page page;

	return get(fd, 0, &page) && is_manifest(0, &page);
}

static void load_manifest(struct job *job)
{
	uint64_t left = (job->device_bytes - job->manifest_offset) / sizeof(struct page) + 1,
		 at = 0;
	struct page page;

	while (left-- > 0 && get(job->device, at, &page) && is_manifest(at, &page)) {
		for (size_t i = 0; i < PAGE_DIGESTS; i++) {
			struct block block = {0};

			memcpy(block.digest, page.digests[i], DIGEST_BYTES);
			add(job, &job->listed, block);
		}
		at = le64toh(page.next_le);
		if (at == 0)
			break;
	}
	if (job->listed.n_items > 0)
		qsort(job->listed.items, job->listed.n_items, sizeof(void *), by_digest);
}

static bool is_listed(const struct job *job, const struct block *block)
{
	return job->listed.n_items > 0 && bsearch(&block, job->listed.items, job->listed.n_items,
						  sizeof(void *), by_digest) != NULL;
}

static int check_range(uint64_t begin, uint64_t end, void *arg)
{
	struct job *job = arg;
	struct page page;

	for (uint64_t at = begin - begin % sizeof(page); at < end; at += sizeof(page)) {
		struct block block;

		if (!get(job->device, at, &page))
			return system_fail(job->call, "read", job->volume);
		if (memcmp(&page, &zeroes, sizeof(page)) == 0)
			continue;
		block = describe(at, &page);
		if (is_listed(job, &block))
			add(job, &job->old_data, block);
		else if (job->listed.n_items > 0 && is_manifest(at, &page))
			add(job, &job->old_pages, block);
		else
			return call_fail(job->call, GRPC_FAILED_PRECONDITION,
					 "cannot format %s: it has no %s, "
					 "but contains data near offset %" PRIu64,
					 job->volume, job->lacks, at);
	}
	return 0;
}

/* Block 0 stays, as the proof for the rest, until the new manifest replaces it. */
static bool erase(const struct job *job, const struct blocks *blocks)
{
	for (size_t i = 0; i < blocks->n_items; i++)
		if (blocks->items[i]->offset != 0 &&
		    !put(job->device, blocks->items[i]->offset, &zeroes))
			return false;
	return blocks->n_items == 0 || fsync(job->device) == 0;
}

/* A disk is preferred: in memory, the zeroed log of a large xfs takes up to 2 GiB. */
static int open_image(struct job *job)
{
	job->image = open("/var/tmp", O_TMPFILE | O_RDWR | O_CLOEXEC, 0600);
	if (job->image >= 0 && ftruncate(job->image, (off_t)job->image_bytes) == 0)
		return 0;
	if (job->image >= 0)
		close(job->image);
	job->image = memfd_create("filesystem", MFD_CLOEXEC);
	if (job->image < 0 || ftruncate(job->image, (off_t)job->image_bytes) < 0)
		return system_fail(job->call, "create a temporary file to format", job->volume);
	return 0;
}

static int build_image(struct job *job, char *const *argv)
{
	struct {
		size_t n_words;
		char **words;
	} command = {0};
	struct page page;
	int rc;

	while (*argv != NULL)
		APPEND(job->call, &command, words, *argv++);
	APPEND(job->call, &command, words,
	       call_printf(job->call, "/proc/%d/fd/%d", getpid(), job->image));
	APPEND(job->call, &command, words, NULL);
	rc = program_run(job->call, command.words, 0, MKFS_TIMEOUT_MS, NULL);
	if (rc != 0)
		return rc;
	for (off_t at = SIZE_UNIT_BYTES; (at = lseek(job->image, at, SEEK_DATA)) >= 0;
	     at += SIZE_UNIT_BYTES) {
		at -= at % SIZE_UNIT_BYTES;
		if (!get(job->image, (uint64_t)at, &page))
			return system_fail(job->call, "read", "the output of mkfs");
		if (memcmp(&page, &zeroes, sizeof(page)) != 0)
			add(job, &job->fresh, describe((uint64_t)at, &page));
	}
	return errno == ENXIO ? 0 : system_fail(job->call, "read", "the output of mkfs");
}

static bool write_manifest(const struct job *job)
{
	for (uint64_t at = 0, done = 0; done < job->fresh.n_items;) {
		uint64_t next = at == 0 ? job->manifest_offset : at + sizeof(struct page);
		struct page page = {MAGIC};

		for (size_t i = 0; i < PAGE_DIGESTS && done < job->fresh.n_items; i++)
			memcpy(page.digests[i], job->fresh.items[done++]->digest, DIGEST_BYTES);
		page.next_le = done < job->fresh.n_items ? htole64(next) : 0;
		memcpy(page.self, describe(at, &page).digest, DIGEST_BYTES);
		if (!put(job->device, at, &page) || (at == 0 && fsync(job->device) < 0))
			return false;
		at = next;
	}
	return fsync(job->device) == 0;
}

static bool copy_block(const struct job *job, uint64_t offset)
{
	struct page page;

	return get(job->image, offset, &page) && put(job->device, offset, &page);
}

static bool copy_image(const struct job *job)
{
	for (size_t i = 0; i < job->fresh.n_items; i++)
		if (!copy_block(job, job->fresh.items[i]->offset))
			return false;
	return fsync(job->device) == 0 && copy_block(job, 0) && fsync(job->device) == 0;
}

static int install_image(struct job *job, const struct attachment *attachment)
{
	int rc;

	if (fsync(job->device) < 0 || posix_fadvise(job->device, 0, 0, POSIX_FADV_DONTNEED) != 0)
		return system_fail(job->call, "flush", job->volume);
	load_manifest(job);
	rc = allocation_scan(job->call, attachment, check_range, job);
	if (rc == 0 && !(erase(job, &job->old_data) && erase(job, &job->old_pages) &&
			 write_manifest(job) && copy_image(job)))
		return system_fail(job->call, "format", job->volume);
	return rc;
}

static int run_job(struct job *job, const struct attachment *attachment, char *const *argv)
{
	int rc = open_image(job);

	if (rc == 0)
		rc = build_image(job, argv);
	if (rc == 0)
		rc = install_image(job, attachment);
	if (job->image >= 0)
		close(job->image);
	return rc;
}

int format_volume(struct call *call, const struct attachment *attachment, int fd,
		  const struct access *access)
{
	char *ext4[] = {MKFS_EXT4, "-Enodiscard,assume_storage_prezeroed=1", NULL};
	char *xfs[] = {MKFS_XFS, NULL};
	struct job job = {call, attachment->volume, fd, .lacks = "filesystem",
			  .device_bytes = device_bytes(device_index(attachment->device))};

	if (job.device_bytes < access->bytes_min)
		return call_fail(call, GRPC_FAILED_PRECONDITION, "%s is too small for %s",
				 job.volume, access->fs_type);
	job.image_bytes = job.device_bytes - MANIFEST_BYTES_MIN - job.device_bytes / MANIFEST_SHARE;
	job.image_bytes -= job.image_bytes % SIZE_UNIT_BYTES;
	job.manifest_offset = job.image_bytes;
	return run_job(&job, attachment, streq(access->fs_type, "xfs") ? xfs : ext4);
}

int format_header(struct call *call, const struct attachment *attachment, char *const *argv,
		  uint64_t manifest_offset)
{
	struct job job = {call,
			  attachment->volume,
			  open(attachment->device, O_RDWR | O_CLOEXEC),
			  .lacks = "LUKS header",
			  .manifest_offset = manifest_offset,
			  .device_bytes = device_bytes(device_index(attachment->device))};
	int rc;

	if (job.device < 0)
		return system_fail(call, "open", attachment->device);
	job.image_bytes = MIN(job.device_bytes, 2 * manifest_offset);
	rc = run_job(&job, attachment, argv);
	close(job.device);
	return rc;
}

struct zero_scan {
	struct job job;
	uint64_t begin;
};

static int check_zero_range(uint64_t begin, uint64_t end, void *arg)
{
	struct zero_scan *scan = arg;

	return end > scan->begin ? check_range(MAX(begin, scan->begin), end, &scan->job) : 0;
}

int format_is_zero_from(struct call *call, const struct attachment *attachment, uint64_t offset,
			bool *ret)
{
	struct zero_scan scan = {{call, attachment->volume,
				  open(attachment->device, O_RDONLY | O_CLOEXEC),
				  .lacks = "filesystem"},
				 offset};
	int rc;

	if (scan.job.device < 0)
		return system_fail(call, "open", attachment->device);
	if (posix_fadvise(scan.job.device, 0, 0, POSIX_FADV_DONTNEED) != 0)
		rc = system_fail(call, "flush", attachment->volume);
	else
		rc = allocation_scan(call, attachment, check_zero_range, &scan);
	close(scan.job.device);
	*ret = rc == 0;
	return rc == GRPC_FAILED_PRECONDITION ? 0 : rc;
}
