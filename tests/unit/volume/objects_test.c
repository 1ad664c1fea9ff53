/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Holders, labels, slot reuse and cloned volumes at one simulated site.
 *
 * The random test fills all but a few slots of two groups, so that nearly every create reuses one.  It
 * then mixes writes, clones, snapshots, rollbacks and power failures, mostly without letting destaging
 * catch up, and compares every volume with a model.
 */
#include <check.h>
#include <stdio.h>
#include <stdlib.h>

#include "engine/base/crc.h"
#include "engine/base/err.h"
#include "engine/shard/state/shard.h"
#include "engine/shard/volume/standby_lock.h"
#include "engine/store/labels.h"
#include "engine/store/snapshot.h"
#include "engine/store/state/store_state.h"
#include "engine/store/volume_create.h"
#include "tests/unit/store/check_bench.h"
#include "tests/unit/volume/volume_bench.h"

#define STORE_BYTES (256u << 20)
#define GROUPS 2u
#define VOLUMES 3u
#define SNAPSHOTS 3u
#define BLOCKS 8u
#define STRIDE_BYTES (100ull << 20) /* between modeled blocks, so that growth deepens the map */
#define STEPS 250u
#define SEEDS 8
#define NAME(field, ...) snprintf(field, sizeof(field), __VA_ARGS__)

struct image {
	uint32_t blocks; /* 0: the volume does not exist */
	uint32_t serial; /* the value of its label */
	uint8_t tags[BLOCKS];
};

struct group_image {
	bool exists, partial; /* of a snapshot */
	struct image volumes[VOLUMES];
};

struct model {
	struct vb *b;
	struct prng prng;
	struct conductor_request request;
	uint32_t serial;
	uint32_t g, v, s; /* the group, volume and snapshot of this step */
	struct group_image live[GROUPS], snapshots[GROUPS][SNAPSHOTS];
};

static uint32_t below(struct model *m, uint32_t count)
{
	return (uint32_t)prng_below(&m->prng, count);
}

static struct conductor_request *request(struct model *m, const struct request_kind *kind)
{
	struct conductor_request *r = memset(&m->request, 0, sizeof(m->request));

	r->kind = kind;
	if (kind == REQUEST_VOLUME_CREATE)
		volume_args(r)->block_bytes = BLOCK_BYTES;
	NAME(r->group, "g%u", m->g);
	if (strcmp(kind->arguments, "snapshot_args") == 0)
		NAME(r->name, "s%u", m->s);
	else
		NAME(r->name, "v%u", m->v);
	return r;
}

static void succeed(struct vb *b, struct conductor_request *r)
{
	int rc = vb_request(b, r);

	ck_assert_msg(rc == 0, "%s: %s: %s", r->kind->name, err_name(rc), r->text);
}

static void check_image(struct model *m, uint32_t v, const char *suffix, const struct image *want)
{
	char group[16], name[64];
	uint8_t data[BLOCK_BYTES];
	struct volume_info info;
	struct vb_client c;
	const char *serial;

	NAME(group, "g%u", m->g);
	NAME(name, "%s/v%u%s", group, v, suffix);
	ck_assert_int_eq(vb_attach(m->b, name, &c), want->blocks > 0 ? 0 : -ERR_NOT_FOUND);
	if (want->blocks == 0)
		return;
	volume_info(c.client.volume, &info);
	ck_assert_uint_eq(info.bytes, want->blocks * STRIDE_BYTES);
	serial = replica_label(conductor_replica(m->b->c, group), &info.uuid, "serial");
	ck_assert_msg(serial != NULL && strtoul(serial, NULL, 10) == want->serial, "label of %s",
		      name);
	for (uint32_t i = 0; i < want->blocks; i++) {
		ck_assert_int_eq(vb_io(m->b, &c, VOLUME_READ, i * STRIDE_BYTES, BLOCK_BYTES, data),
				 0);
		ck_assert_msg(data[0] == want->tags[i], "%s has %u in block %u, not %u", name,
			      data[0], i, want->tags[i]);
	}
	vb_detach(&c);
}

static void check_live(struct model *m)
{
	for (uint32_t v = 0; v < VOLUMES; v++)
		check_image(m, v, "", &m->live[m->g].volumes[v]);
}

static void check_snapshot(struct model *m)
{
	char suffix[16];

	NAME(suffix, "@s%u", m->s);
	for (uint32_t v = 0; v < VOLUMES; v++)
		check_image(m, v, suffix, &m->snapshots[m->g][m->s].volumes[v]);
	fake_run_for(m->b->f, MS_NS);
}

static void write_block(struct model *m)
{
	struct image *image = &m->live[m->g].volumes[m->v];
	uint8_t data[BLOCK_BYTES];
	struct vb_client c;
	uint32_t block;
	char name[32];

	if (image->blocks == 0)
		return;
	block = below(m, image->blocks);
	image->tags[block] = (uint8_t)(1 + below(m, 255));
	memset(data, image->tags[block], sizeof(data));
	NAME(name, "g%u/v%u", m->g, m->v);
	ck_assert_int_eq(vb_attach(m->b, name, &c), 0);
	ck_assert_int_eq(vb_io(m->b, &c, VOLUME_WRITE, block * STRIDE_BYTES, BLOCK_BYTES, data), 0);
	vb_detach(&c);
}

static void delete_volume(struct model *m)
{
	if (m->live[m->g].volumes[m->v].blocks > 0)
		succeed(m->b, request(m, REQUEST_VOLUME_DELETE));
	m->live[m->g].volumes[m->v] = (struct image){0};
}

/* Replace the volume by a clone of a random origin, or by an empty one if that does not exist. */
static void replace_volume(struct model *m)
{
	uint32_t g = below(m, GROUPS), v = below(m, VOLUMES), s = below(m, SNAPSHOTS + 1);
	struct image *image = &m->live[m->g].volumes[m->v];
	struct conductor_request *r;
	char serial[16];

	delete_volume(m);
	r = request(m, REQUEST_VOLUME_CREATE);
	*image = s < SNAPSHOTS ? m->snapshots[g][s].volumes[v] : m->live[g].volumes[v];
	if (image->blocks > 0) {
		NAME(volume_args(r)->origin.group, "g%u", g);
		NAME(volume_args(r)->origin.volume, "v%u", v);
		if (s < SNAPSHOTS)
			NAME(volume_args(r)->origin.snapshot, "s%u", s);
	}
	image->blocks += image->blocks < BLOCKS;
	image->serial = ++m->serial;
	volume_args(r)->bytes = image->blocks * STRIDE_BYTES;
	NAME(serial, "%u", image->serial);
	ck_assert(label_terms_add(&r->terms, TERM_SET, "serial", serial));
	succeed(m->b, r);
	write_block(m);
}

static void delete_snapshot(struct model *m)
{
	if (m->snapshots[m->g][m->s].exists)
		succeed(m->b, request(m, REQUEST_SNAPSHOT_DELETE));
	m->snapshots[m->g][m->s] = (struct group_image){0};
}

static void replace_snapshot(struct model *m)
{
	struct group_image *snapshot = &m->snapshots[m->g][m->s];
	struct conductor_request *r;

	delete_snapshot(m);
	r = request(m, REQUEST_SNAPSHOT_CREATE);
	if (m->live[m->g].volumes[m->v].blocks > 0 && below(m, 2) == 0) {
		char volume[16];

		NAME(volume, "v%u", m->v);
		snapshot->partial = label_terms_add(&r->terms, TERM_MEMBER, volume, "");
		snapshot->volumes[m->v] = m->live[m->g].volumes[m->v];
	} else {
		*snapshot = m->live[m->g];
	}
	snapshot->exists = true;
	succeed(m->b, r);
}

static void fail_power(struct model *m)
{
	vb_crash(m->b);
	vb_boot(m->b);
}

static void roll_back(struct model *m)
{
	const struct group_image *snapshot = &m->snapshots[m->g][m->s];

	if (!snapshot->exists || snapshot->partial)
		return;
	succeed(m->b, request(m, REQUEST_ROLLBACK));
	m->request.kind = REQUEST_SNAPSHOT_DELETE; /* of what the rollback has kept */
	succeed(m->b, &m->request);
	m->live[m->g] = *snapshot;
}

static void pause_briefly(struct model *m)
{
	fake_run_for(m->b->f, prng_below(&m->prng, MS_NS << below(m, 10)));
}

static struct model *model_open(uint64_t seed, uint32_t fillers)
{
	struct model *m = calloc(1, sizeof(*m));

	assert(m != NULL);
	m->b = vb_open(seed, STORE_BYTES);
	prng_init(&m->prng, seed, 0);
	for (m->g = 0; m->g < GROUPS; m->g++) {
		succeed(m->b, request(m, REQUEST_GROUP_CREATE));
		for (m->v = VOLUMES; m->v < VOLUMES + fillers; m->v++) {
			volume_args(request(m, REQUEST_VOLUME_CREATE))->bytes = BLOCK_BYTES;
			succeed(m->b, &m->request);
		}
	}
	m->g = m->v = 0;
	return m;
}

static void model_close(struct model *m)
{
	vb_shut(m->b);
	(void)check_bench_clean(m->b->f);
	vb_close(&m->b);
	free(m);
}

START_TEST(clones_and_reused_slots_match_the_model)
{
	static void (*const steps[])(struct model *) = {
		write_block,   write_block,	 replace_volume,   replace_volume,  replace_volume,
		delete_volume, replace_snapshot, replace_snapshot, delete_snapshot, roll_back,
		pause_briefly, fail_power,	 check_live,	   check_snapshot};
	struct model *m = model_open((uint64_t)_i + 1, VOLUMES_MAX - VOLUMES);

	for (uint32_t i = 0; i < STEPS; i++) {
		m->g = below(m, GROUPS);
		m->v = below(m, VOLUMES);
		m->s = below(m, SNAPSHOTS);
		steps[below(m, ARRAY_COUNT(steps))](m);
	}
	for (m->g = 0; m->g < GROUPS; m->g++) {
		const struct replica *r;

		check_live(m);
		for (m->s = 0; m->s < SNAPSHOTS; m->s++) {
			check_snapshot(m);
			delete_snapshot(m);
		}
		for (m->v = 0; m->v < VOLUMES; m->v++)
			delete_volume(m);
		fake_run_for(m->b->f, 5 * SEC_NS);
		r = conductor_replica(m->b->c, request(m, REQUEST_LABEL)->group);
		ck_assert_uint_eq(replica_snapshots(r, NULL, 0), 0);
		ck_assert_uint_eq(replica_labels(r)->count,
				  2); /* LABEL_EXTENDED, LABEL_ONE_WRITER */
	}
	model_close(m);
}
END_TEST

START_TEST(history_leads_past_clones_and_reused_slots)
{
	struct model *m = model_open(1, VOLUMES_MAX - VOLUMES);
	struct replica_status st;

	request(m, REQUEST_GROUP_SET);
	SET_GROUP_OPTION(&m->request, HISTORY)->history_s = 3600;
	succeed(m->b, &m->request);
	fake_run_for(m->b->f, SEC_NS);
	for (uint32_t i = 0; i < 150; i++) { /* more clones than a group has restore points */
		m->v = below(m, VOLUMES);
		m->s = below(m, SNAPSHOTS);
		replace_volume(m);
		delete_snapshot(m);
		replica_status(conductor_replica(m->b->c, "g0"), &st);
		m->snapshots[0][m->s] = m->live[0];
		m->snapshots[0][m->s].exists = true;
		write_block(m);
		snapshot_args(request(m, REQUEST_SNAPSHOT_CREATE))->at = SNAPSHOT_AT_LSN;
		snapshot_args(&m->request)->at_lsn = st.commit;
		succeed(m->b, &m->request);
		check_snapshot(m);
	}
	model_close(m);
}
END_TEST

/* Append a VOLUME record for slot 0 as a follower would, without committing it. */
static struct lsn append_volume(struct vb *b, struct replica *r, uint32_t op, uint8_t id,
				const struct record_extension *x)
{
	struct record_volume volume = {op, 0, {{id}}, STRIDE_BYTES, BLOCK_BYTES, "v"};
	struct record *rec = record_take(replica_records(r), b->f->env->bufs);
	uint8_t body[RECORD_BODY_BYTES_MAX];
	struct replica_status st;
	struct fake_wait w;

	replica_status(r, &st);
	record_seal(rec,
		    &(struct record_spec){.type = RECORD_VOLUME,
					  .group = st.group,
					  .begin = st.tail,
					  .prev_chain = st.tail_chain,
					  .body = body,
					  .body_bytes = record_extension_append(
						  x, body, record_volume_encode(&volume, body))});
	ck_assert_int_eq(replica_append(r, rec, fake_arm(b->f, &w)), 0);
	ck_assert_int_eq(fake_wait(b->f, &w), 0);
	record_unref(&rec);
	return (struct lsn){st.tail.v + BLOCK_BYTES};
}

START_TEST(an_uncommitted_clone_keeps_its_deleted_origin)
{
	alignas(BLOCK_BYTES) uint8_t data[BLOCK_BYTES];
	struct replica_read read = {.count = 1, .data = data};
	const struct uuid group = {
		{_i == 0 ? 0 : 255, 1}}; /* recovered before or after the origin */
	struct model *m = model_open(1, 0);
	struct record_extension x = {0};
	struct replica_volume origin;
	struct replica_status st;
	struct fake_wait w;
	struct lsn end;
	uint8_t tag;

	replace_volume(m);
	tag = m->live[0].volumes[0].tags[0];
	replace_snapshot(m);
	replica_status(conductor_replica(m->b->c, "g0"), &st);
	ck_assert_uint_eq(replica_volumes(conductor_replica(m->b->c, "g0"), &origin, 1), 1);
	x.origin = (struct volume_origin){st.group, snapshot_args(&m->request)->uuid, origin.uuid};
	replica_create(m->b->store, &group, "follower", fake_arm(m->b->f, &w));
	ck_assert_int_eq(fake_wait(m->b->f, &w), 0);
	fake_run_for(m->b->f, SEC_NS);
	end = append_volume(m->b, replica_find(m->b->store, &group), RECORD_VOLUME_CREATE, 1, &x);
	delete_snapshot(m);
	delete_volume(m);
	fail_power(m);
	fail_power(m);
	ck_assert_int_eq(replica_commit(replica_find(m->b->store, &group), end), 0);
	fake_arm_on(m->b->f->env, &w, &read.done);
	replica_read(replica_find(m->b->store, &group), &read);
	ck_assert_int_eq(fake_wait(m->b->f, &w), 0);
	ck_assert_uint_eq(data[0], tag);
	model_close(m);
}
END_TEST

START_TEST(a_late_resync_block_does_not_reach_the_next_volume_of_its_slot)
{
	alignas(BLOCK_BYTES) uint8_t data[BLOCK_BYTES] = {1};
	const struct replica_volume old = {0, {{1}}, "v", STRIDE_BYTES, BLOCK_BYTES};
	const struct replica_stage_spec spec = {
		.begin = {BLOCK_BYTES}, .volumes = &old, .volume_count = 1};
	const struct record_extension none = {0};
	const struct uuid group = {{1}};
	uint32_t crc = crc32c(data, sizeof(data));
	struct replica_import late = {.count = 1, .data = data, .crcs = &crc};
	struct model *m = model_open(1, 0);
	struct replica *staging;
	struct fake_wait w;
	struct lsn end;

	replace_volume(m); /* the store now admits extensions */
	replica_stage_begin(m->b->store, &group, "copy", &spec, &staging, fake_arm(m->b->f, &w));
	ck_assert_int_eq(fake_wait(m->b->f, &w), 0);
	(void)append_volume(m->b, staging, RECORD_VOLUME_DELETE, 1, &none);
	end = append_volume(m->b, staging, RECORD_VOLUME_CREATE, 2, &none);
	ck_assert_int_eq(replica_commit(staging, end), -ERR_AGAIN);
	fake_run_for(m->b->f, SEC_NS);
	ck_assert_int_eq(replica_commit(staging, end), 0);
	fake_arm_on(m->b->f->env, &w, &late.done);
	replica_stage_import(staging, &late);
	ck_assert_int_eq(fake_wait(m->b->f, &w), -ERR_NOT_FOUND);
	model_close(m);
}
END_TEST

static void add_holder(struct vb *b, const char *node, char ret_export[32])
{
	struct conductor_request r = {
		.kind = REQUEST_HOLDER, .object = OBJECT_VOLUME, .group = "g", .name = "v"};

	label_args(&r)->add = true;
	NAME(label_args(&r)->holder.node, "%s", node);
	succeed(b, &r);
	snprintf(ret_export, 32, "g/v+%.16s", label_args(&r)->holder.token);
}

/* Two holders take turns.  Two writes are in the journal at the release, and the others are queued. */
START_TEST(a_release_drops_only_the_writes_of_that_holder)
{
	struct conductor_request r = {
		.kind = REQUEST_HOLDER, .object = OBJECT_VOLUME, .group = "g", .name = "v"};
	const uint32_t gone = (uint32_t)_i, kept = 1 - gone;
	struct vb *b = vb_open(1, STORE_BYTES);
	uint8_t data[BLOCK_BYTES] = {1};
	struct vb_client clients[2], late;
	struct fake_wait changed;
	struct vb_io writes[8];
	char names[2][32];

	vb_make(b, 1u << 20);
	for (uint32_t i = 0; i < 2; i++) {
		add_holder(b, i == 0 ? "first" : "second", names[i]);
		ck_assert_int_eq(vb_attach(b, names[i], &clients[i]), 0);
	}
	for (uint64_t i = 0; i < ARRAY_COUNT(writes); i++) {
		vb_submit(b, &clients[i % 2], &writes[i], VOLUME_WRITE, i * BLOCK_BYTES,
			  BLOCK_BYTES, 0, data);
		fake_run_for(b->f, 1);
	}
	label_args(&r)->release = true;
	NAME(label_args(&r)->holder.node, "%s", gone == 0 ? "first" : "second");
	fake_arm_on(b->f->env, &changed, &r.done);
	conductor_submit(b->c, &r);
	fake_run_for(b->f, 1);
	ck_assert(vb_revoked(&clients[gone]) && !vb_revoked(&clients[kept]));
	ck_assert_int_eq(vb_attach(b, names[gone], &late), -ERR_SUSPENDED);
	ck_assert_int_eq(vb_attach(b, names[kept], &late), 0);
	vb_detach(&late);
	for (uint32_t i = 0; i < ARRAY_COUNT(writes); i++)
		ck_assert_int_eq(vb_io_end(b, &writes[i], NULL),
				 i < 2 || i % 2 == kept ? 0 : -ERR_CLOSED);
	vb_detach(&clients[gone]);
	ck_assert_int_eq(fake_wait(b->f, &changed), 0);
	vb_detach(&clients[kept]);
	vb_crash(b);
	vb_boot(b);
	ck_assert_int_eq(vb_attach(b, names[gone], &late), -ERR_PERMISSION);
	ck_assert_int_eq(vb_attach(b, names[kept], &late), 0);
	for (uint64_t i = 0; i < ARRAY_COUNT(writes); i++) {
		ck_assert_int_eq(vb_io(b, &late, VOLUME_READ, i * BLOCK_BYTES, BLOCK_BYTES, data),
				 0);
		ck_assert_uint_eq(data[0], i < 2 || i % 2 == kept);
	}
	vb_detach(&late);
	vb_shut(b);
	vb_close(&b);
}
END_TEST

/* Two writes are in the journal when the holder changes, and the others wait for a record. */
START_TEST(no_write_follows_the_change_of_holder)
{
	struct conductor_request r = {
		.kind = REQUEST_HOLDER, .object = OBJECT_VOLUME, .group = "g", .name = "v"};
	struct vb *b = vb_open(1, STORE_BYTES);
	uint8_t data[BLOCK_BYTES] = {1};
	struct vb_client old, next;
	struct fake_wait changed;
	struct vb_io writes[6];
	char name[32];

	NAME(label_args(&r)->holder.node, "next");
	vb_make(b, 1u << 20);
	fake_run_for(b->f, SEC_NS); /* for the record of LABEL_ONE_WRITER */
	ck_assert_int_eq(vb_attach(b, "g/v", &old), 0);
	for (uint64_t i = 0; i < ARRAY_COUNT(writes); i++) {
		vb_submit(b, &old, &writes[i], VOLUME_WRITE, i * BLOCK_BYTES, BLOCK_BYTES, 0, data);
		fake_run_for(b->f, 1);
	}
	fake_arm_on(b->f->env, &changed, &r.done);
	conductor_submit(b->c, &r);
	fake_run_for(b->f, 1);
	ck_assert(vb_revoked(&old));
	ck_assert_int_eq(vb_attach(b, "g/v", &next), -ERR_SUSPENDED);
	for (uint32_t i = 0; i < ARRAY_COUNT(writes); i++)
		ck_assert_int_eq(vb_io_end(b, &writes[i], NULL), i < 2 ? 0 : -ERR_CLOSED);
	fake_run_for(b->f, SEC_NS);
	ck_assert(!fake_fired(&changed));
	vb_detach(&old);
	ck_assert_int_eq(fake_wait(b->f, &changed), 0);
	vb_crash(b);
	vb_boot(b);
	ck_assert_int_eq(vb_attach(b, "g/v", &old), -ERR_PERMISSION);
	NAME(name, "g/v+%s", label_args(&r)->holder.token);
	ck_assert_int_eq(vb_attach(b, name, &next), 0);
	for (uint64_t i = 0; i < ARRAY_COUNT(writes); i++) {
		ck_assert_int_eq(vb_io(b, &next, VOLUME_READ, i * BLOCK_BYTES, BLOCK_BYTES, data),
				 0);
		ck_assert_uint_eq(data[0], i < 2);
	}
	vb_detach(&next);
	vb_shut(b);
	vb_close(&b);
}
END_TEST

/* The second run has the seeded bug, with which the earlier client stays. */
START_TEST(the_standby_lock_admits_only_its_token)
{
	struct conductor_request r = {.kind = REQUEST_LABEL, .group = "g"};
	struct conductor_request change = {
		.kind = REQUEST_VOLUME_DELETE, .group = "g", .name = "v", .from_client = true};
	struct vb *b = vb_open(1, STORE_BYTES);
	struct fake_wait locked;
	struct volume_info info;
	struct vb_client c;
	char lock[80];

	vb_make(b, 1u << 20);
	b->c->o.mutant = _i == 1 ? STANDBY_MUTANT_KEEP_CLIENTS : 0;
	ck_assert_int_eq(vb_attach(b, "g/v", &c), 0);
	volume_info(c.client.volume, &info);
	NAME(lock, "%s 0123456789abcdef", UUID_TEXT(&info.group));
	ck_assert(label_terms_add(&r.terms, TERM_SET, STANDBY_LOCK, lock));
	fake_arm_on(b->f->env, &locked, &r.done);
	conductor_submit(b->c, &r);
	fake_run_for(b->f, SEC_NS);
	ck_assert_int_eq(vb_revoked(&c), _i == 0);
	vb_detach(&c);
	ck_assert_int_eq(fake_wait(b->f, &locked), 0);
	vb_crash(b);
	vb_boot(b);
	ck_assert_int_eq(vb_attach(b, "g/v", &c), -ERR_NOT_FOUND);
	ck_assert_int_eq(vb_attach(b, "", &c), -ERR_PERMISSION);
	ck_assert_int_eq(vb_attach(b, "g/v+fedcba9876543210", &c), -ERR_PERMISSION);
	ck_assert_int_eq(vb_attach(b, "g/v+0123456789abcdef", &c), 0);
	vb_detach(&c);
	ck_assert_int_eq(vb_request(b, &change), -ERR_READONLY);
	NAME(change.standby_token, "fedcba9876543210");
	ck_assert_int_eq(vb_request(b, &change), -ERR_STALE);
	NAME(change.standby_token, "0123456789abcdef");
	succeed(b, &change);
	vb_shut(b);
	vb_close(&b);
}
END_TEST

START_TEST(one_of_concurrent_compare_and_sets_wins)
{
	struct model *m = model_open(1, 0);
	struct conductor_request r[4];
	struct fake_wait done[4];
	uint32_t lost = 0;

	for (uint32_t i = 0; i < ARRAY_COUNT(r); i++) {
		r[i] = (struct conductor_request){.kind = REQUEST_LABEL, .group = "g0"};
		ck_assert(label_terms_add(&r[i].terms, TERM_ABSENT, "lock", ""));
		ck_assert(label_terms_add(&r[i].terms, TERM_SET, "lock", "mine"));
		fake_arm_on(m->b->f->env, &done[i], &r[i].done);
		conductor_submit(m->b->c, &r[i]);
	}
	for (uint32_t i = 0; i < ARRAY_COUNT(r); i++)
		lost += fake_wait(m->b->f, &done[i]) == -ERR_STALE;
	ck_assert_uint_eq(lost, ARRAY_COUNT(r) - 1);
	model_close(m);
}
END_TEST

START_TEST(limits_are_refused_and_the_largest_label_set_is_durable)
{
	struct model *m = model_open(1, VOLUMES_MAX);
	char key[16], value[LABEL_VALUE_BYTES_MAX + 1] = "";
	uint32_t count = 0;

	volume_args(request(m, REQUEST_VOLUME_CREATE))->bytes = BLOCK_BYTES;
	ck_assert_int_eq(vb_request(m->b, &m->request), -ERR_FULL);
	memset(value, 'x', LABEL_VALUE_BYTES_MAX);
	for (uint32_t v = VOLUMES; v < VOLUMES + 10; v++) {
		do {
			request(m, REQUEST_LABEL)->object = OBJECT_VOLUME;
			NAME(m->request.name, "v%u", v);
			NAME(key, "%04u", count);
			ck_assert(label_terms_add(&m->request.terms, TERM_SET, key, value));
		} while (vb_request(m->b, &m->request) == 0 && ++count < 9999);
		ck_assert_int_eq(m->request.done.rc, -ERR_FULL);
		ck_assert(v > VOLUMES || count == 256);
	}
	ck_assert_uint_eq(count, (2u << 20) / (LABEL_OVERHEAD_BYTES + 4 + LABEL_VALUE_BYTES_MAX));
	fake_run_for(m->b->f, 5 * SEC_NS);
	fail_power(m);
	ck_assert_uint_eq(replica_labels(conductor_replica(m->b->c, "g0"))->count, count + 2);
	model_close(m);
}
END_TEST

int main(int argc, char **argv)
{
	Suite *suite = suite_create("volume-objects");
	TCase *tc = tcase_create("objects");
	SRunner *runner = srunner_create(suite);
	int failed;

	tcase_set_timeout(tc, 120);
	tcase_add_loop_test(tc, clones_and_reused_slots_match_the_model, 0,
			    argc > 1 ? (int)strtol(argv[1], NULL, 10) : SEEDS);
	tcase_add_test(tc, history_leads_past_clones_and_reused_slots);
	tcase_add_loop_test(tc, an_uncommitted_clone_keeps_its_deleted_origin, 0, 2);
	tcase_add_test(tc, a_late_resync_block_does_not_reach_the_next_volume_of_its_slot);
	tcase_add_loop_test(tc, a_release_drops_only_the_writes_of_that_holder, 0, 2);
	tcase_add_test(tc, no_write_follows_the_change_of_holder);
	tcase_add_loop_test(tc, the_standby_lock_admits_only_its_token, 0, 2);
	tcase_add_test(tc, one_of_concurrent_compare_and_sets_wins);
	tcase_add_test(tc, limits_are_refused_and_the_largest_label_set_is_durable);
	suite_add_tcase(suite, tc);
	srunner_run_all(runner, CK_NORMAL);
	failed = srunner_ntests_failed(runner);
	srunner_free(runner);
	return failed != 0;
}
