/* SPDX-License-Identifier: Apache-2.0 */
/* The reasons for which a member refuses a HELLO.  Their texts are sent to the other side. */
#include <stdio.h>
#include <string.h>

#include "engine/port/env.h"
#include "engine/quorum/fsm/roster.h"
#include "engine/quorum/member/qlink_state.h"

#define STATE_UNKNOWN "its state is unknown to the quorum; run 'twinshore quorum replace'"
#define MEMBERS_CHANGED \
	"the configured members differ; after a reinstallation, run 'twinshore quorum replace'"

uint32_t qlinks_seat_of(const struct qlinks *l, const struct quorum_hello *h,
			const struct uuid *cluster)
{
	for (uint32_t id = 1; uuid_is_nil(cluster) && id <= QUORUM_PEERS_MAX; id++)
		if (id != l->opts.self && l->identity.peer[id].known &&
		    strcmp(h->name, l->name[id]) == 0 &&
		    !uuid_equal(&l->identity.peer[id].disk, &h->disk))
			return id;
	return h->id;
}

/* qlink.c N2: why this hello is refused, or NULL. */
const char *qlinks_hello_fault(const struct qlinks *l, const struct quorum_hello *h,
			       const struct uuid *cluster)
{
	const struct qlinks_identity *me = &l->identity;
	bool we_formed = !uuid_is_nil(&me->cluster), it_formed = !uuid_is_nil(cluster);

	if (roster_was_removed(me->roster, h->site) &&
	    (!it_formed || uuid_equal(&me->cluster, cluster)))
		return QUORUM_REFUSAL_REMOVED;
	if (qlinks_seat_of(l, h, cluster) != h->id)
		return STATE_UNKNOWN;
	if (h->id == 0 || h->id > QUORUM_PEERS_MAX || h->id == l->opts.self ||
	    l->name[h->id][0] == '\0')
		return it_formed && !we_formed ? MEMBERS_CHANGED : "it is not a quorum member";
	if (strcmp(h->name, l->name[h->id]) != 0 ||
	    (h->members_hash != me->members_hash && !we_formed && !it_formed))
		return "the configured members differ";
	/* Once the members have changed, the first day's file no longer matches them. */
	if (h->members_hash != me->members_hash && we_formed != it_formed)
		return MEMBERS_CHANGED;
	if (we_formed && it_formed && !uuid_equal(&me->cluster, cluster))
		return "it belongs to another cluster";
	if (me->peer[h->id].known && !uuid_equal(&me->peer[h->id].disk, &h->disk))
		return STATE_UNKNOWN;
	if (h->lsn < l->peer[h->id].position.lsn || h->seq < l->peer[h->id].position.seq)
		return "the rejected member is stale; restart it with empty state, run 'twinshore "
		       "quorum replace'";
	return NULL;
}

/* The fault of an accepted connection, given that another process may be connected as that member. */
const char *qconn_duplicate_fault(struct qconn *c, const struct quorum_hello *h, const char *fault,
				  char *text, size_t bytes)
{
	struct qlinks *l = c->links;
	struct duplicate_attempt attempt = {.process = h->nonce >> 32,
					    .now = clock_now(l->env->clock),
					    .timeout_ns = l->opts.dead_ms * MS_NS / 2};
	enum duplicate_verdict verdict;
	char from[128];

	if (h->id == 0 || h->id > QUORUM_PEERS_MAX ||
	    !uuid_equal(&h->disk, &l->peer[h->id].hello.disk) ||
	    net_peer_named(c->conn, l->name[h->id]) == NET_NAMED_OTHER)
		return fault;
	attempt.session_open = l->peer[h->id].open;
	attempt.session_heard = l->peer[h->id].heard;
	verdict = duplicate_judge(&l->duplicates[h->id], &attempt);
	if (verdict != DUPLICATE_YES)
		return verdict == DUPLICATE_NO
			       ? fault
			       : "another process is still connected under this name";
	l->peer[h->id].duplicated = true;
	net_peer_name(c->conn, from, sizeof(from));
	if (strrchr(from, ':') != NULL)
		*strrchr(from, ':') = '\0'; /* the port changes with each attempt */
	snprintf(text, bytes, "the process at %.44s is a duplicate; stop it", from);
	return text;
}
