/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A check of the raft library's memory ownership.
 *
 * Upstream changed who owns configurations and entry arrays after 0.22.1 without changing the
 * version number.  The probe starts a single-member cluster from a snapshot, submits an entry and
 * checks what consensus.c relies on: the library takes the configuration, returns the caller's own
 * entry array and leaves the payload to the caller.  It runs on an allocator that only records
 * frees, so other rules cannot crash it.  Meson runs it at configure time, and the daemons run it
 * at start because the shared library can be replaced.
 */
#include "engine/quorum/raft/raft_probe.h"

#include <raft.h>
#include <stdlib.h>
#include <string.h>

#define BLOCKS_MAX 64u

struct probe_heap {
	struct probe_block {
		void *data;
		size_t bytes;
		unsigned frees;
	} blocks[BLOCKS_MAX], foreign;
	unsigned count;
};

static struct probe_block *block_of(struct probe_heap *h, const void *data)
{
	for (unsigned i = 0; i < h->count; i++)
		if (h->blocks[i].data == data)
			return &h->blocks[i];
	return &h->foreign;
}

static void *probe_calloc(void *arg, size_t count, size_t bytes)
{
	struct probe_heap *h = arg;

	if (h->count == BLOCKS_MAX)
		return NULL;
	h->blocks[h->count] = (struct probe_block){calloc(count, bytes), count * bytes, 0};
	return h->blocks[h->count++].data;
}

static void *probe_malloc(void *arg, size_t bytes)
{
	return probe_calloc(arg, 1, bytes);
}

static void probe_free(void *arg, void *data)
{
	if (data != NULL)
		block_of(arg, data)->frees++;
}

static void *probe_realloc(void *arg, void *data, size_t bytes)
{
	size_t old_bytes = block_of(arg, data)->bytes;
	void *moved = probe_malloc(arg, bytes);

	if (moved != NULL && data != NULL)
		memcpy(moved, data, old_bytes < bytes ? old_bytes : bytes);
	return moved;
}

static bool probe(struct probe_heap *h)
{
	struct raft_snapshot_metadata snapshot = {.index = 1, .term = 1, .configuration_index = 1};
	struct raft_event start = {.type = RAFT_START,
				   .start = {.term = 1, .metadata = &snapshot, .start_index = 2}};
	struct raft_entry entry = {.type = RAFT_COMMAND, .buf = {raft_malloc(8), 8}};
	struct raft_event submit = {.type = RAFT_SUBMIT, .submit = {&entry, 1}};
	const void *servers, *payload = entry.buf.base;
	struct raft_update update;
	struct raft raft = {0};
	bool ok;

	raft_configuration_init(&snapshot.configuration);
	if (raft_configuration_add(&snapshot.configuration, 1, "m1", RAFT_VOTER) != 0 ||
	    raft_init(&raft, NULL, NULL, 1, "m1") != 0)
		return false;
	servers = snapshot.configuration.servers;
	ok = raft_step(&raft, &start, &update) == 0;
	entry.term = raft_current_term(&raft);
	entry.batch = entry.buf.base;
	ok = ok && raft_step(&raft, &submit, &update) == 0 &&
	     (update.flags & RAFT_UPDATE_ENTRIES) != 0 && update.entries.batch == &entry;
	raft_close(&raft, NULL);
	return ok && block_of(h, servers)->frees == 1 && block_of(h, payload)->frees == 0 &&
	       h->foreign.frees == 0;
}

bool raft_probe_is_compatible(void)
{
	struct probe_heap h = {0};
	struct raft_heap heap = {.data = &h,
				 .malloc = probe_malloc,
				 .free = probe_free,
				 .calloc = probe_calloc,
				 .realloc = probe_realloc};
	bool ok;

	raft_heap_set(&heap);
	ok = probe(&h);
	raft_heap_set_default();
	for (unsigned i = 0; i < h.count; i++)
		free(h.blocks[i].data);
	return ok;
}
