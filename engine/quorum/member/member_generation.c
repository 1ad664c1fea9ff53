/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Starting and joining a generation of the quorum.
 *
 * A generation has its own cluster UUID, so members of an earlier one cannot open a session with it.
 * Its founder replaces its log by one snapshot, in which it is the only voter.  The generation and
 * the UUID follow from that snapshot, so the step is atomic.  Every other member is invited like an
 * empty one.  It records the generation first, and from then on ignores its old log, which the
 * leader's snapshot replaces.
 */
#include <stdlib.h>
#include <string.h>

#include "engine/base/assert.h"
#include "engine/base/err.h"
#include "engine/base/saturate.h"
#include "engine/quorum/member/member_state.h"

struct member_founding {
	struct qlog_found found;
	uint8_t conf[QUORUM_INVITE_BYTES_MAX];
	uint8_t data[FSM_STATE_BYTES_MAX];
};

bool member_can_invite(const struct member *m, const struct quorum_hello *h)
{
	return h->standing.generation < m->meta.generation ||
	       (h->empty && h->standing.generation == m->meta.generation);
}

static void stop_consensus(struct member *m)
{
	assert(list_empty(&m->all_jobs));
	consensus_close(&m->consensus);
	member_drop_held(m);
	m->state = MEMBER_FORMING;
	m->session = (struct member_session){0};
}

void member_leave_generation(struct member *m, uint64_t generation)
{
	assert(generation > m->meta.generation);
	stop_consensus(m);
	fsm_reset(m->fsm);
	member_survey_end(m);
	while (!list_empty(&m->proposals))
		member_drop_proposal(m);
	m->meta = (struct quorum_meta){.disk = m->meta.disk, .term = 1, .generation = generation};
	m->forget = true; /* writes the metadata before any message leaves */
	memset(m->saved, 0, sizeof(m->saved));
	memset(m->identity.peer, 0, sizeof(m->identity.peer));
	m->seats_used = true; /* so every seat counts as a new disk, and its session ends */
	m->seats_hash = m->invited_index = 0;
	m->votes = (struct member_votes){.configured_ms = m->votes.configured_ms};
	m->detail[0] = '\0';
}

bool member_load_generation(struct member *m, const struct qlog_found *f)
{
	uint64_t generation = f->has_snapshot ? f->snapshot.index >> QUORUM_GENERATION_SHIFT : 0;

	if (generation > m->meta.generation) {
		member_leave_generation(m, generation);
		m->meta.cluster = member_cluster_uuid(f->conf, f->snapshot.conf_bytes, generation);
	}
	return generation == m->meta.generation && (f->has_snapshot || f->entry_count != 0);
}

/* Returns the size of the first state. */
static int encode_state(struct fsm *state, const struct roster *roster, uint8_t *ret)
{
	fsm_make_placeholders(state);
	fsm_mirror_roster(state, roster);
	return fsm_encode(state, ret, FSM_STATE_BYTES_MAX);
}

static int write_snapshot(struct member *m, const struct qlog_found *f)
{
	struct disk_job *meta = member_job(m, JOB_FORM), *snapshot = member_job(m, JOB_FORM);

	if (meta == NULL || snapshot == NULL)
		return -ERR_NOMEM;
	m->forming_jobs = 2;
	m->meta.term = max_u64(m->meta.term, 1); /* a file with a snapshot must have one */
	qlog_write_meta(m->qlog, &meta->req, &m->meta);
	return qlog_write_snapshot(m->qlog, &snapshot->req, &f->snapshot, f->conf, f->data, 0,
				   true);
}

int member_found(struct member *m, struct fsm *state, const struct roster *roster,
		 const struct consensus_server *servers, uint32_t count)
{
	uint64_t index =
		(roster->version >> ROSTER_GENERATION_SHIFT << QUORUM_GENERATION_SHIFT) + 1;
	struct member_founding *x = malloc(sizeof(*x));
	int conf_bytes = x != NULL ? consensus_first_entry(servers, count, x->conf, sizeof(x->conf))
				   : -ERR_NOMEM;
	int rc = conf_bytes < 0 ? conf_bytes : encode_state(state, roster, x->data);

	if (rc < 0) {
		free(x);
		return rc;
	}
	x->found = (struct qlog_found){.has_snapshot = true,
				       .snapshot = {.index = index,
						    .term = 1,
						    .conf_index = index,
						    .conf_bytes = (uint32_t)conf_bytes,
						    .data_bytes = (uint32_t)rc},
				       .conf = x->conf,
				       .data = x->data,
				       .first_index = index + 1};
	m->founding = x;
	stop_consensus(m);
	rc = write_snapshot(m, &x->found);
	if (rc < 0)
		member_fail(m, rc, "recovering the quorum");
	return rc;
}

void member_found_run(struct member *m)
{
	int rc;

	for (; !list_empty(&m->done_jobs); m->forming_jobs--)
		member_job_end(m,
			       container_of(list_pop_front(&m->done_jobs), struct disk_job, link));
	if (m->forming_jobs > 0)
		return;
	(void)member_load_generation(m, &m->founding->found);
	rc = member_begin(m, &m->founding->found);
	free(m->founding);
	m->founding = NULL;
	if (rc < 0)
		member_fail(m, rc, "recovering the quorum");
}
