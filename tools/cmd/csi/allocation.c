/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The allocation map.
 *
 * A block device cannot report its holes, so the map is fetched over NBD from the socket of the
 * attachment.  It does not include writes that are still in the page cache.
 */
#include "tools/cmd/csi/allocation.h"

#include <libnbd.h>
#include <sys/param.h>

#define STATUS_BYTES (1u << 31)

struct scan {
	int (*visit)(uint64_t begin, uint64_t end, void *arg);
	void *arg;
	uint64_t at, end;
	int rc;
};

static int visit_extents(void *arg, const char *context, uint64_t offset, uint32_t *entries,
			 size_t count, int *error)
{
	struct scan *scan = arg;

	for (size_t i = 0; scan->rc == 0 && i + 1 < count && scan->at < scan->end; i += 2) {
		uint64_t end = MIN(scan->at + entries[i], scan->end);

		if ((entries[i + 1] & LIBNBD_STATE_ZERO) == 0)
			scan->rc = scan->visit(scan->at, end, scan->arg);
		scan->at = end;
	}
	return 0;
}

int allocation_scan(struct call *call, const struct attachment *attachment,
		    int (*visit)(uint64_t begin, uint64_t end, void *arg), void *arg)
{
	struct scan scan = {visit, arg, .end = device_bytes(device_index(attachment->device))};
	struct nbd_handle *nbd = nbd_create();
	bool ok = scan.end > 0 && nbd != NULL &&
		  nbd_add_meta_context(nbd, LIBNBD_CONTEXT_BASE_ALLOCATION) == 0 &&
		  nbd_set_export_name(nbd, attachment->volume) == 0 &&
		  nbd_connect_unix(nbd, attachment->socket) == 0;

	while (ok && scan.rc == 0 && scan.at < scan.end) {
		uint64_t at = scan.at;

		ok = nbd_block_status(nbd, MIN(STATUS_BYTES, scan.end - at), at,
				      (nbd_extent_callback){visit_extents, &scan}, 0) == 0 &&
		     scan.at > at;
	}
	if (!ok)
		scan.rc =
			call_fail(call, GRPC_INTERNAL, "cannot scan %s: %s", attachment->volume,
				  nbd_get_error() != NULL ? nbd_get_error() : "no allocation map");
	nbd_close(nbd);
	return scan.rc;
}
