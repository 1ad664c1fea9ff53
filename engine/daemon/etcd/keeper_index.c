/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reading the changes of a large cluster without reading all its groups.
 *
 * etcd filters a range by revision only after it has loaded every key, so a plain incremental read
 * costs as much as a whole one.  Each transaction on a group therefore also touches a marker for its
 * bucket, the first byte of the UUID.  One read-only transaction fetches the markers together with
 * the buckets that we expect to have changed.  If it shows no other changed marker, it has exactly
 * what the plain read would have (E3).  Otherwise we discard it and ask for those buckets too.
 * Older versions write no markers, so they are trusted only once there is a roster.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "engine/daemon/etcd/keeper_state.h"

#define BUCKETS_MAX 60U /* in one read; etcd allows 128 operations by default */
#define ATTEMPTS_MAX 4U
#define FIXED_RANGES 3U

void keeper_index_marker(struct keeper *k, const struct uuid *vg, char ret[KEEPER_KEY_BYTES])
{
	snprintf(ret, KEEPER_KEY_BYTES, "%supdated/%02x", k->prefix, vg->b[0]);
	k->index.expected[vg->b[0]] = true;
}

char *keeper_index_request(struct keeper *k, struct keeper_call *call)
{
	char keys[FIXED_RANGES + BUCKETS_MAX][KEEPER_KEY_BYTES];
	const char *prefixes[FIXED_RANGES + BUCKETS_MAX];
	uint32_t count = FIXED_RANGES;

	keeper_roster_key(k, keys[0]);
	keeper_key(k, "sites", "", keys[1]);
	keeper_key(k, "updated", "", keys[2]);
	memcpy(call->buckets, k->index.expected, sizeof(call->buckets));
	for (uint32_t bucket = 0; bucket < KEEPER_BUCKETS; bucket++) {
		if (!call->buckets[bucket])
			continue;
		if (count == ARRAY_COUNT(keys))
			return NULL;
		snprintf(keys[count++], KEEPER_KEY_BYTES, "%sgroups/%02x", k->prefix, bucket);
	}
	for (uint32_t i = 0; i < count; i++)
		prefixes[i] = keys[i];
	return k->roster.mod != 0 && k->index.attempts < ATTEMPTS_MAX
		       ? wire_ranges(prefixes, count, k->revision)
		       : NULL;
}

static int by_revision(const void *a, const void *b)
{
	const struct wire_kv *x = a, *y = b;

	return x->mod != y->mod ? (x->mod > y->mod) - (x->mod < y->mod) : strcmp(x->key, y->key);
}

bool keeper_index_is_complete(struct keeper *k, const struct keeper_call *call,
			      const struct wire_answer *a)
{
	char markers[KEEPER_KEY_BYTES];
	bool complete = true;

	keeper_key(k, "updated", "", markers);
	for (uint32_t i = 0; call->indexed && i < a->kv_count; i++) {
		const char *key = a->kv[i].key;
		uint32_t bucket;

		if (strncmp(key, markers, strlen(markers)) != 0)
			continue;
		bucket = (uint32_t)strtoul(key + strlen(markers), NULL, 16) % KEEPER_BUCKETS;
		complete = complete && call->buckets[bucket];
		k->index.expected[bucket] = true;
	}
	k->index.attempts = complete ? 0 : k->index.attempts + 1;
	if (complete)
		memset(k->index.expected, 0, sizeof(k->index.expected));
	if (complete && call->indexed && a->kv_count > 1)
		qsort(a->kv, a->kv_count, sizeof(*a->kv), by_revision);
	return complete;
}
