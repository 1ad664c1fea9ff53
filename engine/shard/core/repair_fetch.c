/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Fetching a corrupt block from a peer.
 *
 * A matching XXH3 checksum identifies a block, but a CRC32C does not: a peer that lags or leads can
 * have another version with the same one.  Such a block is accepted only from the same snapshot, or if
 * the version that the peer states overlaps ours (proto/block_version.h).
 *
 * The peer states no version if a write met its read, and is then asked again.
 */
#include "engine/shard/core/repair_fetch.h"

#include "engine/base/err.h"
#include "engine/base/seeded_bug.h"

#define ATTEMPTS 3u

enum { WAIT_BLOCK = 1 };

static void finish(struct block_fetch *f, int rc)
{
	f->attempts = 0;
	completion_fire(&f->done, rc);
}

static void ask_for_block(struct block_fetch *f)
{
	int rc;

	f->attempts++;
	completion_arm(&f->out.done, &f->op, WAIT_BLOCK);
	rc = f->c->repl != NULL ? repl_repair_ask(f->c->repl, f->link, &f->out) : -ERR_CLOSED;
	if (rc < 0)
		completion_fire(&f->out.done, rc);
}

/* The requested version, widened up to now if the block is still unchanged. */
static struct block_version own_version(const struct block_fetch *f, struct replica *r)
{
	struct block_version version = f->request->version;

	(void)replica_block_version_extend(r, f->request->volume, f->request->block, &version);
	return version;
}

/* The replica with the requested version's history; it is the staging one during a resync. */
static struct replica *own_replica(const struct block_fetch *f)
{
	const struct repair_request *q = f->request;
	struct replica *replicas[] = {replica_find(f->c->store, &q->group),
				      replica_staging(f->c->store, &q->group)};

	for (uint32_t i = 0; i < ARRAY_COUNT(replicas); i++)
		if (replicas[i] != NULL &&
		    replica_shares_history(replicas[i], &q->version.epoch, q->version.last))
			return replicas[i];
	return NULL;
}

static bool stated_version_is_same(const struct block_fetch *f)
{
	const struct block_version *theirs = &f->out.version;
	struct replica *r = own_replica(f);
	struct block_version own;

	if (r == NULL)
		return false;
	own = own_version(f, r);
	return block_versions_overlap(&own, theirs) &&
	       replica_shares_history(r, &theirs->epoch, lsn_min(own.last, theirs->last));
}

static void fetch_step(struct op *op)
{
	struct block_fetch *f = container_of(op, struct block_fetch, op);
	const struct repair_request *q = f->request;

	if (op->waits != 0 || f->attempts == 0)
		return; /* wait: the answer, or a request */
	if (f->out.done.rc < 0 || q->checksum == CHECKSUM_XXH3 || !uuid_is_nil(&f->out.snapshot) ||
	    SEEDED_BUG(f->c->o.store_mutant, STORE_MUTANT_REPAIR_ANY_VERSION))
		finish(f, f->out.done.rc);
	else if (block_version_is_known(&q->version) && !block_version_is_known(&f->out.version) &&
		 f->attempts < ATTEMPTS)
		ask_for_block(f);
	else
		finish(f, stated_version_is_same(f) ? 0 : -ERR_NOT_FOUND);
}

void block_fetch_init(struct block_fetch *f, struct conductor *c)
{
	*f = (struct block_fetch){.c = c};
	op_init(&f->op, c->env->ready, fetch_step);
}

void block_fetch_start(struct block_fetch *f, struct repair_request *request, uint32_t link,
		       bool live)
{
	assert(f->attempts == 0 && completion_armed(&f->done));
	f->request = request;
	f->link = link;
	f->out = (struct repl_repair){.group = request->group,
				      .snapshot = live ? (struct uuid){{0}} : request->snapshot,
				      .volume = request->volume,
				      .crc = request->crc,
				      .block = request->block,
				      .data = request->data};
	ask_for_block(f);
}

void block_fetch_cancel(struct block_fetch *f)
{
	repl_repair_cancel(&f->out);
	op_unqueue(&f->op);
	f->attempts = 0;
}
