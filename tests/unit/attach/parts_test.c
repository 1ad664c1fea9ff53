/* SPDX-License-Identifier: Apache-2.0 */
/* The client's half of the protocol: what it says, what it believes, and in which order requests may leave. */
#include <stdio.h>
#include <string.h>

#include "engine/base/err.h"
#include "tests/lib/test_main.h"
#include "tools/lib/attach/answer.h"
#include "tools/lib/attach/errand.h"
#include "tools/lib/attach/talk.h"

#define SAMPLE_UUID "00000000-0000-4000-8000-000000000009"

static uint8_t bytes[8192], out[TALK_OUT_BYTES];
static struct cursor in, said;
static struct talk talk;

static void greet_as(bool tls)
{
	const struct uuid session = {{1}};

	talk_init(&talk, "pg/db", &session, 3, tls);
	cursor_init(&in, bytes, sizeof(bytes));
	cursor_init(&said, out, sizeof(out));
	put_u64_be(&in, NBD_MAGIC);
	put_u64_be(&in, NBD_OPTION_MAGIC);
	put_u16_be(&in, NBD_FLAG_FIXED_NEWSTYLE);
}

static void greet(void)
{
	greet_as(false);
}

static void put_info(uint16_t kind, const void *data, uint32_t n)
{
	nbd_put_rep(&in, NBD_OPT_GO, NBD_REP_INFO, 2 + n);
	put_u16_be(&in, kind);
	put_bytes(&in, data, n);
}

/* What a site answers to everything that is asked. */
static void answers(const char *description)
{
	static const uint8_t export[] = {0, 0, 0, 0, 0, 0, 0x10, 0, 0, 1};
	static const uint8_t blocks[] = {0, 0, 2, 0, 0, 0, 16, 0, 2, 0, 0, 0};

	nbd_put_rep(&in, NBD_OPT_EXTENDED_HEADERS, NBD_REP_ACK, 0);
	nbd_put_rep(&in, NBD_OPT_SET_META_CONTEXT, NBD_REP_META_CONTEXT, 4 + 15);
	put_u32_be(&in, 42);
	put_bytes(&in, "base:allocation", 15);
	nbd_put_rep(&in, NBD_OPT_SET_META_CONTEXT, NBD_REP_ACK, 0);
	put_info(NBD_INFO_DESCRIPTION, description, (uint32_t)strlen(description));
	put_info(NBD_INFO_BLOCK_SIZE, blocks, sizeof(blocks));
	put_info(NBD_INFO_EXPORT, export, sizeof(export));
	nbd_put_rep(&in, NBD_OPT_GO, NBD_REP_ACK, 0);
}

/* All that was put, `most` bytes at a time. */
static void hear(uint32_t most)
{
	uint32_t end = (uint32_t)(in.at - bytes), at = 0, used;

	for (uint32_t have = 0; have < end;) {
		have = have + most < end ? have + most : end;
		do {
			used = talk_step(&talk, bytes + at, have - at, &said);
			at += used;
		} while (used > 0);
	}
}

/* Neither the volume's name nor the session's is said in clear, and no answer to them is taken. */
START_TEST(with_tls_nothing_else_is_said_before)
{
	greet_as(true);
	hear(1);
	ck_assert_int_eq(talk.state, TALK_CLEAR);
	ck_assert_uint_eq((size_t)(said.at - out), NBD_CLIENT_FLAGS_BYTES + NBD_OPTION_BYTES);
	greet_as(true);
	nbd_put_rep(&in, NBD_OPT_STARTTLS, NBD_REP_ACK, 0);
	hear(7);
	ck_assert_int_eq(talk.state, TALK_SEAL);
	cursor_init(&said, out, sizeof(out));
	talk_sealed(&talk, &said);
	cursor_init(&in, bytes, sizeof(bytes));
	answers("twinshore volume " SAMPLE_UUID " content 12");
	hear(100);
	ck_assert_int_eq(talk.state, TALK_READY);
}
END_TEST

START_TEST(who_cannot_or_does_more_than_tls_is_refused)
{
	greet_as(true);
	nbd_put_rep(&in, NBD_OPT_STARTTLS, NBD_REP_ERR_UNSUP, 0);
	hear(100);
	ck_assert_int_eq(talk.state, TALK_REFUSED);
	ck_assert_ptr_nonnull(strstr(talk.message, "does not offer TLS"));
	greet_as(true);
	nbd_put_rep(&in, NBD_OPT_STARTTLS, NBD_REP_ACK, 0);
	answers("twinshore volume " SAMPLE_UUID " content 12");
	hear(sizeof(bytes));
	ck_assert_int_eq(talk.state, TALK_REFUSED);
	greet_as(true);
	answers("twinshore volume " SAMPLE_UUID " content 12");
	hear(100);
	ck_assert_int_eq(talk.state, TALK_REFUSED);
	greet();
	nbd_put_rep(&in, NBD_OPT_GO, NBD_REP_ERR_TLS_REQD, 0);
	hear(100);
	ck_assert_ptr_nonnull(strstr(talk.message, "--tls-certs"));
}
END_TEST

START_TEST(the_talk_ends_with_the_volume_known_however_the_bytes_come)
{
	for (uint32_t most = 1; most < 400; most += 13) {
		greet();
		answers("twinshore volume " SAMPLE_UUID " content 12");
		hear(most);
		ck_assert_int_eq(talk.state, TALK_READY);
		ck_assert_uint_eq(talk.export.bytes, 4096);
		ck_assert_uint_eq(talk.export.block_bytes, 512);
		ck_assert_uint_eq(talk.export.content, 12);
		ck_assert_uint_eq(talk.export.uuid.b[15], 9);
		ck_assert_uint_eq(talk.map_id, 42);
		ck_assert_ptr_nonnull(memmem(out, sizeof(out), "&slot=0&gen=3", 13));
	}
}
END_TEST

START_TEST(a_refusal_is_told_in_the_words_of_the_site)
{
	greet();
	nbd_put_rep(&in, NBD_OPT_EXTENDED_HEADERS, NBD_REP_ACK, 0);
	nbd_put_rep(&in, NBD_OPT_GO, NBD_REP_ERR_POLICY, 8);
	put_bytes(&in, "ask\x1bwest", 8);
	hear(1000);
	ck_assert_int_eq(talk.state, TALK_REFUSED);
	ck_assert_uint_eq(talk.refusal, NBD_REP_ERR_POLICY);
	ck_assert_str_eq(talk.message, "ask?west");
}
END_TEST

START_TEST(another_server_is_not_taken_for_a_site)
{
	static const char *const descriptions[] = {"", "a disk", "twinshore volume " SAMPLE_UUID,
						   "twinshore volume " SAMPLE_UUID " content x",
						   "twinshore volume 00000000 content 1"};

	for (uint32_t i = 0; i < sizeof(descriptions) / sizeof(descriptions[0]); i++) {
		greet();
		answers(descriptions[i]);
		hear(1000);
		ck_assert_int_eq(talk.state, TALK_REFUSED);
	}
	greet();
	bytes[0] = 'x';
	hear(1000);
	ck_assert_int_eq(talk.state, TALK_REFUSED);
	greet();
	nbd_put_rep(&in, NBD_OPT_GO, NBD_REP_INFO, UINT32_MAX);
	hear(1000);
	ck_assert_int_eq(talk.state, TALK_REFUSED);
}
END_TEST

static int chunk(uint16_t flags, uint16_t type, uint32_t length, struct answer *a)
{
	const struct nbd_request r = {.cookie = 77, .offset = 4096};
	struct cursor c;

	memset(bytes, 0, sizeof(bytes));
	cursor_init(&c, bytes, sizeof(bytes));
	nbd_put_chunk(&c, true, &r, flags, type, length);
	put_u64_be(&c, 0x0000000500000002ull);
	return answer_take(bytes, 32 + length, a);
}

START_TEST(a_chunk_is_taken_whole_or_not_at_all)
{
	struct answer a;

	ck_assert_int_eq(chunk(1, NBD_CHUNK_NONE, 0, &a), 32);
	ck_assert(a.last && a.cookie == 77);
	ck_assert_int_eq(answer_take(bytes, 31, &a), 0);
	ck_assert_int_eq(chunk(0, NBD_CHUNK_NONE, 0, &a), -ERR_PROTOCOL);
	ck_assert_int_eq(chunk(1, NBD_CHUNK_OFFSET_DATA, 108, &a), 40);
	ck_assert_uint_eq(a.bytes, 100);
	ck_assert_int_eq(chunk(1, NBD_CHUNK_OFFSET_DATA, 8, &a), -ERR_PROTOCOL);
	ck_assert_int_eq(chunk(1, NBD_CHUNK_OFFSET_HOLE, 12, &a), 44);
	ck_assert_int_eq(chunk(1, NBD_CHUNK_OFFSET_HOLE, 13, &a), -ERR_PROTOCOL);
	ck_assert_int_eq(chunk(1, NBD_CHUNK_BLOCK_STATUS_EXT, 8 + 32, &a), 72);
	ck_assert_uint_eq(a.count, 2);
	ck_assert_int_eq(chunk(1, NBD_CHUNK_BLOCK_STATUS_EXT, 8 + 16, &a), -ERR_PROTOCOL);
	ck_assert_int_eq(chunk(1, NBD_CHUNK_ERROR, 6, &a), 38);
	ck_assert_uint_eq(a.error, 5);
	ck_assert_int_eq(chunk(1, 99, 8, &a), -ERR_PROTOCOL);
	bytes[0] = 0;
	ck_assert_int_eq(answer_take(bytes, 40, &a), -ERR_PROTOCOL);
}
END_TEST

START_TEST(what_was_sent_is_sent_again_in_order_and_late_changes_wait)
{
	static struct volume_io io[4];
	static struct errands q;
	const struct mono_ns now = {1};
	struct errand *e[4];

	errands_init(&q);
	io[0] = (struct volume_io){.kind = VOLUME_WRITE, .off = 0, .bytes = 8192};
	io[1] = (struct volume_io){.kind = VOLUME_TRIM, .off = 4096, .bytes = 1ull << 33};
	io[2] = (struct volume_io){.kind = VOLUME_READ, .off = 1ull << 32, .bytes = 1};
	io[3] = (struct volume_io){.kind = VOLUME_FLUSH};
	for (uint32_t i = 0; i < 4; i++) {
		errands_add(&q, &io[i]);
		e[i] = (struct errand *)(void *)io[i].private;
	}
	ck_assert_ptr_eq(errands_send(&q, now), e[0]);
	ck_assert_ptr_eq(errands_send(&q, now), e[3]);
	ck_assert_ptr_null(errands_send(&q, now));
	ck_assert_ptr_null(errands_find(&q, e[1]->number));
	errands_again(&q);
	ck_assert_ptr_null(errands_find(&q, e[0]->number));
	ck_assert_ptr_eq(errands_send(&q, now), e[0]);
	errands_remove(&q, e[0]);
	ck_assert_ptr_eq(errands_send(&q, now), e[3]);
	ck_assert_ptr_eq(errands_send(&q, now), e[1]);
	ck_assert_ptr_null(errands_send(&q, now));
	errands_remove(&q, e[1]);
	ck_assert_ptr_eq(errands_send(&q, now), e[2]);
	errands_remove(&q, e[2]);
	errands_remove(&q, e[3]);
	ck_assert_uint_eq(q.count, 0);
	ck_assert_uint_eq(errands_oldest(&q).v, UINT64_MAX);
}
END_TEST

Suite *make_suite(SRunner *runner)
{
	Suite *s = suite_create("attach_parts");
	TCase *tc = tcase_create("parts");

	suite_add_tcase(s, tc);
	tcase_add_test(tc, the_talk_ends_with_the_volume_known_however_the_bytes_come);
	tcase_add_test(tc, a_refusal_is_told_in_the_words_of_the_site);
	tcase_add_test(tc, with_tls_nothing_else_is_said_before);
	tcase_add_test(tc, who_cannot_or_does_more_than_tls_is_refused);
	tcase_add_test(tc, another_server_is_not_taken_for_a_site);
	tcase_add_test(tc, a_chunk_is_taken_whole_or_not_at_all);
	tcase_add_test(tc, what_was_sent_is_sent_again_in_order_and_late_changes_wait);
	return s;
}
