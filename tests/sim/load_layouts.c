/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The runs of sim_load with primaries at several sites, unequal peers and slow disks.
 *
 * Four layouts each isolate one way in which a request could be held up for something that it does not
 * need.  The others are drawn at random, and compare each copier's rate with its max-min fair share, which
 * is computed here from the speeds of the links alone.
 */
#include "tests/sim/load_layouts.h"

#include <stdlib.h>
#include <string.h>

#include "engine/base/saturate.h"
#include "tests/sim/load_pool.h"

#define MBIT (MB / 8)
#define DISK_IOS_S 3000u
#define FLUSH_NS (10 * MS_NS)
#define DRAW(p, choices) ((choices)[prng_below(&(p)->prng, ARRAY_COUNT(choices))])

static uint64_t median_ns(const struct load_user *u)
{
	return hist_quantile_ns(&u->client.latency, 500000);
}

static bool uses_link(const struct load_user *u, char from, char to)
{
	return u->sites[0] == from && strchr(u->sites + 1, to) != NULL;
}

static uint64_t used_percent(struct load_pool *p, char from, char to, uint64_t ns)
{
	uint64_t bytes = 0;

	for (const struct load_user *u = p->users; u < p->users + p->user_count; u++)
		bytes += uses_link(u, from, to) ? u->client.done_bytes : 0;
	return bytes * 100 / (load_link(p, from, to)->bytes_per_sec * ns / SEC_NS);
}

static void start_users_at(struct load_pool *p, char site)
{
	for (struct load_user *u = p->users; u < p->users + p->user_count; u++)
		if (u->sites[0] == site)
			load_user_start(p, u);
}

/* Acknowledgements travel behind the other site's writes. */
static void play_two_primaries(struct load_pool *p)
{
	static const uint64_t rates[] = {300 * MBIT, 500 * MBIT, 100 * MBIT, 1000 * MBIT};
	uint64_t bytes_s = DRAW(p, rates), ns = 4 * SEC_NS, one_way_ns;
	const struct load_user *database = load_user_add(p, LOAD_DATABASE, "ab");

	for (uint32_t i = 0; i < 8; i++)
		(void)load_user_add(p, LOAD_COPIER, i % 2 == 0 ? "ab" : "ba");
	load_say(&p->report, "the link carries %llu Mbit/s each way", bytes_s / MBIT);
	load_link(p, 'a', 'b')->bytes_per_sec = load_link(p, 'b', 'a')->bytes_per_sec = bytes_s;
	start_users_at(p, 'a');
	load_pool_run(p, SEC_NS);
	load_pool_measure(p, 2 * SEC_NS);
	one_way_ns = median_ns(database);
	start_users_at(p, 'b');
	load_pool_run(p, 4 * SEC_NS);
	load_pool_measure(p, ns);
	load_expect_at_least(&p->report, "the percentage used from a to b",
			     used_percent(p, 'a', 'b', ns), 80);
	load_expect_at_least(&p->report, "the percentage used from b to a",
			     used_percent(p, 'b', 'a', ns), 80);
	load_expect_at_most(&p->report, "the database's median in ns", median_ns(database),
			    one_way_ns * 5 / 2);
	load_pool_fail_over(p, 'a');
}

/* A group that waits for a slow link also uses a healthy one. */
static void play_slow_third_copy(struct load_pool *p)
{
	static const uint64_t rates[] = {300 * MBIT, 1000 * MBIT};
	static const char *const pairs[] = {"ab", "ac"};
	const char *sites = DRAW(p, pairs);
	const struct load_user *three = load_user_add(p, LOAD_COPIER, "abc");
	const struct load_user *pair = load_user_add(p, LOAD_COPIER, sites);
	uint64_t bytes_s = DRAW(p, rates), ns = 4 * SEC_NS;
	char slow = sites[1] == 'b' ? 'c' : 'b';

	load_link(p, 'a', sites[1])->bytes_per_sec = bytes_s;
	load_link(p, 'a', slow)->bytes_per_sec = 40 * MBIT;
	start_users_at(p, 'a');
	load_pool_run(p, 2 * SEC_NS);
	load_pool_measure(p, ns);
	load_expect_at_least(&p->report, "the pair's percentage of the rest of its link",
			     pair->client.done_bytes * 100 /
				     (bytes_s * ns / SEC_NS - three->client.done_bytes),
			     80);
	load_expect_at_least(&p->report, "the percentage used of the slow link",
			     used_percent(p, 'a', slow, ns), 80);
	load_pool_fail_over(p, 'a');
}

/* Destaging takes an operation for each block of the random writer. */
static void play_few_operations(struct load_pool *p)
{
	static const char *const limited[] = {"ab", "a", "b"};
	struct load_user *database = load_user_add(p, LOAD_DATABASE, "ab");
	struct load_user *random = load_user_add(p, LOAD_RANDOM, "ab");
	const char *sites = DRAW(p, limited);
	uint64_t alone_bytes, ns = 10 * SEC_NS;

	load_say(&p->report, "the disks of %s are limited", sites);
	for (; *sites != '\0'; sites++)
		load_node(p, *sites)->disk->total_ios_per_sec = DISK_IOS_S;
	load_user_start(p, database);
	load_pool_measure(p, ns);
	alone_bytes = database->client.done_bytes;
	load_user_start(p, random);
	for (uint32_t i = 0; i < 4; i++) { /* while the journal fills, and when it has */
		load_pool_measure(p, ns);
		load_expect_at_least(&p->report, "the database's percentage of its rate alone",
				     database->client.done_bytes * 100 / alone_bytes, 30);
		load_expect_at_least(&p->report, "the random writes per second",
				     random->client.done_bytes / BLOCK_BYTES * SEC_NS / ns,
				     DISK_IOS_S / 5);
	}
	/* The usual delay of writers no longer suffices, and yet nobody may starve. */
	for (uint32_t part = 3; part > 1; part--) {
		for (uint32_t i = 0; i < p->pool.site_count; i++)
			p->pool.nodes[i].disk->total_ios_per_sec /= part;
		for (uint32_t i = 0; i < 40; i++)
			load_pool_measure(p, SEC_NS);
	}
	for (uint32_t i = 0; i < p->pool.site_count; i++) /* the check reads every block */
		p->pool.nodes[i].disk->total_ios_per_sec = 0;
	load_pool_fail_over(p, 'a');
}

/* A large store fills its index before its journal. */
static void play_full_index(struct load_pool *p)
{
	struct load_user *database = load_user_add(p, LOAD_DATABASE, "ab");
	struct load_user *random = load_user_add(p, LOAD_RANDOM, "ab");

	load_node(p, 'b')->disk->total_ios_per_sec = DISK_IOS_S / 3;
	load_user_start(p, database);
	load_pool_run(p, 10 * SEC_NS);
	load_user_start(p, random);
	for (uint32_t i = 0; i < 120; i++)
		load_pool_measure(p, SEC_NS);
}

/* The disk serves any number of requests side by side, so depth should not add to the latency. */
static void play_slow_flushes(struct load_pool *p)
{
	struct load_user *copier = load_user_add(p, LOAD_COPIER, "ab");
	uint32_t depth = copier->client.depth;
	uint64_t ns = 3 * SEC_NS, allowed_bytes;

	for (uint32_t i = 0; i < p->pool.site_count;
	     i++) /* a durable write takes half of flush_ns */
		p->pool.nodes[i].disk->flush_ns = 2 * FLUSH_NS;
	copier->client.depth = 1;
	load_user_start(p, copier);
	load_pool_measure(p, ns);
	allowed_bytes = copier->client.done_bytes * depth;
	load_deepen(&copier->client, depth);
	load_pool_run(p, SEC_NS);
	load_pool_measure(p, ns);
	load_expect_at_least(&p->report, "the copier's percentage of what its depth allows",
			     copier->client.done_bytes * 100 / allowed_bytes, 90);
}

/* --- random layouts --- */

/* Raise the rates of all copiers together, and fix each one when one of its links is full. */
static void fair_shares(struct load_pool *p, uint64_t ret_bytes_s[LOAD_USERS_MAX])
{
	char end = (char)('a' + p->pool.site_count);
	bool fixed[LOAD_USERS_MAX] = {false}, rising = true;

	for (uint32_t i = 0; i < p->user_count; i++) {
		ret_bytes_s[i] = 0;
		fixed[i] = p->users[i].kind == LOAD_DATABASE;
	}
	while (rising) {
		rising = false;
		for (uint32_t i = 0; i < p->user_count; i++) {
			ret_bytes_s[i] += fixed[i] ? 0 : MB / 100;
			rising |= !fixed[i];
		}
		for (uint32_t link = 0; link < POOL_FIXED_MAX * POOL_FIXED_MAX; link++) {
			char from = (char)('a' + link / POOL_FIXED_MAX);
			char to = (char)('a' + link % POOL_FIXED_MAX);
			uint64_t sum = 0;

			for (uint32_t i = 0; i < p->user_count; i++)
				sum += uses_link(&p->users[i], from, to) ? ret_bytes_s[i] : 0;
			for (uint32_t i = 0; i < p->user_count && from < end && to < end; i++)
				fixed[i] |= uses_link(&p->users[i], from, to) &&
					    sum >= load_link(p, from, to)->bytes_per_sec;
		}
	}
}

static void add_random_user(struct load_pool *p, enum load_kind kind, uint32_t primaries)
{
	uint32_t count = p->pool.site_count, copies = 2 + (prng_below(&p->prng, 3) == 0);
	char sites[4] = {(char)('a' + p->user_count % primaries)};

	for (uint32_t found = 1; found < copies;) {
		char site = (char)('a' + prng_below(&p->prng, count));

		if (strchr(sites, site) == NULL)
			sites[found++] = site;
	}
	(void)load_user_add(p, kind, sites);
}

static void limit_links(struct load_pool *p)
{
	static const uint64_t rates[] = {40 * MBIT, 100 * MBIT, 200 * MBIT, 300 * MBIT};
	static const uint64_t delays_ns[] = {0, 0, MS_NS / 2, 2 * MS_NS};
	char end = (char)('a' + p->pool.site_count);

	for (char from = 'a'; from < end; from++) {
		for (char to = (char)(from + 1); to < end; to++) {
			struct world_link *out = load_link(p, from, to);
			struct world_link *back = load_link(p, to, from);

			out->bytes_per_sec = DRAW(p, rates);
			back->bytes_per_sec =
				prng_below(&p->prng, 4) == 0 ? DRAW(p, rates) : out->bytes_per_sec;
			back->latency_ns = out->latency_ns += DRAW(p, delays_ns);
			load_say(&p->report, "%c to %c: %llu Mbit/s, and %llu back, in %llu us",
				 from, to, out->bytes_per_sec / MBIT, back->bytes_per_sec / MBIT,
				 out->latency_ns / 1000ull);
		}
	}
}

static void play_random(struct load_pool *p)
{
	uint32_t count = p->pool.site_count, copiers = (uint32_t)prng_range(&p->prng, count, 9);
	uint32_t primaries = count - (uint32_t)prng_below(&p->prng, 2);
	bool limits_disks = prng_below(&p->prng, 2) == 0;
	uint64_t shares[LOAD_USERS_MAX], ns = 8 * SEC_NS;

	while (p->user_count < copiers)
		add_random_user(p, LOAD_COPIER, primaries);
	if (prng_below(&p->prng, 4) != 0)
		add_random_user(p, LOAD_DATABASE, primaries);
	if (limits_disks)
		add_random_user(p, LOAD_RANDOM, primaries);
	limit_links(p);
	for (uint32_t i = 0; i < count; i++) {
		if (limits_disks && prng_below(&p->prng, 3) != 0)
			p->pool.nodes[i].disk->total_ios_per_sec = DISK_IOS_S;
		start_users_at(p, (char)('a' + i));
	}
	load_pool_run(p, 4 * SEC_NS);
	load_pool_measure(p, ns);
	fair_shares(p, shares);
	for (uint32_t i = 0; i < copiers; i++)
		load_expect_at_least(
			&p->report, "a copier's percentage of its fair share",
			p->users[i].client.done_bytes * 100 / (shares[i] * ns / SEC_NS), 50);
	if (primaries < count) {
		load_pool_restart(p, (char)('a' + primaries), SEC_NS, 120 * SEC_NS);
		load_pool_measure(p, 3 * SEC_NS);
	}
	load_pool_fail_over(p, 'a');
}

static const struct {
	void (*play)(struct load_pool *p);
	uint32_t site_count;
	uint64_t store_gib; /* from 4 on, the journal's segments have their full size */
} layouts[LOAD_LAYOUTS] = {
	{play_two_primaries, 2, 1}, {play_slow_third_copy, 3, 1}, {play_few_operations, 2, 1},
	{play_slow_flushes, 2, 4},  {play_random, 3, 1},	  {play_random, 4, 1},
	{play_random, 3, 4},	    {play_random, 4, 1},
};

void load_layout_run(uint32_t layout, uint64_t seed, uint32_t mutant, struct runner_result *ret)
{
	struct load_pool *p = calloc(1, sizeof(*p));

	assert(p != NULL);
	p->pool.mutant = mutant;
	if (layouts[layout].play == play_few_operations && seed % 7 == 0) {
		load_pool_open(p, seed, 2, 8ull << 30);
		play_full_index(p);
	} else {
		load_pool_open(p, seed, layouts[layout].site_count,
			       layouts[layout].store_gib << 30);
		layouts[layout].play(p);
	}
	pool_audit(&p->pool, false);
	load_conclude(&p->report, ret);
	load_pool_close(p);
	free(p);
}
