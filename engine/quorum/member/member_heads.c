/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/quorum/member/member_heads.c
 * Purpose.     The last head heard of each group, at every member, the witness too: taken from the own engine and from
 *              other members, told to whoever does not know it, written down once a second (QUORUM P6).
 * Invariants.  E1  Nothing here is decided by, waited for, or flushed: a member that loses it says `unknown` later.
 *              E2  A change is told once in each session; a new session is told everything.
 *              E4  A link of a witness carries WITNESS_BYTES_PER_MS of them, in small frames.  Final heads do not wait.
 * Limits.      One write of the notes in flight.
 */
#include <stdlib.h>
#include <string.h>

#include "engine/base/err.h"
#include "engine/base/saturate.h"
#include "engine/quorum/authority/authority_mail.h"
#include "engine/quorum/member/member_state.h"

#define WITNESS_BYTES_PER_MS 8u
#define WITNESS_BURST_MS 250u
#define WITNESS_FRAME_HEADS 28u

_Static_assert(QUORUM_NOTES_HEAD_BYTES + HEADS_BYTES(HEADS_SAVED_MAX) <= QUORUM_NOTES_SLOT_BYTES,
	       "the notes hold them");

void member_heads_load(struct member *m, const struct qlog_found *f)
{
	if (f->notes == NULL || heads_decode(m->heads, f->notes, f->notes_bytes) < 0)
		return;
	m->heads_saved = heads_version(m->heads);
}

void member_heads_take(struct member *m, const void *data, uint32_t bytes)
{
	(void)heads_decode(m->heads, data, bytes); /* damaged: as if lost (E1) */
}

static void tell_engine(struct member *m)
{
	struct authority_mail *mail;

	if (m->engine == NULL || m->muted || m->heads_engine == heads_version(m->heads))
		return;
	mail = calloc(1, sizeof(*mail) + HEADS_BYTES(heads_count(m->heads)));
	if (mail == NULL)
		return; /* E1 */
	list_link_init(&mail->mail.link);
	mail->kind = AUTHORITY_HEADS;
	member_fill_status(m, &mail->status);
	mail->heads_bytes = heads_encode(m->heads, m->heads_engine, (uint8_t *)mail->views);
	m->heads_engine = heads_version(m->heads);
	if (mail->heads_bytes == 0)
		free(mail);
	else
		m->engine->post(m->engine, &mail->mail);
}

static void tell_member(struct member *m, uint32_t id, const struct qlink_peer *p)
{
	struct heads_sent *sent = &m->heads_sent[id];
	uint64_t version = heads_version(m->heads), now = member_now_ms(m);
	uint32_t bytes;
	uint8_t *data;
	bool paced;

	if (sent->generation != p->generation) /* E2 */
		*sent = (struct heads_sent){.generation = p->generation, .tick = sent->tick};
	paced = (m->engine == NULL || (p->hello.features & QUORUM_FEATURE_SITE) == 0) &&
		heads_final_version(m->heads) <= sent->version; /* E4 */
	/* Followers are many, so they get one frame a second, however many sites report. */
	if (sent->version == version || (m->follower[id] && sent->tick == m->ticks) ||
	    (paced && sent->paid_ms > now + WITNESS_BURST_MS))
		return;
	data = malloc(HEADS_BYTES(heads_count(m->heads)));
	if (data == NULL)
		return;
	if (!paced || sent->pass_index == 0) {
		sent->pass_index = 0;
		sent->pass_version = version;
	}
	bytes = heads_encode_next(m->heads, sent->version, paced ? WITNESS_FRAME_HEADS : HEADS_MAX,
				  &sent->pass_index, data);
	if (bytes != 0)
		(void)qlinks_send(m->links, id, p->generation, QUORUM_HEADS, data, bytes);
	if (!paced)
		sent->pass_index = 0;
	else
		sent->paid_ms = max_u64(sent->paid_ms, now) + bytes / WITNESS_BYTES_PER_MS;
	if (sent->pass_index == 0)
		sent->version = sent->pass_version;
	sent->tick = m->ticks;
	free(data);
}

void member_heads_run(struct member *m)
{
	tell_engine(m);
	for (uint32_t i = 1; i <= m->count; i++) {
		const struct qlink_peer *p = i == m->self ? NULL : qlinks_peer(m->links, i);

		if (p != NULL && p->open)
			tell_member(m, i, p);
	}
}

static void forget_deleted(struct member *m)
{
	for (uint32_t i = heads_count(m->heads); i-- > 0;) {
		struct uuid vg = heads_at(m->heads, i)->vg;

		if (fsm_was_deleted(m->fsm, &vg) ||
		    (heads_count(m->heads) >= fsm_count_max(m->fsm) && fsm_find(m->fsm, &vg) == NULL))
			heads_forget(m->heads, &vg);
	}
}

void member_heads_tick(struct member *m)
{
	struct disk_job *job;
	uint32_t bytes;
	uint8_t *data;
	int rc;

	forget_deleted(m);
	if (m->notes_busy || m->heads_saved == heads_version(m->heads))
		return;
	data = malloc(HEADS_BYTES(heads_count(m->heads)));
	job = data == NULL ? NULL : member_job(m, JOB_NOTES);
	if (job == NULL) {
		free(data);
		return; /* at the next tick */
	}
	bytes = heads_encode_first(m->heads, 0, HEADS_SAVED_MAX, data);
	rc = qlog_write_notes(m->qlog, &job->req, data, bytes);
	free(data);
	if (rc < 0) {
		member_job_end(m, job);
		return;
	}
	m->notes_busy = true;
	m->heads_saved = heads_version(m->heads);
}
