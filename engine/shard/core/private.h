/* SPDX-License-Identifier: Apache-2.0 */
/* The calls between the files of engine/shard/core, and what they keep for each group. */
#ifndef TS_SHARD_PRIVATE_H
#define TS_SHARD_PRIVATE_H

#include "engine/shard/core/shard.h"

/* Views exchanged outside the quorum (engine/shard/core). */
struct group_gossip {
	struct view_sent {
		uint32_t site;
		uint64_t session, cfg;
	} view_told[GROUP_PEERS_MAX], taken_told[GROUP_PEERS_MAX]; /* views.c, taken.c */
	uint64_t taken_cfg; /* last sent to the sites outside the view */
	struct remembered {
		uint32_t site;
		uint64_t session, cfg, epoch, opened;
		struct lsn durable;
	} remembered[GROUP_PEERS_MAX]; /* forgotten.c */
	struct {
		uint64_t cfg, epoch;
		bool own;
	} woken; /* of the view for which it was last woken */
	struct mono_ns taken_next;
	bool taken_back; /* told that the quorum decides again */
};

/* changes.c */
void changes_progress(struct conductor *c);
/* Open a group that was freed, if it belongs to this shard again. */
void changes_group_freed(struct conductor *c, const struct uuid *group);
/* Walk over all groups, or only over the changed ones.  `g` is NULL at the start. */
struct group *changes_next(struct conductor *c, bool all, const struct group *g);
/* Every module has seen the changes: keep only the groups that still need attention. */
void changes_prune(struct conductor *c);

/* conductor.c */
/* The group, opened if necessary.  NULL if it is another shard's, or if there is no room. */
struct group *conductor_add_group(struct conductor *c, const struct uuid *uuid, const char *name);

/* currency.c */
/* The table has no view of the group: delete the local replica or keep it as an orphan. */
void currency_view_missing(struct group *g);
void currency_forget_floor(struct conductor *c, const struct uuid *group);
void currency_progress(struct conductor *c);

/* endpoints.c */
void endpoints_progress(struct conductor *c);
void endpoints_told(struct conductor *c, const struct link_msg *m);

/* forgotten.c: groups that a quorum which was formed anew does not know */
bool group_is_unknown(const struct group *g); /* to the quorum, as far as this site knows */
void forgotten_progress(struct group *g);     /* of one that is */
void forgotten_told(struct conductor *c, const struct link_msg *m, const struct vg_view *v);
void forgotten_ended(struct conductor *c, uint32_t site, const struct uuid *vg); /* it says so */

/* group_name.c */
/* Add the group to the conductor's list and array, which are sorted by name, and count it. */
void group_name_insert(struct group *g);
void group_name_remove(struct group *g);
void group_name_store(struct group *g);
/* Follow a rename, or qualify an ambiguous name.  Call when groups or views have changed. */
void group_name_resolve(struct group *g);

/* links.c */
void links_init(struct conductor *c, uint32_t slot, uint32_t site);
void links_progress(struct conductor *c);

/* ownership.c */
bool shard_owns(const struct conductor *c, const struct uuid *group);
/* The view expects a store at this site that the site does not have. */
bool site_store_is_replaced(const struct conductor *c, const struct vg_view *v);

/* repair.c */
MUST_CHECK int repairs_open(struct conductor *c);
void repairs_close(struct conductor *c); /* conductor_close: what is asked ends; memory stays */
void repairs_tell(struct conductor *c);
/* Returns true if this TAIL_TOLD answers a question of a repair. */

/* taken.c: groups taken without the quorum */
void taken_progress(struct conductor *c);
void taken_told(struct conductor *c, const struct link_msg *m);

/* tombstone.c */
void tombstones_progress(struct conductor *c); /* periodically */
void tombstone_told(struct conductor *c, uint32_t site, const struct vg_view *tombstone);
/* Whether a view from `sender` is of a group that has ended.  Its named primary also replies so. */
bool tombstone_refutes(struct conductor *c, uint32_t sender, const struct vg_view *v);
/* `sender` does not have the group. */
void tombstone_implied(struct conductor *c, uint32_t sender, const struct uuid *group);
void tombstone_confirmed(struct conductor *c, uint32_t site, const struct uuid *group);
/* Another site still reports v, a group that this site held and has deleted since. */
bool tombstone_was_missed(struct conductor *c, const struct vg_view *v);

/* views.c: the quorum's word for a site that is no member */
void unfinished_progress(struct conductor *c);
void views_ask(struct conductor *c);
void views_asked(struct conductor *c, const struct link_msg *m);
void views_told(struct conductor *c, const struct link_msg *m);
void views_tell(struct conductor *c);

#endif
