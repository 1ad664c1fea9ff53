/* SPDX-License-Identifier: Apache-2.0 */
/* Which process counts as a site's copy, and when a restarted one may claim; see membership.c. */
#ifndef TS_QUORUM_MEMBERSHIP_H
#define TS_QUORUM_MEMBERSHIP_H

#include "engine/quorum/fsm/view.h"

#define MEMBERSHIP_WAIT_FOREVER UINT32_MAX

/* Seeded bugs; they share a selector with enum rules_mutant. */
enum membership_mutant {
	MEMBERSHIP_MUTANT_ANY_PEER_SUPPLIES =
		3600,			   /* J16: a connected member has what is missing */
	MEMBERSHIP_MUTANT_IGNORE_REPLICAS, /* J16: the other replicas are no evidence */
	MEMBERSHIP_MUTANT_NO_CONNECT_WAIT, /* J16: only sites that are already connected are asked */
	MEMBERSHIP_MUTANT_FORGET_NEW, /* R20: a member acts on a group before its own file has it */
};

/* One process and one group.  Sets of sites are masks of indexes in the view. */
struct membership_facts {
	const struct vg_view *view;
	uint32_t self;
	struct mono_ns now;
	uint64_t drop_ms, peer_wait_ms, peer_wait_reboot_ms;
	bool decides_alone; /* no quorum decides about the group */
	bool etcd, has_quorum;
	uint32_t connected;
	/* This process. */
	uint64_t boot_cfg;	 /* its floor at the start; 0: it had none */
	uint64_t earned_cfg;	 /* the highest `joined` that can refer to it */
	struct mono_ns moved_at; /* when cfg first advanced after its start; 0: not yet */
	bool whole;		 /* it has served the group, or has followed it up to the head */
	/* As primary. */
	uint32_t new_processes;	   /* sites whose membership was granted to another process */
	uint32_t predecessors_run; /* ... which may not have ended */
	uint32_t adding;	   /* sites whose ADD is proposed */
	uint32_t mutant;
};

/* The end of a journal, and the evidence of where it should be. */
struct journal_evidence {
	struct lsn tail;
	struct lsn watermark;	   /* 0: none */
	struct lsn quorum_commit;  /* as the members noted it in this epoch; 0: unknown */
	struct lsn replica_commit; /* the highest that another replica has reported */
	bool peer_supplies;	   /* a connected member has the journal up to both */
};

/* R12: the in-sync set refers to a later life of this store, or to a copy of it. */
bool membership_is_stale(const struct membership_facts *f);
/* R12: this process may not claim until it is told apart from copies of its store. */
bool membership_holds_claim(const struct membership_facts *f);
/* R12: the sites whose acknowledgements and leases must not count. */
uint32_t membership_untrusted(const struct membership_facts *f);
/* R12: whether a peer's old process has certainly ended.  A lineage of 0 is unknown. */
bool membership_predecessor_ended(const struct membership_facts *f, uint64_t old_lineage,
				  uint64_t new_lineage, bool closed_session);
/* J16: the position that the quorum and the other replicas know to be committed. */
struct lsn membership_known_commit(const struct membership_facts *f,
				   const struct journal_evidence *e);
/* J4: bytes that were acknowledged and that the journal lacks.  With any, the site does not claim. */
uint64_t membership_missing_bytes(const struct membership_facts *f,
				  const struct journal_evidence *e);
/* J4: how long a restarted site asks for the other journals, or MEMBERSHIP_WAIT_FOREVER. */
uint64_t membership_wait_ms(const struct membership_facts *f, bool has_watermark);
/* J4: silence is not yet an answer.  `since` is the start of the wait, which `operator_asks` cuts short. */
bool membership_awaits_peers(const struct membership_facts *f, bool has_watermark,
			     struct mono_ns since, bool operator_asks);

#endif
