/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Fetching a corrupt block from a peer.
 *
 * A matching XXH3 checksum identifies a block, but a CRC32C does not: a peer that lags or leads can
 * have another version with the same one.  Such a block is accepted only from the same snapshot, or if
 * the version that the peer states overlaps ours (proto/block_version.h).
 *
 * An older peer states no version.  We then fetch the block again between two questions for the peer's
 * commit LSN.  Both answers must lie in the range of LSNs over which we have seen our block unchanged.
 * A pause on either side lets the site that follows catch up, so that this also succeeds under load.
 */
#include "engine/shard/core/repair_fetch.h"

#include "engine/base/err.h"
#include "engine/base/seeded_bug.h"

#define QUESTION_BASE (1ull << 62) /* apart from the questions of promotions and surveys */
#define QUESTION_STEP 256u

enum { WAIT_BLOCK = 1, WAIT_TIMER = 2 };

static void finish(struct block_fetch *f, int rc)
{
	f->phase = FETCH_IDLE;
	completion_fire(&f->done, rc);
}

static void wait_in(struct block_fetch *f, enum fetch_phase phase, uint64_t wait_ns)
{
	f->phase = phase;
	f->timer.deadline.v = clock_now(f->c->env->clock).v + wait_ns;
	completion_arm(&f->timer.done, &f->op, WAIT_TIMER);
	clock_timer_arm(f->c->env->clock, &f->timer);
}

static void ask_for_block(struct block_fetch *f, enum fetch_phase phase)
{
	int rc;

	f->phase = phase;
	completion_arm(&f->out.done, &f->op, WAIT_BLOCK);
	rc = f->c->repl != NULL ? repl_repair_ask(f->c->repl, f->link, &f->out) : -ERR_CLOSED;
	if (rc < 0)
		completion_fire(&f->out.done, rc);
}

static void ask_for_position(struct block_fetch *f, enum fetch_phase phase)
{
	struct link_tail tail = {.group = f->request->group};
	struct link_msg m = {.kind = LINK_TAIL_ASK, .tail = &tail};

	f->question += QUESTION_STEP;
	tail.question = f->question;
	if (f->c->repl == NULL || repl_link_send(f->c->repl, f->link, &m) < 0)
		finish(f, -ERR_CLOSED);
	else
		wait_in(f, phase, REPL_REPAIR_NS);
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

static bool positions_prove_version(const struct block_fetch *f)
{
	struct replica *r = own_replica(f);

	return r != NULL && f->before.incarnation != 0 &&
	       f->before.incarnation == f->after.incarnation &&
	       f->before.commit.v >= f->request->version.last.v &&
	       f->after.commit.v <= own_version(f, r).last.v &&
	       replica_shares_history(r, &f->before.epoch, f->before.commit) &&
	       replica_shares_history(r, &f->after.epoch, f->after.commit);
}

static void take_block(struct block_fetch *f)
{
	const struct repair_request *q = f->request;

	if (f->out.done.rc < 0 || q->checksum == CHECKSUM_XXH3 || !uuid_is_nil(&f->out.snapshot) ||
	    SEEDED_BUG(f->c->o.store_mutant, STORE_MUTANT_REPAIR_ANY_VERSION))
		finish(f, f->out.done.rc);
	else if (block_version_is_known(&q->version) && !block_version_is_known(&f->out.version))
		wait_in(f, FETCH_PEER_CATCHES_UP, REPAIR_COMMIT_PAUSE_NS);
	else
		finish(f, stated_version_is_same(f) ? 0 : -ERR_NOT_FOUND);
}

static void fetch_step(struct op *op)
{
	struct block_fetch *f = container_of(op, struct block_fetch, op);

	if (op->waits != 0)
		return;
	switch (f->phase) {
	case FETCH_IDLE:
		break;
	case FETCH_BLOCK:
		take_block(f);
		break;
	case FETCH_PEER_CATCHES_UP:
		ask_for_position(f, FETCH_POSITION_BEFORE);
		break;
	case FETCH_POSITION_BEFORE:
		ask_for_block(f, FETCH_BLOCK_AGAIN);
		break;
	case FETCH_BLOCK_AGAIN:
		if (f->out.done.rc < 0)
			finish(f, f->out.done.rc);
		else
			ask_for_position(f, FETCH_POSITION_AFTER);
		break;
	case FETCH_POSITION_AFTER:
		wait_in(f, FETCH_SITE_CATCHES_UP,
			positions_prove_version(f) ? 0 : REPAIR_COMMIT_PAUSE_NS);
		break;
	case FETCH_SITE_CATCHES_UP:
		finish(f, positions_prove_version(f) ? 0 : -ERR_NOT_FOUND);
		break;
	}
}

void block_fetch_init(struct block_fetch *f, struct conductor *c, uint32_t number)
{
	assert(number < QUESTION_STEP);
	*f = (struct block_fetch){.c = c, .question = QUESTION_BASE + number};
	op_init(&f->op, c->env->ready, fetch_step);
}

void block_fetch_start(struct block_fetch *f, struct repair_request *request, uint32_t link,
		       bool live)
{
	assert(f->phase == FETCH_IDLE && completion_armed(&f->done));
	f->request = request;
	f->link = link;
	f->before = f->after = (struct peer_position){0};
	f->out = (struct repl_repair){.group = request->group,
				      .snapshot = live ? (struct uuid){{0}} : request->snapshot,
				      .volume = request->volume,
				      .crc = request->crc,
				      .block = request->block,
				      .data = request->data};
	ask_for_block(f, FETCH_BLOCK);
}

void block_fetch_cancel(struct block_fetch *f)
{
	if (timer_armed(&f->timer))
		clock_timer_disarm(f->c->env->clock, &f->timer);
	repl_repair_cancel(&f->out);
	op_unqueue(&f->op);
	f->phase = FETCH_IDLE;
}

bool block_fetch_tail_told(struct block_fetch *f, const struct link_tail *tail)
{
	struct peer_position *position = f->phase == FETCH_POSITION_BEFORE ? &f->before : &f->after;

	if (tail->question != f->question || !timer_armed(&f->timer) ||
	    (f->phase != FETCH_POSITION_BEFORE && f->phase != FETCH_POSITION_AFTER))
		return false;
	if (tail->known && !tail->has_hole && tail->epoch_count > 0)
		*position = (struct peer_position){tail->incarnation, tail->commit,
						   tail->epochs[tail->epoch_count - 1].epoch};
	clock_timer_disarm(f->c->env->clock, &f->timer); /* which ends the wait */
	return true;
}
