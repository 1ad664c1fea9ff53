/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/quorum/fsm/view.h: plain data of the authority: what it knows of a group, and what may be
 * asked of it.  No behaviour but small lookups; no time anywhere.
 *
 * A site is named by its permanent site id (roster.h; 1 in a site alone).  Inside a
 * group a site also has an index 0..site_count-1, its place in site[]; masks (isr) are of indexes.
 */
#ifndef TS_QUORUM_VIEW_H
#define TS_QUORUM_VIEW_H

#include <stdbool.h>
#include <stdint.h>

#include "engine/base/allow.h"
#include "engine/base/site_set.h"
#include "engine/base/types.h"
#include "engine/base/uuid.h"

#define VG_FSM_VERSION 8u	/* newest version of the commands below (README.md: how to add) */
#define VG_BASE_VERSION 8u	/* every supported member reads it, so no older one is written */
/* Versions that changed the encoding.  Stored entries and snapshots may have any of them. */
#define VG_LARGE_VERSION 4u	   /* entries of more than VG_BATCH_OLD */
#define VG_PLACEMENT_VERSION 6u	   /* placed groups and relocations */
#define VG_ROSTER_VERSION 7u	   /* the roster, and site ids from 32 upwards */
#define VG_THREE_COPIES_VERSION 8u /* also a fifth site, and allow lists beyond the next limit */
#define VG_ALLOW_BYTES_OLD 127u
#define VG_SITES_OLD 4u
#define VG_SESSION_MS 3000u	  /* R11: how long a renewal counts, from when it was asked for */
#define VG_SESSION_GRACE_MS 3300u /* ... and how long who was forced waits: R11, C1 */
#define VG_COUNT_MAX 4096u	  /* groups of one authority */
#define VG_COUNT_OLD 1024u	  /* the same until the roster is recorded */
#define VG_COUNT_RECORD 1000u	  /* with so many groups, it is recorded without a request */
#define VG_BATCH_MAX 512u	  /* commands in one log entry */
#define VG_BATCH_OLD 64u	  /* the same, before VG_LARGE_VERSION */
#define VG_NODE_MAX 16u		  /* sites in NODE commands, which no release proposes */

enum vg_ack { VG_ACK_JOURNALED = 0, VG_ACK_RECEIVED = 1 };
enum vg_peer_loss { VG_PEER_LOSS_CONTINUE = 0, VG_PEER_LOSS_STOP = 1 };
enum vg_site_mode { VG_SITE_SYNC = 0, VG_SITE_ASYNC = 1, VG_SITE_SNAPSHOT = 2 };
enum vg_solo { VG_SOLO_QUORUM_FREE = 0, VG_SOLO_LEASE = 1 };
enum vg_locality { VG_LOCALITY_OFF = 0, VG_LOCALITY_CLIENT = 1 };

enum vg_full {
	VG_FULL_UNSET = 0, /* as VG_FULL_STOP */
	VG_FULL_STOP = 1,
	VG_FULL_ENOSPC = 2
}; /* writes that find no room: wait, or refused */

#define VG_FLAG_DATA_LOSS 1u /* a FORCE happened; kept for ever */
#define VG_FLAG_TAKEN 2u /* without the quorum: the primary decides alone, until it gives it back */
#define VG_FLAG_GIVEN \
	4u /* beside TAKEN: the quorum was asked to have it back; its primary decides nothing more */
#define VG_FLAG_PLACEHOLDER 0x80u /* from before a recovery: it reserves the name, and decides nothing */
#define VG_FLAG_DELETED 0x80000000u /* only in a view handed out once, at its deletion */

#define VG_BRANCH_KEEP_DEFAULT_H 720u /* 30 d */
#define VG_BRANCH_KEEP_EVER 65535u
#define VG_SHIP_KEEP_DEFAULT 3u
#define VG_DAY_MIN 1440u

#define VG_COPIES_MAX 3u
#define VG_PEERS_MAX (VG_COPIES_MAX - 1u)
#define VG_REBUILD_AFTER_DEFAULT_S 600u
#define VG_REBUILD_NEVER UINT32_MAX

enum vg_relocation_kind {
	VG_RELOCATION_NONE,
	VG_RELOCATION_REBUILD,	 /* `from` was lost, or is 0 */
	VG_RELOCATION_MOVE,	 /* by `group move` */
	VG_RELOCATION_DRAIN,	 /* `from` is being drained */
	VG_RELOCATION_REBALANCE, /* a move by `rebalance` */
	VG_RELOCATION_ROLE,	 /* by `rebalance`: only the primary role moves, to its peer */
	VG_RELOCATION_REVERT,	 /* a cancelled move: `to` is the replica that stays */
	VG_RELOCATION_KINDS
};

/* The replica at `to` is taking the place of the one at `from` (engine/shard/plan/README.md). */
struct vg_relocation {
	uint8_t kind;	   /* enum vg_relocation_kind */
	uint16_t from, to; /* site ids; while `to` is not a site of the group, the move is queued */
};

/* What an operator chooses for a group; changed by CONFIG only. */
struct vg_config {
	uint8_t ack;		/* enum vg_ack */
	uint8_t on_peer_loss;	/* enum vg_peer_loss */
	uint8_t min_isr;	/* 1 or 2: below it nothing is acknowledged */
	uint8_t solo;		/* enum vg_solo */
	uint8_t strict_reads;	/* bool */
	uint8_t on_full;	/* enum vg_full */
	uint16_t branch_keep_h; /* hours a branch is kept; 0: VG_BRANCH_KEEP_DEFAULT_H; or _EVER */
	uint32_t suspend_max_ms;
	uint32_t history_s;	/* 0: by bytes only */
	uint64_t history_bytes; /* 0: by time only */
	/* Since version 2; all 0 in what older members wrote. */
	uint32_t ship_every_s; /* VG_SITE_SNAPSHOT sites: a snapshot each; 0: none is made */
	uint32_t rpo_s;	       /* their newest copy shall never be older; 0: nothing promised */
	uint64_t bandwidth_bytes_s; /* to async sites; 0: no limit */
	uint16_t ship_keep;	    /* shipped snapshots kept there; 0: VG_SHIP_KEEP_DEFAULT */
	uint16_t
		bandwidth_from_min; /* the limit holds from this minute of the day (primary's local time) ... */
	uint16_t bandwidth_to_min;	 /* ... to this one; equal: always */
	char allow[ALLOW_BYTES_MAX + 1]; /* who may use its volumes: base/allow.h; "": everybody */
	/* Since VG_PLACEMENT_VERSION. */
	uint8_t copies; /* synchronous replicas that the cluster maintains; 0: the sites are named */
	struct vg_relocation relocation;
	uint32_t rebuild_after_s; /* 0: VG_REBUILD_AFTER_DEFAULT_S; or VG_REBUILD_NEVER */
	struct site_set retired; /* former sites that may delete their replica when that is safe */
	/* Since VG_THREE_COPIES_VERSION. */
	uint8_t three_copies; /* bool: the in-sync set may have three members (T1 to T7) */
	/* In every version, as a bit that releases up to 0.6.0 preserve and ignore. */
	uint8_t locality; /* enum vg_locality */
};

struct vg_site {
	uint32_t id;	     /* site id; 0: no such site */
	uint8_t mode;	     /* enum vg_site_mode; only SYNC sites are ever in isr */
	bool paired;	     /* see move.h */
	uint64_t boot;	     /* newest boot incarnation announced by NODE, 0: none yet (J12) */
	struct uuid replica; /* generation of its disk (DISK command), nil: none yet */
	uint64_t
		joined; /* in isr: a floor that it had durable when it came in: a store with a lower one at boot
			      * is older.  Else the cfg by which it left, which it has to hear of before (R6) */
};

struct vg_view {
	struct uuid vg;
	char name[NAME_BYTES_MAX + 1];
	uint64_t cfg;		      /* +1 on every change: the CAS token */
	uint64_t epoch;		      /* +1 on every change of primary */
	uint64_t primary_incarnation; /* the boot that was granted `epoch`; only it adopts it */
	uint64_t last_forced_epoch;   /* 0: never forced */
	uint64_t content_generation;  /* J14; starts at 1 */
	uint32_t primary;	      /* site id */
	uint32_t isr;		      /* mask of site indexes; never empty */
	uint32_t flags;		      /* VG_FLAG_ */
	uint32_t site_count;
	struct vg_site site[SITES_MAX]; /* in order of creation */
	struct vg_config config;
};

/*
 * Commands.  A command is applied iff cmd.cfg equals the group's cfg (CREATE: 0 and
 * no such group; NODE: its incarnation is newer), so duplicates and late retries do nothing.
 */
enum vg_cmd_kind {
	VG_CLAIM = 1,  /* site (in isr) + incarnation; raise_generation (J12, J14) */
	VG_DROP = 2,   /* by primary: isr -= site */
	VG_ADD = 3,    /* by primary: isr += site, whose replica must match */
	VG_SWITCH = 4, /* by primary: primary = site (in isr) + incarnation */
	VG_TOUCH = 5,  /* anyone: cfg moves, kills an outstanding proposal */
	VG_FORCE = 6,  /* operator: site not in isr + incarnation */
	VG_CREATE = 7, /* name, config, sites with replica; site is the first + incarnation */
	VG_DELETE = 8, /* by primary */
	VG_CONFIG = 9, /* by primary: config and sites (replicas of known sites stay) */
	VG_DISK = 10,  /* by primary: site (not in isr) has disk `replica` now */
	VG_NODE = 11,  /* site booted with incarnation; cfg is ignored, incarnation only grows */
	VG_ADOPT =
		13, /* version 2: the group is as `view` says, which another authority decided; cfg 0: unknown here */
};

struct vg_cmd {
	enum vg_cmd_kind kind;
	struct uuid vg;	       /* nil for NODE */
	uint64_t cfg;	       /* what the proposer saw */
	uint32_t from;	       /* proposing site; checked against primary where "by primary" */
	uint32_t site;	       /* the command's subject, a site id */
	uint64_t incarnation;  /* CLAIM, SWITCH, FORCE, CREATE, NODE */
	uint64_t floor_cfg;    /* ADD: cfg of the floor that the site has durable; 0: unknown */
	struct uuid replica;   /* ADD, DISK */
	bool raise_generation; /* CLAIM */
	uint8_t keep;	       /* CLAIM: mask of the other members that stay in isr (T2) */
	char name[NAME_BYTES_MAX + 1]; /* CREATE */
	struct vg_config config;       /* CREATE, CONFIG */
	uint32_t site_count;	       /* CREATE, CONFIG: id, mode and (CREATE) replica of each */
	struct vg_site sites[SITES_MAX];
	struct vg_view view; /* ADOPT */
};

/* WITHOUT-QUORUM raises epoch and cfg by this much: above whatever the quorum that was lost may still decide. */
#define VG_GENERATION (1ull << 32)

static inline bool vg_is_placeholder(const struct vg_view *v)
{
	return (v->flags & VG_FLAG_PLACEHOLDER) != 0;
}

/* Index of a site in the group, or -1. */
static inline int vg_site_index(const struct vg_view *v, uint32_t site)
{
	for (uint32_t i = 0; i < v->site_count; i++)
		if (v->site[i].id == site)
			return (int)i;
	return -1;
}

/* The bit of a site in a mask of indexes; 0 if it is not a site of the group. */
static inline uint32_t vg_site_mask(const struct vg_view *v, uint32_t site)
{
	int i = vg_site_index(v, site);

	return i >= 0 ? 1u << i : 0;
}

/* The sites of a mask of indexes. */
static inline struct site_set vg_sites(const struct vg_view *v, uint32_t mask)
{
	struct site_set set = {0};

	for (uint32_t i = 0; i < v->site_count; i++)
		if ((mask >> i & 1u) != 0)
			site_set_add(&set, v->site[i].id);
	return set;
}

static inline bool vg_in_isr(const struct vg_view *v, uint32_t site)
{
	int i = vg_site_index(v, site);

	return i >= 0 && (v->isr >> i & 1u) != 0;
}

/* The group counts on another disk at that site: what is on this one was never acknowledged from it. */
static inline bool vg_is_replaced(const struct vg_view *v, uint32_t site, const struct uuid *disk)
{
	int i = vg_site_index(v, site);

	return i >= 0 && !uuid_is_nil(disk) && !uuid_is_nil(&v->site[i].replica) &&
	       !uuid_equal(disk, &v->site[i].replica);
}

/* How many sites may be in isr; the others are async. */
static inline uint32_t vg_sync_count(const struct vg_view *v)
{
	uint32_t n = 0;

	for (uint32_t i = 0; i < v->site_count; i++)
		n += v->site[i].mode == VG_SITE_SYNC;
	return n;
}

static inline bool vg_is_sync(const struct vg_view *v, uint32_t site)
{
	int i = vg_site_index(v, site);

	return i >= 0 && v->site[i].mode == VG_SITE_SYNC;
}

/* The most members that isr may have.  A forced failover can leave more sites than that in sync mode. */
static inline uint32_t vg_copies_max(const struct vg_view *v)
{
	return v->config.three_copies != 0 ? 3 : 2;
}

static inline uint32_t vg_sites_max(const struct vg_config *c)
{
	return c->three_copies != 0 ? SITES_MAX : VG_SITES_OLD;
}

struct vg_peers {
	uint32_t count;
	uint32_t ids[VG_PEERS_MAX]; /* 0 beyond count */
};

/*
 * The synchronous peers of a site: the primary, then the other members of isr, then the sites that may
 * become members.  An asynchronous site has only the primary.
 */
static inline struct vg_peers vg_peers(const struct vg_view *v, uint32_t self)
{
	uint32_t max = vg_is_sync(v, self) ? vg_copies_max(v) - 1 : 1;
	struct vg_peers p = {0};

	if (v->primary != self && v->primary != 0)
		p.ids[p.count++] = v->primary;
	for (uint32_t member = 2; member-- > 0;)
		for (uint32_t i = 0; i < v->site_count && p.count < max; i++)
			if ((v->isr >> i & 1u) == member && v->site[i].mode == VG_SITE_SYNC &&
			    v->site[i].id != self && v->site[i].id != v->primary)
				p.ids[p.count++] = v->site[i].id;
	return p;
}

static inline bool vg_is_peer(const struct vg_view *v, uint32_t self, uint32_t site)
{
	const struct vg_peers p = vg_peers(v, self);

	for (uint32_t i = 0; i < p.count; i++)
		if (p.ids[i] == site)
			return true;
	return false;
}

static inline uint32_t vg_isr_count(const struct vg_view *v)
{
	return (uint32_t)__builtin_popcount(v->isr);
}

/* When the set is full, the oldest site is forgotten, and keeps its replica until somebody deletes it. */
static inline void vg_retire(struct vg_config *c, uint32_t site)
{
	if (site != 0 && !site_set_add(&c->retired, site)) {
		site_set_remove(&c->retired, c->retired.ids[0]);
		(void)site_set_add(&c->retired, site);
	}
}

/* The group's policy suspends it rather than continue with one member less. */
static inline bool vg_requires_peer(const struct vg_view *v)
{
	return v->config.on_peer_loss == VG_PEER_LOSS_STOP ||
	       (v->config.min_isr >= 2 && vg_isr_count(v) <= v->config.min_isr);
}

/* Does this boot of this site hold the view's epoch? */
static inline bool vg_is_primary(const struct vg_view *v, uint32_t site, uint64_t incarnation)
{
	return v->primary == site && v->primary_incarnation == incarnation;
}

#endif
