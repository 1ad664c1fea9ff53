/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A shipment to a replica in stream mode.
 *
 * ship.c sends a round like any snapshot, but the snapshot's record and the group's labels are captured when it
 * is taken.  The round can thus be resumed after the journal has been trimmed, and its labels are never newer than
 * its data.  The source pins the later records within the usual quota, so that it can turn into a stream.
 * A replica that already has the round gets a stream that stands still at its end, and keeps its staging area.
 */
#include "engine/repl/round.h"

#include <stdlib.h>
#include <string.h>

#include "engine/repl/follower.h"
#include "engine/repl/source.h"

static struct repl_round *round_new(const uint8_t *record, const struct label_set *labels)
{
	struct repl_round *round = calloc(1, sizeof(*round));

	if (round == NULL)
		return NULL;
	memcpy(round->record, record, sizeof(round->record));
	if (label_set_merge(&round->labels, labels) < 0)
		repl_round_free(&round);
	return round;
}

struct repl_round *repl_round_capture(const struct replica *r, const struct record *rec)
{
	struct repl_round *round = round_new(rec->head->data, replica_labels(r));
	struct replica_status st;

	assert(rec->view.type == RECORD_SNAP);
	if (round == NULL)
		return NULL;
	memset(round->record + rec->view.logical_bytes, 0,
	       sizeof(round->record) - rec->view.logical_bytes);
	replica_status(r, &st);
	round->previous_chain = rec->view.prev_chain;
	round->chain = rec->view.chain;
	round->content_generation = st.content_generation;
	return round;
}

struct repl_round *round_copy(const struct repl_round *from)
{
	struct repl_round *round = round_new(from->record, &from->labels);

	if (round != NULL) {
		round->previous_chain = from->previous_chain;
		round->chain = from->chain;
		round->content_generation = from->content_generation;
	}
	return round;
}

void repl_round_free(struct repl_round **round)
{
	if (*round != NULL)
		label_set_clear(&(*round)->labels);
	free(*round);
	*round = NULL;
}

void round_pin(struct repl_source *s)
{
	struct replica_status st;
	struct lsn pin = s->base_lsn;

	replica_status(s->replica, &st);
	if (pin.v < st.trim.v || st.tail.v - pin.v > replica_pin_quota_bytes(s->replica))
		pin.v = UINT64_MAX;
	if (pin.v == s->pin.v)
		return;
	s->pin = pin;
	repl_pin(s);
}

bool round_continue_pause(struct repl_source *s)
{
	struct lsn end = {s->base_lsn.v + BLOCK_BYTES};

	if (!s->common_known || s->common.v != end.v || s->attach->body.tail.v != end.v)
		return false;
	s->next = s->commit = end;
	source_send_start(s, s->round->chain);
	return true;
}

void round_switched(struct repl_source *s)
{
	int rc = -ERR_POOL_EMPTY;

	s->copy_ns = clock_now(s->env->clock).v - s->copy_begun.v;
	s->read_record = record_take(replica_records(s->replica), s->env->bufs);
	if (s->read_record != NULL) {
		memcpy(s->read_record->head->data, s->round->record, sizeof(s->round->record));
		rc = record_open_received(s->read_record);
	}
	if (rc < 0)
		source_fail(s, rc, "sending the record that ends a round");
}

void repl_round_measure(const struct repl_source *s, uint64_t *ret_bytes, uint64_t *ret_ns)
{
	*ret_bytes = s->shipped_bytes;
	*ret_ns = s->copy_ns;
}

bool repl_round_resume_stream(struct repl_source *s)
{
	struct replica_status st;

	replica_status(s->replica, &st);
	if (s->round == NULL || s->state != REPL_STREAMING || s->next.v < st.trim.v ||
	    (s->compare != NULL && !compare_is_idle(s->compare)) ||
	    (s->ship != NULL && !ship_is_idle(s->ship)))
		return false;
	compare_free(&s->compare);
	ship_free(&s->ship);
	ship_release(s);
	s->commit = st.commit;
	s->rung = REPL_RUNG_JOURNAL;
	s->state = REPL_CATCHING_UP;
	op_wake(&s->op);
	return true;
}

bool repl_follower_is_shipment(const struct repl_follower *f)
{
	return f->ships && (!f->base_ended || f->told.v <= f->base_end.v + BLOCK_BYTES);
}
