/* SPDX-License-Identifier: Apache-2.0 */
/* Growing the store.  The request starts the growth and reports on it until it ends. */
#include <stdio.h>

#include "engine/base/err.h"
#include "engine/shard/ops/handler.h"
#include "engine/shard/ops/request.h"
#include "engine/shard/ops/request_store.h"

/* What a person can do about it. */
static int grow_fail(struct conductor_request *r, int rc, uint64_t now)
{
	if (rc == -ERR_INVALID && grow_args(r)->bytes < now)
		return request_fail(r, rc,
				    "cannot shrink the store below its %llu bytes: a store "
				    "only grows",
				    (unsigned long long)now);
	if (rc == -ERR_INVALID && grow_args(r)->bytes % BLOCK_BYTES == 0)
		return request_fail(r, rc,
				    "cannot grow the store: the largest size of a store is 64 PiB");
	if (rc == -ERR_INVALID)
		return request_fail(r, rc, "the size of a store must be a multiple of 4 KiB");
	if (rc == -ERR_BUSY)
		return request_fail(r, rc, "the store is already growing to a different size");
	if (rc == -ERR_RANGE)
		return request_fail(
			r, -ERR_INVALID,
			grow_args(r)->bytes == 0
				? "cannot grow the store: it already fills its file or device; "
				  "pass --size or extend the device first"
				: "cannot grow the store by less than one segment");
	if (rc == -ERR_FULL)
		return request_fail(r, rc,
				    "cannot grow the store: its filesystem has too little "
				    "free space");
	if (rc == -ERR_UNSUPPORTED)
		return request_fail(
			r, -ERR_INVALID,
			"cannot grow the store beyond the size of its device; extend the device first");
	return request_fail(r, rc, "cannot grow the store: %s", err_text(rc));
}

/* It goes on in the store, whoever waits for it. */
static int request_store_grow(struct conductor_request *r)
{
	struct request_state *s = request_state(r);
	struct store_growth growth;
	struct store_status st;
	int rc;

	store_status(r->c->store, &st);
	if (s->phase == REQ_NEW) {
		rc = store_grow(r->c->store, grow_args(r)->bytes);
		if (rc < 0)
			return grow_fail(r, rc, st.bytes);
		r->unchanged = grow_args(r)->bytes == st.bytes;
		s->phase = REQ_ASKED;
	}
	store_growth(r->c->store, &growth);
	if (!growth.busy)
		return growth.rc < 0 ? grow_fail(r, growth.rc, st.bytes) : 0;
	snprintf(r->text, sizeof(r->text), "the store is still growing: %llu of %llu MiB written",
		 (unsigned long long)(growth.written >> 20),
		 (unsigned long long)((growth.to - growth.from) >> 20));
	return -ERR_AGAIN;
}

REQUEST_KIND(REQUEST_STORE_GROW, "grow_args", request_store_grow, .site_wide = true, .local = true);

bool command_store_grow(struct conductor_request *r, const Adm__StoreGrow *m)
{
	grow_args(request_of_kind(r, REQUEST_STORE_GROW))->bytes = m->bytes;
	return true;
}
