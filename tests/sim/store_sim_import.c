/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Imports that share blocks and leaves with the simulated group and with each other.
 *
 * We read a range of a live volume and import it, with a few blocks changed, into several volumes of a
 * staging replica at once.  Some changes keep the CRC32C.  The group goes on being written, destaged
 * and snapshotted meanwhile, and the power can fail.  The copies must read back as they were imported,
 * the ordinary checks cover the group, and the offline check covers the reference counts.
 */
#include <stdlib.h>
#include <string.h>

#include "engine/base/checksum.h"
#include "engine/base/err.h"
#include "tests/sim/store_sim.h"

#define COPIES 3u
#define BLOCKS_MAX 256u
#define RANGE_BYTES ((size_t)BLOCKS_MAX * BLOCK_BYTES)
#define ACTIONS_MAX 60u

struct ss_import {
	alignas(BLOCK_BYTES) uint8_t data[COPIES][RANGE_BYTES];
	uint8_t read[RANGE_BYTES];
	uint32_t crcs[COPIES][BLOCKS_MAX];
	struct replica_volume volumes[COPIES];
	struct replica_stage_spec spec;
	struct replica *staging;
	struct replica_import imports[COPIES];
	struct replica_read rd;
	struct op op;
};

static const struct uuid copy_group = {{0x69}};

static void nothing_step(struct op *op)
{
	(void)op;
}

static bool well(const struct ss *s)
{
	return !s->down && !s->failed && !store_is_failed(s->store);
}

static int range_read(struct ss *s, struct replica *r, uint32_t slot)
{
	struct ss_import *x = s->import;

	x->rd = (struct replica_read){
		.volume = slot, .block = x->rd.block, .count = x->rd.count, .data = x->read};
	op_init(&s->wait.op, s->env->ready, nothing_step);
	completion_arm(&x->rd.done, &s->wait.op, 1);
	replica_read(r, &x->rd);
	(void)ss_wait(s, "a read beside an import");
	return well(s) ? x->rd.done.rc : -ERR_FAILED;
}

/* Read a range that begins near a written block; returns the size of its volume, or 0. */
static uint64_t range_choose(struct ss *s)
{
	uint32_t slot = (uint32_t)prng_below(&s->prng, MODEL_VOLUMES_MAX);
	const struct model_volume *v;
	uint64_t block, end;

	for (uint32_t i = 0; i < MODEL_VOLUMES_MAX && !s->m->volumes[slot].exists; i++)
		slot = (slot + 1) % MODEL_VOLUMES_MAX;
	v = &s->m->volumes[slot];
	if (!v->exists)
		return 0;
	for (block = prng_below(&s->prng, v->blocks); block < v->blocks && v->ids[block] == 0;)
		block++;
	if (block == v->blocks)
		return 0;
	block -= block % BLOCKS_MAX;
	end = block + BLOCKS_MAX < v->blocks ? block + BLOCKS_MAX : v->blocks;
	s->import->rd.block = block;
	s->import->rd.count = (uint32_t)(end - block);
	return range_read(s, s->r, slot) == 0 ? v->blocks * BLOCK_BYTES : 0;
}

static void copy_import(struct ss *s, uint32_t copy)
{
	static const uint8_t polynomial[] = {0xf1, 0x76, 0xec, 0x05, 0x01}; /* keeps the CRC32C */
	struct ss_import *x = s->import;
	uint32_t count = x->rd.count;
	enum checksum_kind kind = s->mixed_checksums && copy > 0 ? CHECKSUM_CRC32C : CHECKSUM_XXH3;

	memcpy(x->data[copy], x->read, (size_t)count * BLOCK_BYTES);
	for (uint64_t n = prng_below(&s->prng, 2) * prng_below(&s->prng, 24); n > 0; n--) {
		uint8_t *block = x->data[copy] + prng_below(&s->prng, count) * BLOCK_BYTES;

		for (size_t i = 0; i < (n % 2 == 0 ? sizeof(polynomial) : 1); i++)
			block[100 + i] ^= polynomial[i];
	}
	for (uint32_t i = 0; i < count; i++)
		x->crcs[copy][i] = block_checksum(kind, x->data[copy] + (size_t)i * BLOCK_BYTES);
	x->imports[copy] = (struct replica_import){.volume = copy,
						   .block = x->rd.block,
						   .count = count,
						   .over = prng_below(&s->prng, 2) == 0,
						   .data = x->data[copy],
						   .crcs = x->crcs[copy]};
	completion_arm(&x->imports[copy].done, &x->op, 1u << copy);
	replica_stage_import(x->staging, &x->imports[copy]);
}

static void others_act(struct ss *s)
{
	for (uint64_t n = prng_below(&s->prng, ACTIONS_MAX); n > 0 && well(s); n--)
		ss_action(s);
}

static void copies_check(struct ss *s)
{
	struct ss_import *x = s->import;
	uint64_t end = s->w->now + 300 * SEC_NS;

	while (x->op.waits != 0 && !s->down && !s->failed && s->w->now < end)
		ss_run(s, MS_NS);
	if (x->op.waits != 0 && !s->down)
		ss_fail(s, "an import does not end");
	others_act(s);
	for (uint32_t i = 0; i < COPIES && well(s); i++) {
		int rc = x->imports[i].done.rc;

		if (rc == -ERR_FULL)
			continue;
		rc = rc < 0 ? rc : range_read(s, x->staging, i);
		if (well(s) && rc < 0)
			ss_fail(s, "an import, or a read of it, answered %s", err_name(rc));
		else if (well(s) &&
			 memcmp(x->read, x->data[i], (size_t)x->rd.count * BLOCK_BYTES) != 0)
			ss_fail_data(s, "an imported block reads back differently");
		s->kinds[SS_IMPORTS]++;
	}
}

static void copies_make(struct ss *s)
{
	struct ss_import *x = s->import;
	uint64_t bytes = range_choose(s);
	int rc;

	if (bytes == 0)
		return;
	for (uint32_t i = 0; i < COPIES; i++)
		x->volumes[i] = (struct replica_volume){.slot = i,
							.uuid = {{0x69, (uint8_t)(1 + i)}},
							.name = {(char)('a' + i)},
							.bytes = bytes,
							.block_bytes = BLOCK_BYTES};
	x->spec = (struct replica_stage_spec){.volumes = x->volumes, .volume_count = COPIES};
	replica_stage_begin(s->store, &copy_group, "copy", &x->spec, &x->staging, ss_arm(s));
	rc = ss_wait(s, "replica_stage_begin");
	if (rc < 0 || !well(s))
		return;
	op_init(&x->op, s->env->ready, nothing_step);
	for (uint32_t i = 0; i < COPIES; i++)
		copy_import(s, i);
	others_act(s);
	copies_check(s);
	if (!well(s) || prng_below(&s->prng, 2) == 0)
		return; /* it stays until the next copy, close or crash */
	replica_stage_discard(s->store, &copy_group, ss_arm(s));
	(void)ss_wait(s, "replica_stage_discard");
}

void ss_import_action(struct ss *s)
{
	if (s->importing || !well(s) || replica_is_restoring(s->r))
		return;
	if (s->import == NULL)
		s->import = aligned_alloc(BLOCK_BYTES, sizeof(*s->import));
	assert(s->import != NULL);
	s->importing = true;
	copies_make(s);
	s->importing = false;
}
