/* SPDX-License-Identifier: Apache-2.0 */
/*
 * One bandwidth limit for all groups and stores that send to a site.
 *
 * Stores run in threads of their own, so the site keeps an account for each.  It pays the limit into
 * them in proportion to the weights of their senders, and what a full account cannot take goes to the
 * others.  A store sends while its balance is positive, and the sender that has had the least for its
 * weight goes first.
 *
 * The sender that is closest to missing its RPO has the greatest weight.  The weights of the others fall
 * with the square of their slack, but not to zero, so none starves.
 */
#include "engine/sched/policy/uplink.h"

#include "engine/base/assert.h"
#include "engine/base/saturate.h"

#define WEIGHT_MAX 16U
#define ROUND_NS (10 * MS_NS)
#define TURN_NS (4 * ROUND_NS) /* a sender's lead outlasts the memory of those that waited */
#define PERIOD_NS (250 * MS_NS)
#define BALANCE_NS (2 * PERIOD_NS)
#define ABSENT_NS (2 * SEC_NS)

static uint64_t bytes_within(uint64_t bytes_s, uint64_t ns)
{
	return (uint64_t)((double)bytes_s * (double)ns / SEC_NS);
}

static uint64_t least_known(uint64_t a, uint64_t b)
{
	return a == 0 || (b != 0 && b < a) ? b : a;
}

static uint64_t weight_of(const struct uplink *u, const struct uplink_flow *f)
{
	double part = (double)least_known(u->least_slack_ns, f->slack_ns) / (double)f->slack_ns;

	assert(f->slack_ns != 0);
	return max_u64((uint64_t)(WEIGHT_MAX * part * part + 0.5), 1);
}

static void advance(struct uplink *u, struct mono_ns now)
{
	uint64_t period = now.v / PERIOD_NS, round = now.v / ROUND_NS;

	if (period != u->period) {
		u->demand[1] = period == u->period + 1 ? u->demand[0] : (struct uplink_demand){0};
		u->demand[0] = (struct uplink_demand){0};
		u->period = period;
	}
	if (round != u->round) { /* a late thread keeps the order of those that waited */
		u->waiting[1] = u->waiting[0];
		u->waiting[0] = 0;
		u->round = round;
	}
}

bool uplink_may_send(struct uplink *u, struct uplink_flow *f, struct mono_ns now)
{
	uint64_t weight = weight_of(u, f), turn = bytes_within(u->bytes_s, TURN_NS), first;

	if (u->bytes_s == 0)
		return true;
	advance(u, now);
	if (f->period != u->period) {
		f->period = u->period;
		u->demand[0].weight += weight;
		if (f->behind)
			u->demand[0].slack_ns = least_known(u->demand[0].slack_ns, f->slack_ns);
	}
	f->served = max_u64(f->served, u->front + 1); /* idle time earns nothing */
	first = least_known(least_known(u->waiting[0], u->waiting[1]), f->served);
	if (u->spent_bytes < u->granted_bytes && bucket_wait_ns(&u->pace, now) == 0 &&
	    f->served - first <= turn / weight) {
		u->front = max_u64(u->front, sub_or_zero(first, turn + 1));
		return true;
	}
	u->waiting[0] = least_known(u->waiting[0], f->served);
	return false;
}

void uplink_sent(struct uplink *u, struct uplink_flow *f, uint64_t bytes, struct mono_ns now)
{
	if (u->bytes_s == 0)
		return;
	u->spent_bytes += (int64_t)bytes;
	f->served += bytes / weight_of(u, f);
	bucket_take(&u->pace, now, bytes);
}

void uplink_correct(struct uplink *u, struct uplink_flow *f, uint64_t bytes, uint64_t link_bytes)
{
	if (u->bytes_s == 0)
		return;
	u->spent_bytes -= (int64_t)(bytes - link_bytes);
	f->served = sub_or_zero(f->served, (bytes - link_bytes) / weight_of(u, f));
	bucket_correct(&u->pace, bytes, link_bytes);
}

struct uplink_ledger *uplink_ledger_of(struct uplink_ledgers *all, uint32_t site)
{
	struct uplink_ledger *oldest = all->sites;

	for (struct uplink_ledger *l = all->sites; l < all->sites + CLUSTER_SITES_MAX; l++) {
		if (l->site == site)
			return l;
		if (l->at.v < oldest->at.v)
			oldest = l;
	}
	*oldest = (struct uplink_ledger){.site = site};
	return oldest;
}

/* An idle store keeps just enough for its next write to leave at once. */
static uint64_t room_of(const struct uplink_account *a, uint64_t bytes_s)
{
	int64_t most = (int64_t)bytes_within(bytes_s, a->demand.weight != 0 ? BALANCE_NS : TURN_NS);

	return a->at.v != 0 && a->bytes < most ? (uint64_t)(most - a->bytes) : 0;
}

static void distribute(struct uplink_ledger *l, uint64_t bytes, uint64_t bytes_s)
{
	for (uint32_t pass = 0; pass < SHARDS_MAX && bytes != 0; pass++) {
		uint64_t weights = 0;

		for (const struct uplink_account *a = l->stores; a < l->stores + SHARDS_MAX; a++)
			weights += room_of(a, bytes_s) != 0 ? max_u64(a->demand.weight, 1) : 0;
		for (struct uplink_account *a = l->stores; weights != 0; a++) {
			uint64_t room = room_of(a, bytes_s);
			uint64_t weight = room != 0 ? max_u64(a->demand.weight, 1) : 0;
			uint64_t share = min_u64(bytes * weight / weights, room);

			a->bytes += (int64_t)share;
			bytes -= share;
			weights -= weight;
		}
	}
}

void uplink_exchange(struct uplink_ledger *l, uint32_t store, struct uplink *u, uint64_t bytes_s,
		     struct mono_ns now)
{
	struct uplink_account *own = &l->stores[store];

	assert(store < SHARDS_MAX);
	advance(u, now);
	own->demand = u->demand[u->demand[1].weight != 0];
	own->bytes = bytes_s != 0 ? own->bytes - u->spent_bytes : 0;
	own->at = now;
	u->least_slack_ns = 0;
	for (struct uplink_account *a = l->stores; a < l->stores + SHARDS_MAX; a++) {
		if (now.v > a->at.v + ABSENT_NS)
			a->demand = (struct uplink_demand){0};
		u->least_slack_ns = least_known(u->least_slack_ns, a->demand.slack_ns);
	}
	if (now.v >= l->at.v + ROUND_NS) { /* smaller amounts would be lost to rounding */
		distribute(l, bytes_within(bytes_s, min_u64(now.v - l->at.v, ABSENT_NS)), bytes_s);
		l->at = now;
	}
	u->bytes_s = bytes_s;
	u->granted_bytes = own->bytes;
	u->spent_bytes = 0;
	bucket_credit(&u->pace, TURN_NS);
	bucket_limit(&u->pace, now, bytes_s);
}
