/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/quorum/member/member_form.c
 * Purpose.     From an opened file to a running member: begin with what is there, or, empty, form a
 *              new cluster together with all others (QUORUM section 3, "first start").
 * Invariants.  M3 of member.c, and
 *              O1  Every member computes the same entry 1 and cluster uuid from the same names,
 *                  ids and disks: nobody has to be asked, a crash in between is repeated.
 *              O2  The cluster uuid and term 1 are durable before entry 1 is.
 *              O3  Once formed, the members are those of the log (member_seats.c).
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "engine/base/assert.h"
#include "engine/base/crc.h"
#include "engine/base/err.h"
#include "engine/base/seeded_bug.h"
#include "engine/port/random.h"
#include "engine/quorum/authority/authority_mail.h"
#include "engine/quorum/member/member_state.h"

static int take_newest(struct member *m, const struct qlog_found *f);
static int first_entry(struct member *m, uint8_t *data, uint32_t bytes, struct uuid *ret_cluster);
static bool everybody_is_ready(struct member *m, const struct uuid *cluster);
static void write_first(struct member *m, const uint8_t *data, uint32_t bytes,
			const struct uuid *cluster);

#define FIRST_BYTES_MAX 2048u

void member_loaded(struct member *m)
{
	const struct qlog_found *f;
	int rc = m->load_done.rc;

	if (rc < 0) {
		member_fail(m, rc, "opening the quorum's file");
		return;
	}
	f = qlog_found(m->qlog);
	m->meta = f->meta;
	memcpy(m->saved, m->meta.peers, sizeof(m->saved));
	member_heads_load(m, f);
	if (!member_load_generation(m, f))
		m->state = MEMBER_FORMING;
	else
		rc = member_begin(m, f);
	qlog_forget(m->qlog);
	if (rc < 0)
		member_fail(m, rc, "loading the quorum's state");
	else
		member_identify(m);
}

/* The members of the last CHANGE in the file count, committed or not: so it is in raft. */
static int take_newest(struct member *m, const struct qlog_found *f)
{
	for (uint32_t i = f->entry_count; i-- > 0;)
		if (f->entries[i].type == QUORUM_CHANGE)
			return member_seats_take(m, f->entries[i].data, f->entries[i].bytes,
						 f->first_index + i);
	return f->has_snapshot ? member_seats_take(m, f->conf, f->snapshot.conf_bytes,
						   f->snapshot.conf_index)
			       : 0;
}

/* Start raft from what is in the file: nothing, when we were invited. */
int member_begin(struct member *m, const struct qlog_found *f)
{
	struct consensus_opts opts = {.heartbeat_ms = m->heartbeat_ms,
				      .election_ms = m->election_ms,
				      .seed = (uint32_t)random_u64(m->env->random)};
	struct consensus_start start = {.now_ms = member_now_ms(m),
					.term = m->meta.term,
					.vote = m->meta.vote,
					.first_index = f->first_index,
					.entries = f->entries,
					.entry_count = f->entry_count};
	struct consensus_snapshot snapshot;
	int rc = take_newest(m, f);

	opts.id = m->self;
	opts.change_early = SEEDED_BUG(m->mutant, MEMBER_MUTANT_CHANGE_EARLY);
	start.joining = m->joining && !SEEDED_BUG(m->mutant, MEMBER_MUTANT_LEAD_ALONE);
	if (f->has_snapshot) {
		snapshot = (struct consensus_snapshot){.index = f->snapshot.index,
						       .term = f->snapshot.term,
						       .conf_index = f->snapshot.conf_index,
						       .conf_bytes = f->snapshot.conf_bytes,
						       .data_bytes = f->snapshot.data_bytes,
						       .conf = (uint8_t *)(uintptr_t)f->conf,
						       .data = (uint8_t *)(uintptr_t)f->data};
		start.snapshot = &snapshot;
		if (rc == 0)
			rc = fsm_load(m->fsm, f->data, f->snapshot.data_bytes);
	} else if (f->entry_count > 0 && f->entries[0].type != QUORUM_CHANGE) {
		return -ERR_CORRUPT;
	}
	if (rc == 0)
		rc = consensus_open(&opts, &m->consensus);
	if (rc == 0)
		rc = consensus_begin(m->consensus, &start);
	if (rc < 0)
		return rc;
	m->state = MEMBER_RUNNING;
	m->timed_out = false;
	member_carry_out(m, 0);
	rc = member_roster_changed(m);
	return rc < 0 ? rc : member_tell_all(m);
}

/* FORMING: is everybody there? Then write, then begin. */
void member_form(struct member *m)
{
	uint8_t data[FIRST_BYTES_MAX];
	struct uuid cluster;
	int bytes;

	while (!list_empty(&m->done_jobs) && m->state == MEMBER_FORMING) {
		struct disk_job *job =
			container_of(list_pop_front(&m->done_jobs), struct disk_job, link);

		member_form_job(m, job);
		member_job_end(m, job);
	}
	if (m->state != MEMBER_FORMING || m->forming_jobs > 0)
		return; /* wait: disk */
	for (uint32_t i = 1; i <= m->count; i++)
		if (i != m->self && !qlinks_peer(m->links, i)->open)
			return; /* wait: members (M3) */
	bytes = first_entry(m, data, sizeof(data), &cluster);
	if (bytes < 0) {
		member_fail(m, bytes, "forming the cluster");
		return;
	}
	if (!everybody_is_ready(m, &cluster))
		return; /* wait: an operator */
	write_first(m, data, (uint32_t)bytes, &cluster);
}

struct uuid member_cluster_uuid(const void *conf, uint32_t bytes, uint64_t generation)
{
	const uint64_t hash[2] = {crc64(generation, conf, bytes),
				  crc64(0x9e3779b97f4a7c15ull, conf, bytes)};
	struct uuid cluster;

	uuid_from_random(&cluster, (const uint8_t *)hash);
	return cluster;
}

/* O1 */
static int first_entry(struct member *m, uint8_t *data, uint32_t bytes, struct uuid *ret_cluster)
{
	struct consensus_server servers[QUORUM_PEERS_MAX] = {{.id = 0}};
	int n;

	for (uint32_t i = 1; i <= m->count; i++) {
		const struct uuid *disk =
			i == m->self ? &m->meta.disk : &qlinks_peer(m->links, i)->hello.disk;

		servers[i - 1].id = i;
		member_seat_format(&servers[i - 1], m->name[i], disk, "",
				   i == m->self ? m->site : qlinks_peer(m->links, i)->hello.site);
	}
	n = consensus_first_entry(servers, m->count, data, bytes);
	if (n < 0)
		return n;
	*ret_cluster = member_cluster_uuid(data, (uint32_t)n, 0);
	return n;
}

static bool everybody_is_ready(struct member *m, const struct uuid *cluster)
{
	if (!uuid_is_nil(&m->meta.cluster) && !uuid_equal(&m->meta.cluster, cluster)) {
		snprintf(m->detail, sizeof(m->detail),
			 "the other members' state differs from the state that formed this quorum");
		return false;
	}
	for (uint32_t i = 1; i <= m->count; i++) {
		const struct qlink_peer *p = qlinks_peer(m->links, i);

		if (i == m->self || uuid_equal(&p->cluster, cluster) ||
		    (p->hello.empty && uuid_is_nil(&p->cluster)))
			continue;
		snprintf(m->detail, sizeof(m->detail),
			 "this member has no state but %s does; run 'twinshore quorum replace'",
			 m->name[i]);
		return false;
	}
	m->detail[0] = 0;
	return true;
}

static void write_first(struct member *m, const uint8_t *data, uint32_t bytes,
			const struct uuid *cluster)
{
	struct quorum_entry entry = {
		.term = 1, .type = QUORUM_CHANGE, .bytes = bytes, .data = data};
	struct disk_job *meta = member_job(m, JOB_FORM), *append = member_job(m, JOB_FORM);
	int rc = meta == NULL || append == NULL ? -ERR_NOMEM : 0;

	if (rc == 0) { /* O2 */
		m->forming_jobs = 2;
		m->meta.cluster = *cluster;
		m->meta.term = 1;
		qlog_write_meta(m->qlog, &meta->req, &m->meta);
		rc = qlog_append(m->qlog, &append->req, 1, &entry, 1);
	}
	if (rc < 0)
		member_fail(m, rc, "writing the first entry");
}

void member_form_job(struct member *m, struct disk_job *job)
{
	uint8_t data[FIRST_BYTES_MAX];
	struct quorum_entry entry = {.term = 1, .type = QUORUM_CHANGE, .data = data};
	struct qlog_found f = {.first_index = 1, .entry_count = 1, .entries = &entry};
	struct uuid cluster;
	int rc = job->req.done.rc;

	if (rc == 0 && --m->forming_jobs > 0)
		return;
	if (rc == 0) {
		rc = first_entry(m, data, sizeof(data), &cluster);
		if (rc >= 0 && !uuid_equal(&cluster, &m->meta.cluster))
			rc = -ERR_FAILED; /* a disk changed while we wrote: restart reads what is there */
	}
	if (rc >= 0) {
		entry.bytes = (uint32_t)rc;
		rc = member_begin(m, &f);
	}
	if (rc < 0) {
		member_fail(m, rc, "forming the cluster");
		return;
	}
	member_identify(m);
}
