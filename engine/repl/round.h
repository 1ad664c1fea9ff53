/* SPDX-License-Identifier: Apache-2.0 */
/* A shipment to a replica in stream mode; see round.c. */
#ifndef TS_REPL_ROUND_H
#define TS_REPL_ROUND_H

#include "engine/repl/repl.h"
#include "proto/labels.h"

/* The state of a group at a snapshot's record, apart from its volumes. */
struct repl_round {
	uint8_t record[RECORD_HEADER_BYTES];
	uint64_t previous_chain, chain, content_generation;
	struct label_set labels;
};

/* `rec` has just been appended, and every earlier control record is committed.  NULL: no memory. */
struct repl_round *repl_round_capture(const struct replica *r, const struct record *rec);
void repl_round_free(struct repl_round **round);
/* The uncompressed size of a delivered round, and the time that its blocks took. */
void repl_round_measure(const struct repl_source *s, uint64_t *ret_bytes, uint64_t *ret_ns);
/* Continue a delivered round as a stream.  False if the journal no longer reaches back to it. */
bool repl_round_resume_stream(struct repl_source *s);
/* The session has brought, or is bringing, a snapshot and nothing after it. */
bool repl_follower_is_shipment(const struct repl_follower *f);

#endif
