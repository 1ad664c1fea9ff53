/* SPDX-License-Identifier: Apache-2.0 */
/* The fake store never runs out of space, loses no data, and has no snapshots. */
#include "engine/store/admission.h"
#include "engine/store/audit.h"
#include "engine/store/snapshot.h"
#include "engine/store/watermark.h"
#include "tests/unit/repl/fake_store.h"

enum admit_result replica_admit_record(struct replica *r, const struct record *rec,
				       struct mono_ns since)
{
	return ADMIT_OK;
}

struct lsn fake_watermark;

void watermark_raise(struct replica *r)
{
	struct replica_status st;

	replica_status(r, &st);
	fake_watermark = st.durable;
}

bool replica_has_lost_data(const struct replica *r)
{
	return false;
}

uint64_t replica_lost_bytes(const struct replica *r)
{
	return 0;
}

uint32_t replica_snapshots(const struct replica *r, struct snapshot_info *ret, uint32_t max)
{
	return 0;
}

uint32_t replica_snapshot_volumes(const struct replica *r, const struct uuid *uuid,
				  struct replica_volume *ret, uint32_t max)
{
	return 0;
}
