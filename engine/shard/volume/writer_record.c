/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The labels that record the writer of each volume (proto/writer_label.h).
 *
 * A claim is recorded when it begins and when it ends, so a new primary knows whom to wait for without a
 * record of its own.  The other changes follow from the committed state, and any primary completes them:
 * a plain writer whose content was replaced is listed as displaced, and a shared volume names no writer.
 * Each holder's token has labels of the same form, which are removed after its hold.
 *
 * Two labels remain from earlier releases.  Without LABEL_ONE_WRITER, a primary of 0.9.0 would take the
 * group's volumes for older than the rule, and let two writers share them.  LABEL_WRITER_EPOCH is read once
 * and removed, because such a primary distrusts the recorded writer if that stamp has missed an epoch.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "engine/base/err.h"
#include "engine/base/seeded_bug.h"
#include "engine/shard/volume/displaced.h"
#include "engine/shard/volume/incomplete.h"
#include "engine/shard/volume/io.h"
#include "engine/shard/volume/writer.h"
#include "proto/holders.h"
#include "proto/record_extension.h"

#define KEY_BYTES (sizeof(LABEL_WRITER LABEL_TOKEN_MARK) + BDEV_TOKEN_BYTES)
/* The labels of one claim and LABEL_ONE_WRITER, at most. */
#define CHANGE_BYTES                                                                        \
	(4 * (LABEL_OVERHEAD_BYTES + KEY_BYTES) + WRITER_LABEL_BYTES + WRITER_CLAIM_BYTES + \
	 DISPLACED_BYTES)

static_assert(CHANGE_BYTES <= RECORD_LABEL_BYTES_MAX, "a record holds the labels of one claim");

static const char *label_of(const struct volume *v, const char *key)
{
	const struct replica *r = v->export == NULL ? group_replica(v->g) : NULL;

	return r != NULL ? replica_label(r, &v->uuid, key) : NULL;
}

/* The key of LABEL_WRITER or LABEL_CLAIM for a slot. */
static const char *key_of(const struct volume *v, uint32_t slot, const char *label,
			  char key[KEY_BYTES])
{
	snprintf(key, KEY_BYTES, "%s%s%s", label, slot != 0 ? LABEL_TOKEN_MARK : "",
		 v->writer.slots[slot].token);
	return key;
}

uint32_t writer_token_slot(const struct volume *v, const char *token)
{
	for (uint32_t slot = 1; token[0] != '\0' && slot < ARRAY_COUNT(v->writer.slots); slot++)
		if (strcmp(v->writer.slots[slot].token, token) == 0)
			return slot;
	return 0;
}

/*
 * Up to 0.8.0, LABEL_WRITER had no claim beside it.  A primary before 0.6.0 did not even maintain it, so the writer
 * is unknown if the stamp has missed an epoch.
 */
static void infer_claim(const struct volume *v, struct writer_record *record)
{
	const char *stamp = label_of(v, LABEL_WRITER_EPOCH);
	const char *generation = stamp != NULL ? strchr(stamp, ' ') : NULL;
	const uint64_t epoch = stamp != NULL ? strtoull(stamp, NULL, 10) : v->g->open_epoch;

	record->is_known = epoch == v->g->open_epoch || epoch == v->g->io.writers.previous_epoch;
	if (!record->is_known)
		return;
	record->claim = (struct writer_claim){
		.flags = writer_label_names(record->label, &(struct uuid){}) ? CLAIM_IS_PLAIN
									     : CLAIM_IS_OPEN,
		.generation = generation != NULL ? strtoull(generation, NULL, 10)
						 : volume_content_generation(v),
		.who = "another client"};
}

void writer_record_get(const struct volume *v, uint32_t slot, struct writer_record *ret)
{
	char key[KEY_BYTES];

	*ret = (struct writer_record){slot, label_of(v, key_of(v, slot, LABEL_WRITER, key))};
	ret->is_known = writer_label_is_known(ret->label);
	if (ret->is_known && !writer_claim_parse(label_of(v, key_of(v, slot, LABEL_CLAIM, key)),
						 ret->label, &ret->claim))
		infer_claim(v, ret);
}

/* A restore replaces the content without a new generation if it fills a volume that exists. */
bool writer_was_rewound(const struct volume *v, const struct writer_record *record)
{
	const uint32_t flags = record->claim.flags;

	if ((flags & CLAIM_IS_OPEN) == 0 || (flags & CLAIM_IS_PLAIN) == 0 ||
	    v->writer.slots[0].has_left ||
	    SEEDED_BUG(v->g->c->o.mutant, WRITER_MUTANT_IGNORE_REWIND))
		return false;
	return record->claim.generation != volume_content_generation(v) ||
	       ((flags & CLAIM_HAS_TOKEN) == 0 && volume_is_unfinished(v));
}

void writer_describe(const struct volume *v, struct volume_status *ret)
{
	struct writer_record record;

	if (v->g->open_phase != OPEN_DONE || group_replica(v->g) == NULL)
		return;
	writer_record_get(v, 0, &record);
	if (writer_was_rewound(v, &record))
		snprintf(ret->displaced, sizeof(ret->displaced), "%s", record.claim.who);
	else if ((record.claim.flags & CLAIM_IS_OPEN) != 0 &&
		 record.claim.generation == volume_content_generation(v))
		snprintf(ret->writer, sizeof(ret->writer), "%s", record.claim.who);
	displaced_describe(v, ret->displaced, sizeof(ret->displaced));
}

bool writer_slot_is_used(const struct volume *v, uint32_t slot)
{
	return v->options.exclusive != EXCLUSIVE_OFF &&
	       (slot == 0 || v->options.exclusive != EXCLUSIVE_ON);
}

/* --- records --- */

/* As for any change of labels, we decide only while no other control record is in flight. */
bool writer_may_record(const struct group *g)
{
	return g->catalog.volumes_at.v == UINT64_MAX && g->eff.admit && group_is_current(g);
}

int writer_append_labels(struct group *g, const uint8_t *labels, const struct cursor *out)
{
	uint8_t body[RECORD_BODY_BYTES_MAX];
	struct record_extension extension = {.labels = labels,
					     .label_bytes = (uint32_t)(out->at - labels)};
	struct lsn end;
	int rc;

	assert(cursor_ok(out));
	rc = group_append_control(g, RECORD_LABEL, body,
				  record_extension_append(&extension, body, 0), &end);
	if (rc == 0)
		op_wake(&g->op);
	return rc;
}

/* A NULL value removes the label. */
static void put(struct cursor *out, const struct volume *v, const char *key, const char *value)
{
	const char *old = label_of(v, key);

	if (value == NULL ? old != NULL : old == NULL || strcmp(old, value) != 0)
		label_put(out, value != NULL ? LABEL_SET : LABEL_REMOVE,
			  &(struct label){OBJECT_VOLUME, v->uuid, key, value != NULL ? value : ""});
}

static void put_rule(struct cursor *out, const struct group *g)
{
	if (replica_label(group_replica(g), NULL, LABEL_ONE_WRITER) == NULL)
		label_put(out, LABEL_SET, &(struct label){.key = LABEL_ONE_WRITER, .value = "0"});
}

static void put_claim(struct cursor *out, const struct volume *v, uint32_t slot, const char *label,
		      const struct writer_claim *claim)
{
	char text[WRITER_CLAIM_BYTES], key[KEY_BYTES];

	if (claim != NULL)
		writer_claim_format(claim, label, text);
	put(out, v, key_of(v, slot, LABEL_WRITER, key), label);
	put(out, v, key_of(v, slot, LABEL_CLAIM, key), claim != NULL ? text : NULL);
	if (slot == 0)
		put(out, v, LABEL_WRITER_EPOCH, NULL);
}

int writer_record_claim(struct volume *v, uint32_t slot, const struct uuid *session,
			const struct writer_claim *claim, bool displaces_plain)
{
	char next[LABEL_VALUE_BYTES_MAX + 1];
	uint8_t labels[RECORD_LABEL_BYTES_MAX];
	struct writer_record old;
	struct cursor out;

	if (!writer_may_record(v->g))
		return -ERR_AGAIN;
	writer_record_get(v, slot, &old);
	cursor_init(&out, labels, sizeof(labels));
	put_claim(&out, v, slot,
		  writer_label_next(old.label, session, true, next) ? next : old.label, claim);
	put_rule(&out, v->g);
	if (displaces_plain)
		displaced_put(&out, v, old.claim.who);
	if (writer_append_labels(v->g, labels, &out) < 0)
		return -ERR_AGAIN;
	v->writer_changing = true;
	return 0;
}

int writer_displace_connected(struct volume *v, bool with_holders)
{
	uint8_t labels[RECORD_LABEL_BYTES_MAX];
	struct cursor out;

	if (SEEDED_BUG(v->g->c->o.mutant, WRITER_MUTANT_SPARE_READERS))
		return 0;
	cursor_init(&out, labels, sizeof(labels));
	displaced_put_connected(&out, v, with_holders);
	if (out.at == labels)
		return 0;
	if (writer_may_record(v->g) && writer_append_labels(v->g, labels, &out) == 0)
		v->writer_changing = true;
	return -ERR_AGAIN;
}

/* Afterwards nothing might tie the claim to the name, which a rollback can give back to an older volume. */
int writer_displace_claimant(struct volume *v)
{
	const uint32_t open_and_plain = CLAIM_IS_OPEN | CLAIM_IS_PLAIN;
	uint8_t labels[RECORD_LABEL_BYTES_MAX];
	struct writer_record record;
	struct cursor out;

	writer_record_get(v, 0, &record);
	if ((record.claim.flags & open_and_plain) != open_and_plain ||
	    SEEDED_BUG(v->g->c->o.mutant, WRITER_MUTANT_IGNORE_REMOVAL) ||
	    SEEDED_BUG(v->g->c->o.mutant, WRITER_MUTANT_IGNORE_REWIND))
		return 0;
	if (!writer_may_record(v->g))
		return -ERR_AGAIN;
	cursor_init(&out, labels, sizeof(labels));
	if (!v->writer.slots[0].has_left)
		displaced_put(&out, v, record.claim.who);
	record.claim.flags &= ~(uint32_t)CLAIM_IS_OPEN;
	put_claim(&out, v, 0, record.label, &record.claim);
	if (writer_append_labels(v->g, labels, &out) == 0)
		v->writer_changing = true;
	return -ERR_AGAIN;
}

/*
 * A hold ends the claim of a client without a token.  A holder has the volume's own only with `on`.
 * Such a writer is forgotten: a holder that comes to this slot with `on` would otherwise take it for its successor.
 */
static bool is_superseded(const struct volume *v, const struct writer_record *record)
{
	if ((record->claim.flags & CLAIM_HAS_TOKEN) == 0)
		return v->writer.holders != 0;
	return record->slot == 0 && v->options.exclusive != EXCLUSIVE_ON;
}

/* Adds what the labels of a slot lack.  Returns true if that changes its claim. */
static bool put_update(struct cursor *out, const struct volume *v, uint32_t slot)
{
	char next[LABEL_VALUE_BYTES_MAX + 1];
	struct writer_record record;
	bool rewound, ends;

	writer_record_get(v, slot, &record);
	if (!writer_label_is_known(record.label)) {
		if (slot == 0)
			put(out, v, LABEL_WRITER_EPOCH, NULL);
		return false;
	}
	rewound = writer_was_rewound(v, &record);
	if (rewound)
		displaced_put(out, v, record.claim.who);
	if (!writer_slot_is_used(v, slot) || !record.is_known || is_superseded(v, &record)) {
		(void)writer_label_next(record.label, NULL, false, next);
		put_claim(out, v, slot, next, NULL);
		return true;
	}
	ends = (record.claim.flags & CLAIM_IS_OPEN) != 0 &&
	       (rewound || v->writer.slots[slot].has_left);
	if (ends)
		record.claim.flags &= ~(uint32_t)CLAIM_IS_OPEN;
	put_claim(out, v, slot, record.label, &record.claim); /* it may only have been inferred */
	return ends;
}

/* A revoked token never returns, so its labels have nothing left to refuse. */
static void put_revoked(struct cursor *out, const struct volume *v, const char *prefix)
{
	const struct label_set *labels = replica_labels(group_replica(v->g));
	const struct label_range range = label_set_range(labels, &v->uuid, prefix);

	for (uint32_t i = range.begin; i < range.end && cursor_left(out) >= CHANGE_BYTES; i++)
		if (writer_token_slot(v, labels->items[i]->key + strlen(prefix)) == 0)
			put(out, v, labels->items[i]->key, NULL);
}

static bool put_updates(struct cursor *out, const struct volume *v)
{
	const uint32_t slots = v->writer.holders != 0 ? ARRAY_COUNT(v->writer.slots) : 1;

	put_revoked(out, v, LABEL_WRITER LABEL_TOKEN_MARK);
	put_revoked(out, v, LABEL_CLAIM LABEL_TOKEN_MARK);
	for (uint32_t slot = 0; slot < slots && cursor_left(out) >= CHANGE_BYTES; slot++)
		if ((slot == 0 || v->writer.slots[slot].token[0] != '\0') &&
		    put_update(out, v, slot))
			return true;
	return false;
}

/* One record holds as many updates as fit.  Its commit changes the catalog, which brings us back. */
bool writer_record_updates(struct group *g)
{
	uint8_t labels[RECORD_LABEL_BYTES_MAX];
	struct volume *changed = NULL;
	struct cursor out;

	if (g->catalog.volume_count == 0)
		return true; /* it has no writers, and may be about to become a clone */
	cursor_init(&out, labels, sizeof(labels));
	displaced_put_dates(&out, g);
	if (out.at != labels) /* alone, because an update may set the same label */
		return writer_append_labels(g, labels, &out) == 0;
	put_rule(&out, g);
	LIST_FOR_EACH(n, &g->catalog.volumes) {
		struct volume *v = container_of(n, struct volume, link);

		if (changed != NULL || cursor_left(&out) < CHANGE_BYTES)
			break;
		if (!v->gone && put_updates(&out, v))
			changed = v;
	}
	if (out.at == labels)
		return true;
	if (writer_append_labels(g, labels, &out) < 0)
		return false;
	if (changed != NULL)
		changed->writer_changing = true;
	return true;
}
