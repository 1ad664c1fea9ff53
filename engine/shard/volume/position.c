/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Noticing a volume that has gone back in time under an attachment (rule J18).
 *
 * The content generation covers every loss that the sites know of.  If all of them return to older images,
 * only the clients know better.  So a helper remembers the last committed position that it was told, and shows
 * it in each handshake.  Every later primary has that position in its history, unless writes were lost.
 *
 * An epoch's number is used again after such a return, so a position also names the process that opened it.
 * A deposed primary lacks newer positions too, and therefore refuses for good only once its peer has confirmed it.
 * Nothing here changes the group: other clients are served as usual.
 */
#include <stdio.h>
#include <stdlib.h>

#include "engine/base/err.h"
#include "engine/base/seeded_bug.h"
#include "engine/shard/volume/io.h"
#include "engine/shard/volume/writer.h"

void position_describe(const struct volume *v, struct volume_info *ret)
{
	const struct replica *r = v->export == NULL ? group_replica(v->g) : NULL;
	const char *identity = r != NULL ? replica_label(r, &v->uuid, LABEL_IDENTITY) : NULL;
	struct epoch_entry epoch;
	struct lsn tail, commit;

	if (identity == NULL || uuid_parse(identity, &ret->identity) < 0)
		ret->identity = v->uuid;
	if (r == NULL || v->g->open_phase != OPEN_DONE || replica_epochs(r, &epoch, 1) == 0)
		return;
	replica_head(r, &tail, &commit);
	commit = lsn_min(commit, v->g->io.acknowledged);
	if (commit.v > epoch.first.v)
		ret->position = (struct volume_position){epoch.epoch.number,
							 epoch.epoch.incarnation, commit.v};
}

static bool history_has(const struct replica *r, const struct volume_position *position)
{
	struct epoch_entry epochs[EPOCHS_MAX];
	uint32_t count = replica_epochs(r, epochs, EPOCHS_MAX);
	struct lsn tail, commit;

	replica_head(r, &tail, &commit);
	for (uint32_t i = 0; i < count; i++)
		if (epochs[i].epoch.number == position->epoch)
			return epochs[i].epoch.incarnation == position->incarnation &&
			       position->lsn <= (i + 1 < count ? epochs[i + 1].first : tail).v;
	return count == 0 || position->epoch < epochs[0].epoch.number; /* it is forgotten */
}

int position_check(struct volume *v, struct volume_client *client, char *message,
		   uint32_t message_bytes)
{
	const struct volume_known *known = &client->session.known;
	struct group *g = v->g;
	struct volume_info info;

	volume_info(v, &info);
	if (!uuid_is_nil(&known->identity) && (!uuid_equal(&known->identity, &info.identity) ||
					       !uuid_equal(&known->group, &g->uuid))) {
		snprintf(message, message_bytes, BDEV_OTHER_VOLUME);
		return -ERR_STALE;
	}
	if (known->position.epoch == 0 || known->content != info.content_generation ||
	    !uuid_equal(&known->group, &g->uuid) ||
	    history_has(group_replica(g), &known->position) ||
	    SEEDED_BUG(g->c->o.mutant, WRITER_MUTANT_ANY_HISTORY))
		return 0;
	if (client->ping_mark == 0)
		client->ping_mark = g->c->pings.ping_mark + 1;
	if (!group_is_current(g) || ping_confirmed_mark(g) < client->ping_mark)
		return -ERR_AGAIN;
	snprintf(message, message_bytes,
		 BDEV_FENCED
		 "%.80s has gone back in time and lacks acknowledged writes, as after a "
		 "restore of its sites; " BDEV_REATTACH,
		 info.name);
	return -ERR_PERMISSION;
}
