/* SPDX-License-Identifier: Apache-2.0 */
/* A secondary claims the space of a deleted volume that is being read at the primary, or frees nothing. */
#include "tests/scenario/kept.h"

#include <string.h>

#include "tests/scenario/words.h"

static void ignore(struct op *op)
{
}

static bool find_entry(struct sim_site *x, struct snapshot_info *ret)
{
	for (uint32_t i = 0; replica_snapshot_at(sim_site_replica(x), i, ret); i++)
		if (strncmp(ret->name, "deleted-", strlen("deleted-")) == 0)
			return true;
	return false;
}

/* The volume is a clone of the client's, which then overwrites what they share. */
static bool keep_a_volume(struct sim *s, bool has_twin)
{
	struct conductor_request q = {.kind = REQUEST_VOLUME_CREATE, .group = "g", .name = "old"};
	struct replica_volume origin;

	sim_run(s, SEC_NS, NULL);
	(void)replica_volumes(sim_site_replica(&s->sites[0]), &origin, 1);
	memcpy(volume_args(&q)->origin.group, q.group, sizeof(q.group));
	memcpy(volume_args(&q)->origin.volume, origin.name, sizeof(origin.name));
	if (!sim_request(s, &q, "volume clone"))
		return false;
	if (has_twin) {
		struct conductor_request twin = {
			.kind = REQUEST_VOLUME_CREATE, .group = "g", .name = "twin"};

		volume_args(&twin)->origin = (struct origin_spec){"g", "old"};
		if (!sim_request(s, &twin, "volume clone"))
			return false;
	}
	request_reuse(&q, REQUEST_VOLUME_DELETE)->cluster_keep_deleted_s = 3600;
	return sim_request(s, &q, "volume delete");
}

static void claim_at_b(struct sim *s, uint32_t seconds)
{
	for (uint32_t i = 0; i < seconds * 10; i++) {
		(void)conductor_claim_space(site_conductor(s->sites[1].site), 1);
		sim_run(s, 100 * MS_NS, NULL);
	}
}

void primary_decides_on_a_purge(struct sim *s)
{
	struct sim_site *a = &s->sites[0], *b = &s->sites[1];
	struct completion opened = {0};
	struct snapshot *reader = NULL;
	struct snapshot_info entry;
	struct op op;

	if (!keep_a_volume(s, false) || !find_entry(a, &entry)) {
		sim_fail(s, "the volume is not kept");
		return;
	}
	op_init(&op, a->engine->env.ready, ignore);
	completion_arm(&opened, &op, 1);
	replica_snapshot_open(sim_site_replica(a), &entry.uuid, &reader, &opened);
	sim_run(s, 3 * SEC_NS, NULL);
	claim_at_b(s, 8);
	if (reader == NULL || !find_entry(a, &entry) || !find_entry(b, &entry))
		sim_fail(s, "an entry that is being read has been purged");
	if (reader != NULL)
		replica_snapshot_close(&reader);
	claim_at_b(s, 20);
	if (!s->failed && (find_entry(a, &entry) || find_entry(b, &entry)))
		sim_fail(s, "the entry does not yield to the secondary");
}

void useless_entries_stay(struct sim *s)
{
	struct snapshot_info entry;

	if (!keep_a_volume(s, true)) {
		sim_fail(s, "the volume is not kept");
		return;
	}
	claim_at_b(s, 12);
	if (!find_entry(&s->sites[0], &entry))
		sim_fail(s, "an entry whose blocks a live volume shares has been purged");
}
