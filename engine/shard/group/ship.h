/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/shard/group/ship.h: what this site, as primary, does for one that gets snapshots in the place of the stream
 * (VG_SITE_SNAPSHOT).  Private to engine/shard/group.
 */
#ifndef TS_VOLUME_SHIP_H
#define TS_VOLUME_SHIP_H

#include "engine/repl/repl.h"
#include "engine/store/snapshot.h"

struct group;

enum ship_phase {
	SHIP_AWAY,  /* it has not attached */
	SHIP_WAITS, /* it has; its attach is answered with the next snapshot */
	SHIP_MAKES, /* the record of that is written */
	SHIP_OPENS, /* both snapshots are being opened */
	SHIP_SENDS, /* there is a source */
};

struct group_ship {
	uint32_t site; /* 0: free */
	enum ship_phase phase;
	struct repl_attach attach;
	struct uuid snapshot; /* being made, or sent */
	struct lsn end;	      /* of its record */
	uint64_t taken;	      /* when; of the clock of ship.c, DS6 */
	struct repl_ship open;
	struct completion opened;
	bool opening;
	struct mono_ns again;
	struct lsn lost; /* up to here no snapshot is sent: DS7 */
	struct lsn delivered; /* ships_delivered */
	uint64_t search_at;   /* when to look for a policy's snapshot again; as `taken` */
	uint64_t took_ns;
	/* the newest that it has and that is here, too */
	bool known;	  /* it has attached in this reign */
	struct lsn since; /* until then, all that it may have is older than this */
	struct uuid has;
	struct lsn has_lsn;	 /* 0: it has none */
	struct wall_ns has_time; /* as its record says; to be shown */
	uint64_t has_taken;	 /* as `taken`; 0: not known */
	char has_name[NAME_BYTES_MAX + 1];
	enum snapshot_limit limit; /* that kept the last due snapshot from being taken */
	uint32_t told; /* enum ship_word of the last event */
};

/* True: that site gets snapshots; its attach is kept until there is one. */
bool ships_attach(struct group *g, const struct repl_attach *a);
bool ships_serve(const struct group *g, uint32_t site); /* in snapshot mode, or in rounds */
void ships_release(struct group *g, uint32_t site);	/* its source has become a stream */
/* The record of the snapshot that is sent there cannot be read here. */
void ships_record_lost(struct group *g, uint32_t site);
void ships_progress(struct group *g);
void ships_shut(struct group *g); /* this reign is over */
/* The end of the last snapshot that this primary delivered to that site; 0: none. */
struct lsn ships_delivered(struct group *g, uint32_t site);
void ships_forget_delivery(struct group *g, uint32_t site);
bool ships_are_idle(const struct group *g);
bool ship_is_made(uint32_t flags, const char *name); /* a snapshot: by this, for a distant site */
/* At a site that does not serve: one that is not kept any more, and why; NULL: none is. */
const char *ships_find_old(const struct group *g, struct snapshot_info *ret);

#endif
