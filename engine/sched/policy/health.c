/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Which of two sites is the sick one.
 *
 * Each site measures its own disk, and its paths to third parties, and the two compare the results.  One is
 * worse only by a wide margin, so nothing moves when both suffer alike, or when only the path between them
 * does.  A fault that follows the role, such as one caused by the clients, would still move it back and
 * forth.  A store that gives way again is therefore no target for a time, which doubles with each relapse.
 */
#include "engine/sched/policy/health.h"

#include "engine/base/saturate.h"

#define MARGIN 4U
#define PROBATION_MS 30000ULL
#define PROBATION_DOUBLINGS_MAX 5U
#define FORGIVEN_MS 3600000ULL
#define FLAPPING_LOSSES 4U
#define STABLE_MS 30000U

enum { KNOWN, DISK_SICK, NETWORK_SICK, OBSERVER, PROBATION, PATH_LOSSY, STALLED = 8, LOSS = 16 };

uint64_t health_encode(const struct health_report *r)
{
	return (uint64_t)r->known << KNOWN | (uint64_t)r->disk_is_sick << DISK_SICK |
	       (uint64_t)r->network_is_sick << NETWORK_SICK |
	       (uint64_t)r->has_observer << OBSERVER | (uint64_t)r->on_probation << PROBATION |
	       (uint64_t)r->path_is_lossy << PATH_LOSSY | (uint64_t)r->stalled_percent << STALLED |
	       (uint64_t)r->loss_percent << LOSS;
}

struct health_report health_decode(uint64_t word)
{
	return (struct health_report){.known = (word >> KNOWN & 1) != 0,
				      .stalled_percent = (uint8_t)(word >> STALLED),
				      .disk_is_sick = (word >> DISK_SICK & 1) != 0,
				      .has_observer = (word >> OBSERVER & 1) != 0,
				      .loss_percent = (uint8_t)(word >> LOSS),
				      .network_is_sick = (word >> NETWORK_SICK & 1) != 0,
				      .on_probation = (word >> PROBATION & 1) != 0,
				      .path_is_lossy = (word >> PATH_LOSSY & 1) != 0};
}

bool health_explains_loss(const struct health_report *a, const struct health_report *b)
{
	return a->loss_percent != 0 && b->has_observer && b->loss_percent == 0;
}

bool health_is_worse(const struct health_report *a, const struct health_report *b)
{
	if (!b->known || health_is_sick(b))
		return false;
	return a->network_is_sick ||
	       (a->disk_is_sick && a->stalled_percent >= MARGIN * b->stalled_percent);
}

bool probation_tick(struct probation *p, bool sick, uint64_t tick_ms)
{
	if (p->well_ms >= FORGIVEN_MS)
		p->episodes = 0;
	p->episodes += sick && p->well_ms != 0;
	p->well_ms = sick ? 0 : p->well_ms + tick_ms;
	return p->episodes > 1 &&
	       p->well_ms < PROBATION_MS << min_u64(p->episodes - 2, PROBATION_DOUBLINGS_MAX);
}

static bool is_stable(const struct flapping *f, uint64_t now_ms)
{
	return f->losses == 0 || (f->returned_ms != 0 && now_ms >= f->returned_ms + STABLE_MS);
}

void flapping_note_loss(struct flapping *f, uint64_t now_ms)
{
	if (is_stable(f, now_ms))
		*f = (struct flapping){.first_loss_ms = now_ms};
	f->losses++;
	f->returned_ms = 0;
}

uint64_t flapping_ms(const struct flapping *f, uint64_t now_ms)
{
	return f->losses >= FLAPPING_LOSSES && !is_stable(f, now_ms) ? now_ms - f->first_loss_ms
								     : 0;
}
