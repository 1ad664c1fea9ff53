/* SPDX-License-Identifier: Apache-2.0 */
/* State of sim_operations, shared by its commands (operations_commands.c) and its driver. */
#ifndef TS_SIM_OPERATIONS_H
#define TS_SIM_OPERATIONS_H

#include "tests/sim/site_sim.h"

#define OPS_VOLUME_BYTES (4ull << 20)
#define OPS_SNAPSHOTS 3u
#define OPS_SIDE_GROUPS 2u
#define OPS_CLONES 2u
#define OPS_OBJECTS "objects"	      /* the group of operations_objects.c */
#define OPS_PATIENCE_NS (90 * SEC_NS) /* longer than the longest hold-down */
#define OPS_PRIMARY SIM_SITES	      /* in place of a site's index */

struct ops_snapshot {
	char name[8];
	struct uuid uuid;
	uint8_t *image; /* of volume v; NULL: the snapshot does not exist */
};

/* A group beside "g", without clients: empty, or a clone. */
struct ops_group {
	char name[8];
	bool exists;
	uint8_t *image; /* of a clone */
};

struct ops_clone {
	bool exists;
	char token[HOLDER_TOKEN_BYTES + 1]; /* "": no holder */
	uint8_t image[OPS_VOLUME_BYTES];
};

struct ops {
	struct sim sim;
	struct conductor_request request; /* the last one submitted, with its answer */
	struct op op;
	struct sim_site *asked;
	uint32_t asked_lives;
	bool crashes; /* commands are interrupted */
	bool repeated;
	uint32_t attempts; /* of the last ops_ask */
	struct ops_snapshot snapshots[OPS_SNAPSHOTS];
	struct ops_group groups[OPS_SIDE_GROUPS];
	uint64_t extra_bytes; /* size of the volume g/extra; 0: it does not exist */
	struct ops_clone clones[OPS_CLONES];
	uint32_t counter, holds;
	struct client *sparse_writer; /* NULL: the run has no sparse volume */
	uint8_t *sparse_image;	      /* the start of that volume and of its clones */
};

/* operations_admin.c */
struct sim_site *ops_primary(struct ops *o, const char *group); /* waits; NULL: the run failed */
struct replica *ops_replica(struct sim_site *x, const char *group); /* NULL: none, or x is down */
/* One attempt at a site or at OPS_PRIMARY of q->group, perhaps with a crash in the middle. */
int ops_try(struct ops *o, uint32_t where, const struct conductor_request *q);
/* Attempts until the answer is final.  `done_before` counts as success after the first. */
int ops_ask(struct ops *o, uint32_t where, const struct conductor_request *q, int done_before);
bool ops_expect(struct ops *o, int rc, const char *what); /* rc is 0, or the run fails */
/* Volume v of a group, or of its snapshot; the caller frees it. */
uint8_t *ops_read(struct ops *o, struct sim_site *x, const char *group,
		  const struct uuid *snapshot);
uint8_t *ops_read_slot(struct ops *o, struct sim_site *x, const char *group,
		       const struct uuid *snapshot, uint32_t slot);
uint32_t ops_shared_snapshots(const struct replica *r); /* how many are not branches */
bool ops_has_snapshot(struct sim_site *x, const struct uuid *uuid);
void ops_verify_volume(struct ops *o); /* the client reads everything, and stays quiet */

/* operations_objects.c */
void ops_objects_setup(struct ops *o);
void ops_objects_command(struct ops *o);
bool ops_objects_settled(struct sim *s); /* both sites have the model's labels, and no garbage */
void ops_objects_audit(struct ops *o, struct sim_site *x);

/* operations_commands.c */
void ops_random_command(struct ops *o);
void ops_group_delete(struct ops *o, const char *name);

#endif
