/* SPDX-License-Identifier: Apache-2.0 */
/* Facts about archives of snapshots: from one site alone, with the real store, to another. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "engine/shard/archive/archive_read.h"
#include "engine/shard/archive/archive_resume.h"
#include "engine/shard/archive/archive_write.h"
#include "engine/base/err.h"
#include "engine/store/snapshot.h"
#include "engine/store/stage_progress.h"
#include "proto/archive.h"
#include "tests/lib/test_main.h"
#include "tests/unit/store/check_bench.h"
#include "tests/unit/volume/volume_bench.h"

#define STORE_BYTES (128ull << 20)
#define VOLUME_BYTES (4ull << 20)
#define PART 65536u
#define ARCHIVE_BYTES_MAX (16u << 20)

static uint8_t bytes_now[PART], bytes_read[PART];

struct file {
	uint8_t *data;
	uint32_t bytes;
};

static struct file files[4]; /* of one test: written once, at most ARCHIVE_BYTES_MAX each */

static int request(struct vb *b, const struct request_kind *kind, const char *name, bool force)
{
	struct conductor_request r = {.kind = kind, .force = force};
	const char *at = strchr(name, '@');

	snprintf(r.group, sizeof(r.group), "%.*s", (int)(at - name), name);
	snprintf(r.name, sizeof(r.name), "%s", at + 1);
	return vb_request(b, &r);
}

/* Every second part of a volume, of a pattern that can be packed by about half. */
static void write_half(struct vb *b, const char *volume, uint8_t value, uint64_t from)
{
	struct vb_client c;

	for (uint32_t i = 0; i < PART; i++)
		bytes_now[i] = (uint8_t)(i % 7 * i % 251 ^ value);
	ck_assert_int_eq(vb_attach(b, volume, &c), 0);
	for (uint64_t off = from; off < VOLUME_BYTES; off += 2 * PART)
		ck_assert_int_eq(vb_io(b, &c, VOLUME_WRITE, off, PART, bytes_now), 0);
	vb_detach(&c);
	fake_run_for(b->f, MS_NS);
}

static void trim(struct vb *b, uint64_t off, uint64_t bytes)
{
	struct vb_client c;

	ck_assert_int_eq(vb_attach(b, "g/v", &c), 0);
	ck_assert_int_eq(vb_io(b, &c, VOLUME_TRIM, off, bytes, NULL), 0);
	vb_detach(&c);
	fake_run_for(b->f, MS_NS);
}

static uint64_t content(struct vb *b, const char *volume)
{
	struct vb_client c;
	uint64_t sum = 1469598103934665603ull;

	ck_assert_int_eq(vb_attach(b, volume, &c), 0);
	for (uint64_t off = 0; off < VOLUME_BYTES; off += PART) {
		ck_assert_int_eq(vb_io(b, &c, VOLUME_READ, off, PART, bytes_read), 0);
		for (uint32_t i = 0; i < PART; i++)
			sum = (sum ^ bytes_read[i]) * 1099511628211ull;
	}
	vb_detach(&c);
	fake_run_for(b->f, MS_NS);
	return sum;
}

static int export_to(struct vb *b, const char *name, const char *since, struct file *f, char *text)
{
	struct archive_write_spec spec = {.group = "g"};
	struct archive_write *w;
	struct fake_wait wait;
	bool end = false;
	int rc;

	snprintf(spec.name, sizeof(spec.name), "%s", name);
	snprintf(spec.since, sizeof(spec.since), "%s", since);
	free(f->data);
	f->data = malloc(ARCHIVE_BYTES_MAX);
	f->bytes = 0;
	rc = archive_write_open(b->f->env, b->c, &spec, text, &w);
	if (rc < 0)
		return rc;
	while (rc == 0 && !end) {
		const uint8_t *part;
		uint32_t bytes;

		archive_write_next(w, fake_arm(b->f, &wait));
		rc = fake_wait(b->f, &wait);
		part = archive_write_part(w, &bytes, &end);
		ck_assert_uint_le(f->bytes + bytes, ARCHIVE_BYTES_MAX);
		memcpy(f->data + f->bytes, part, bytes);
		f->bytes += bytes;
	}
	archive_write_close(&w);
	return rc;
}

/* In pieces of `step` bytes. */
static int import_from(struct vb *b, const struct file *f, uint32_t step, char *text)
{
	struct archive_read_status st;
	struct archive_read *a;
	struct fake_wait wait;
	int rc = archive_read_open(b->f->env, b->c, b->store, &a);

	for (uint32_t at = 0; rc == 0 && at <= f->bytes; at += step) {
		uint32_t n = f->bytes - at < step ? f->bytes - at : step;
		uint8_t *piece = malloc(n + 1); /* it is valid only until it has been taken */

		if (n != 0)
			memcpy(piece, f->data + at, n);
		archive_read_feed(a, piece, n, at + step > f->bytes, fake_arm(b->f, &wait));
		rc = fake_wait(b->f, &wait);
		explicit_bzero(piece, n);
		free(piece);
	}
	snprintf(text, REQUEST_TEXT_BYTES, "%s", archive_read_text(a));
	archive_read_status(a, &st);
	ck_assert(rc < 0 || st.bytes == f->bytes);
	archive_read_close(&a, fake_arm(b->f, &wait));
	ck_assert_int_eq(fake_wait(b->f, &wait), 0);
	fake_run_for(b->f, 200 * MS_NS);
	return rc;
}

static struct vb *source_open(uint64_t seed)
{
	struct vb *b = vb_open(seed, STORE_BYTES);

	vb_make(b, VOLUME_BYTES);
	write_half(b, "g/v", 1, 0);
	ck_assert_int_eq(request(b, REQUEST_SNAPSHOT_CREATE, "g@one", false), 0);
	return b;
}

static void shut(struct vb **b)
{
	vb_shut(*b);
	check_bench_clean(
		(*b)->f); /* every chunk and page is reachable exactly as often as it says */
	vb_close(b);
}

static void check_nothing(struct vb *b)
{
	struct group_status st;

	ck_assert(!conductor_group_status(b->c, 0, &st));
	ck_assert_ptr_null(replica_next(b->store, NULL));
}

START_TEST(an_import_has_the_content_and_survives_a_power_cut)
{
	struct vb *a = source_open(40), *b = vb_open(41, STORE_BYTES);
	struct snapshot_info from, to;
	struct group_status st;
	char text[REQUEST_TEXT_BYTES];
	uint64_t sum;

	write_half(a, "g/v", 2, 0); /* after the snapshot */
	sum = content(a, "g/v@one");
	ck_assert_int_eq(export_to(a, "one", "", &files[0], text), 0);
	ck_assert_uint_lt(files[0].bytes, VOLUME_BYTES / 2); /* packed, and no holes */
	ck_assert_int_eq(import_from(b, &files[0], 100000, text), 0);
	ck_assert(content(b, "g/v@one") == sum);
	ck_assert(conductor_group_status(b->c, 0, &st));
	ck_assert_str_eq(st.name, "g");
	ck_assert(st.orphan);
	ck_assert_int_eq(replica_snapshot_by_name(conductor_replica(a->c, "g"), "one", &from), 0);
	ck_assert_int_eq(replica_snapshot_by_name(conductor_replica(b->c, "g"), "one", &to), 0);
	ck_assert(uuid_equal(&from.uuid, &to.uuid) && from.lsn.v == to.lsn.v &&
		  from.time.v == to.time.v && to.pinned);
	vb_crash(b);
	vb_boot(b);
	ck_assert(content(b, "g/v@one") == sum);
	ck_assert_int_eq(import_from(b, &files[0], 1u << 20, text), 0); /* it is there */
	shut(&a);
	shut(&b);
}
END_TEST

START_TEST(what_changed_is_imported_onto_its_base_and_only_there)
{
	struct vb *a = source_open(42), *b = vb_open(43, STORE_BYTES);
	char text[REQUEST_TEXT_BYTES];
	uint64_t one = content(a, "g/v@one"), two, three;

	write_half(a, "g/v", 2, 4 * PART);
	trim(a, 0, PART);
	ck_assert_int_eq(request(a, REQUEST_SNAPSHOT_CREATE, "g@two", false), 0);
	two = content(a, "g/v@two");
	ck_assert_int_eq(vb_volume(a, REQUEST_VOLUME_CREATE, "g/w", VOLUME_BYTES, 4096), 0);
	write_half(a, "g/w", 3, PART);
	ck_assert_int_eq(request(a, REQUEST_SNAPSHOT_CREATE, "g@three", false), 0);
	three = content(a, "g/w@three");
	ck_assert_int_eq(export_to(a, "one", "", &files[0], text), 0);
	ck_assert_int_eq(export_to(a, "two", "one", &files[1], text), 0);
	ck_assert_int_eq(export_to(a, "three", "two", &files[2], text), 0);
	ck_assert_int_eq(export_to(a, "one", "two", &files[3], text), -ERR_INVALID);
	ck_assert_int_eq(import_from(b, &files[1], 1u << 20, text), -ERR_NOT_FOUND);
	ck_assert_ptr_nonnull(strstr(text, "g@one"));
	check_nothing(b);
	ck_assert_int_eq(import_from(b, &files[0], 1u << 20, text), 0);
	ck_assert_int_eq(import_from(b, &files[2], 1u << 20, text), -ERR_NOT_FOUND);
	ck_assert_int_eq(import_from(b, &files[1], 1u << 20, text), 0);
	ck_assert_int_eq(import_from(b, &files[2], 1u << 20, text), 0);
	ck_assert(content(b, "g/v@one") == one);
	ck_assert(content(b, "g/v@two") == two);
	ck_assert(content(b, "g/v@three") == two);
	ck_assert(content(b, "g/w@three") == three);
	shut(&a);
	shut(&b);
}
END_TEST

START_TEST(an_orphan_and_its_snapshots_are_deleted_by_hand)
{
	struct vb *a = source_open(44), *b = vb_open(45, STORE_BYTES);
	char text[REQUEST_TEXT_BYTES];

	ck_assert_int_eq(request(a, REQUEST_SNAPSHOT_CREATE, "g@two", false), 0);
	ck_assert_int_eq(export_to(a, "one", "", &files[0], text), 0);
	ck_assert_int_eq(export_to(a, "two", "one", &files[1], text), 0);
	ck_assert_int_eq(import_from(b, &files[0], 1u << 20, text), 0);
	ck_assert_int_eq(import_from(b, &files[1], 1u << 20, text), 0);
	ck_assert_int_eq(request(b, REQUEST_SNAPSHOT_DELETE, "g@one", false), 0);
	ck_assert_int_eq(request(b, REQUEST_SNAPSHOT_DELETE, "g@one", false), -ERR_NOT_FOUND);
	ck_assert_uint_eq(replica_snapshots(conductor_replica(b->c, "g"), NULL, 0), 1);
	ck_assert_int_eq(vb_group(b, REQUEST_GROUP_DELETE, "g", false), -ERR_IN_USE);
	ck_assert_int_eq(vb_group(b, REQUEST_GROUP_DELETE, "g", true), 0);
	check_nothing(b);
	ck_assert_int_eq(import_from(b, &files[0], 1u << 20, text), 0);
	shut(&a);
	shut(&b);
}
END_TEST

START_TEST(a_group_that_is_served_or_has_other_data_is_not_imported_over)
{
	struct vb *a = source_open(46), *b = vb_open(47, STORE_BYTES);
	char text[REQUEST_TEXT_BYTES];

	write_half(a, "g/v", 2, 0);
	ck_assert_int_eq(request(a, REQUEST_SNAPSHOT_CREATE, "g@two", false), 0);
	ck_assert_int_eq(export_to(a, "one", "", &files[0], text), 0);
	ck_assert_int_eq(export_to(a, "two", "", &files[1], text), 0);
	ck_assert_int_eq(request(a, REQUEST_SNAPSHOT_DELETE, "g@one", false), 0);
	ck_assert_int_eq(import_from(a, &files[0], 1u << 20, text), -ERR_IN_USE);
	ck_assert_ptr_nonnull(strstr(text, "primary"));
	ck_assert_int_eq(import_from(b, &files[0], 1u << 20, text), 0);
	ck_assert_int_eq(import_from(b, &files[1], 1u << 20, text), -ERR_EXISTS);
	ck_assert_ptr_nonnull(strstr(text, "--since"));
	shut(&a);
	shut(&b);
}
END_TEST

/* Each byte once, and each length: refused with words, and nothing of it is there. */
/* Feed the first `bytes` as position 7.  Returns the position at which the import began. */
static uint64_t import_resumable(struct vb *b, const char *token, const struct file *f, uint32_t bytes)
{
	struct archive_read_status st;
	struct archive_read *a;
	struct fake_wait wait;

	ck_assert_int_eq(archive_read_open(b->f->env, b->c, b->store, &a), 0);
	archive_read_rename(a, "copy");
	archive_read_resumable(a, token, 0);
	archive_read_feed(a, f->data, 2048, false, fake_arm(b->f, &wait));
	ck_assert_int_eq(fake_wait(b->f, &wait), 0);
	archive_read_status(a, &st);
	archive_read_resumable(a, token, 7);
	archive_read_feed(a, f->data + 2048, bytes - 2048, bytes == f->bytes, fake_arm(b->f, &wait));
	ck_assert_int_eq(fake_wait(b->f, &wait), 0);
	archive_read_close(&a, fake_arm(b->f, &wait));
	ck_assert_int_eq(fake_wait(b->f, &wait), 0);
	return st.position;
}

static struct interrupted_import kept(struct vb *b)
{
	struct interrupted_import found = {0};

	(void)archive_resume_find(b->c, b->store, &found);
	return found;
}

/* The position is the count of bytes, and each part ends with a frame. */
static void feed_frames(struct vb *b, struct archive_read *a, const struct file *f, uint32_t end)
{
	struct archive_header h;
	struct fake_wait wait;

	for (uint32_t at = 0, bytes; at < end; at += bytes) {
		ck_assert_int_eq(archive_header_decode(f->data + at, &h), 0);
		bytes = ARCHIVE_HEADER_BYTES + h.head_bytes + h.payload_bytes;
		archive_read_resumable(a, "a", at + bytes);
		archive_read_feed(a, f->data + at, bytes, false, fake_arm(b->f, &wait));
		ck_assert_int_eq(fake_wait(b->f, &wait), 0);
	}
}

START_TEST(the_position_of_an_import_survives_a_power_cut_and_claims_only_stored_blocks)
{
	struct vb *source = source_open(30), *b = vb_open(31 + (uint64_t)_i, STORE_BYTES);
	const struct file *f = &files[0];
	char text[REQUEST_TEXT_BYTES];
	struct replica_volume staged[VOLUMES_MAX];
	uint64_t claimed = 0, stored = 0;
	struct archive_header h;
	struct archive_data data;
	struct archive_read *a;
	struct fake_wait wait;

	ck_assert_int_eq(export_to(source, "one", "", &files[0], text), 0);
	shut(&source);
	b->keep_staging = true;
	ck_assert_int_eq(archive_read_open(b->f->env, b->c, b->store, &a), 0);
	archive_read_rename(a, "copy");
	feed_frames(b, a, f, f->bytes / 8 * (uint32_t)(_i + 3));
	replica_stage_progress_save(replica_next_staging(b->store, NULL), fake_arm(b->f, &wait));
	ck_assert_int_eq(fake_wait(b->f, &wait), 0);
	fake_crash(b->f); /* first, because writes in flight use the import's buffers */
	archive_read_abandon(&a);
	vb_crash(b);
	vb_boot(b);
	ck_assert_int_eq(strcmp(kept(b).name, "copy"), 0);
	for (uint64_t at = 0; at < kept(b).position;
	     at += ARCHIVE_HEADER_BYTES + h.head_bytes + h.payload_bytes) {
		ck_assert_int_eq(archive_header_decode(f->data + at, &h), 0);
		if (h.kind == ARCHIVE_DATA &&
		    archive_data_decode(f->data + at + ARCHIVE_HEADER_BYTES, h.head_bytes,
					h.payload_bytes, &data) == 0)
			claimed += data.count * BLOCK_BYTES;
	}
	for (uint32_t i = replica_volumes(replica_next_staging(b->store, NULL), staged, VOLUMES_MAX);
	     i-- > 0;)
		stored += staged[i].used_bytes;
	ck_assert_uint_gt(kept(b).position, 0);
	ck_assert_uint_ge(stored, claimed);
	fake_run_for(b->f, 700 * SEC_NS); /* longer than a copy of an unknown group stays */
	ck_assert_uint_ne(kept(b).token, 0);
	shut(&b);
}
END_TEST

START_TEST(an_interrupted_import_is_kept_until_it_resumes_or_clients_need_its_space)
{
	struct vb *source = source_open(20), *b = vb_open(21, STORE_BYTES);
	const struct file *f = &files[0];
	char text[REQUEST_TEXT_BYTES];
	struct vb_client client;
	struct replica_volume staged;
	struct uuid first;

	ck_assert_int_eq(export_to(source, "one", "", &files[0], text), 0);
	shut(&source);
	vb_make(b, 2 * STORE_BYTES);
	ck_assert_uint_eq(import_resumable(b, "a", f, f->bytes / 2), 0);
	first = kept(b).group;
	fake_run_for(b->f, 700 * SEC_NS); /* longer than a copy of an unknown group stays */
	ck_assert_uint_eq(import_resumable(b, "a", f, 2049), 7);
	ck_assert_uint_eq(replica_volumes(replica_staging(b->store, &first), &staged, 1), 1);
	ck_assert_uint_gt(staged.used_bytes, VOLUME_BYTES / 8);
	ck_assert_uint_eq(import_resumable(b, "other", f, f->bytes / 2), 0);
	ck_assert_ptr_null(replica_staging(b->store, &first));

	first = kept(b).group;
	ck_assert_int_eq(vb_attach(b, "g/v", &client), 0);
	for (uint64_t off = 0; kept(b).token != 0; off += PART) {
		ck_assert_int_eq(vb_io(b, &client, VOLUME_WRITE, off, PART, bytes_now), 0);
		fake_run_for(b->f, 20 * MS_NS);
	}
	vb_detach(&client);
	ck_assert_ptr_null(replica_staging(b->store, &first));

	ck_assert_uint_eq(import_resumable(b, "a", f, f->bytes / 2), 0);
	first = kept(b).group;
	ck_assert_uint_eq(import_resumable(b, "a", f, f->bytes), 7);
	ck_assert_uint_eq(kept(b).token, 0);
	ck_assert_ptr_nonnull(replica_find(b->store, &first));
	shut(&b);
}
END_TEST

START_TEST(no_changed_or_cut_archive_is_imported)
{
	struct vb *a = vb_open(48, STORE_BYTES), *b = vb_open(49, STORE_BYTES);
	char text[REQUEST_TEXT_BYTES];
	struct vb_client c;
	struct file *f = &files[0];

	vb_make(a, VOLUME_BYTES);
	memset(bytes_now, 0x5c, sizeof(bytes_now));
	ck_assert_int_eq(vb_attach(a, "g/v", &c), 0);
	ck_assert_int_eq(vb_io(a, &c, VOLUME_WRITE, 8192, 4096, bytes_now), 0);
	vb_detach(&c);
	fake_run_for(a->f, MS_NS);
	ck_assert_int_eq(request(a, REQUEST_SNAPSHOT_CREATE, "g@one", false), 0);
	ck_assert_int_eq(export_to(a, "one", "", f, text), 0);
	ck_assert_uint_lt(f->bytes, 1500);
	for (uint32_t i = 0; i < f->bytes; i++) {
		f->data[i] ^= (uint8_t)(1u << i % 8);
		ck_assert_int_lt(import_from(b, f, 1u << 20, text), 0);
		ck_assert_str_ne(text, "");
		check_nothing(b);
		f->data[i] ^= (uint8_t)(1u << i % 8);
	}
	for (uint32_t cut = 0; cut < f->bytes; cut += 3) {
		const struct file part = {f->data, cut};

		ck_assert_int_eq(import_from(b, &part, 1u << 20, text), -ERR_CORRUPT);
		check_nothing(b);
	}
	f->data[f->bytes++] = 0; /* a byte behind the end */
	ck_assert_int_eq(import_from(b, f, 1u << 20, text), -ERR_CORRUPT);
	f->bytes--;
	check_nothing(b);
	ck_assert_int_eq(import_from(b, f, 1, text), 0); /* byte by byte */
	shut(&a);
	shut(&b);
}
END_TEST

Suite *make_suite(SRunner *runner)
{
	Suite *suite = suite_create("backup-archive");
	TCase *tcase = tcase_create("archive");

	tcase_set_timeout(tcase, 200);
	tcase_add_test(tcase, an_import_has_the_content_and_survives_a_power_cut);
	tcase_add_test(tcase, what_changed_is_imported_onto_its_base_and_only_there);
	tcase_add_test(tcase, an_orphan_and_its_snapshots_are_deleted_by_hand);
	tcase_add_test(tcase, a_group_that_is_served_or_has_other_data_is_not_imported_over);
	tcase_add_loop_test(tcase, the_position_of_an_import_survives_a_power_cut_and_claims_only_stored_blocks, 0, 3);
	tcase_add_test(tcase, an_interrupted_import_is_kept_until_it_resumes_or_clients_need_its_space);
	tcase_add_test(tcase, no_changed_or_cut_archive_is_imported);
	suite_add_tcase(suite, tcase);
	return suite;
}
