/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Blocking commands and I/O on simulated sites.
 *
 * Each function runs the world until its request is answered.  The caller crashes a site only between
 * two of them, so no request is in flight there.  After a failure they all return at once.
 */
#include "tests/sim/shape_bed.h"

#include <stdio.h>

#include "engine/base/err.h"
#include "engine/base/vformat.h"
#include "engine/shard/volume/volume.h"
#include "engine/store/failure.h"

#define POLL_NS (20 * MS_NS)

void bed_fail(struct shape_bed *b, const char *format, ...)
{
	char text[800];

	VFORMAT(text, sizeof(text), format);
	if (!b->failed)
		b->fail(b->simulator, text);
	b->failed = true;
}

bool bed_run(struct shape_bed *b, uint64_t ns)
{
	b->failed = b->failed || !b->run(b->simulator, ns);
	for (const struct bed_site *x = b->sites; x < b->sites + 2; x++)
		if (bed_store(x) != NULL && store_is_failed(bed_store(x))) /* no disk fails here */
			bed_fail(b, "the store of %s has failed: %s", x->name,
				 store_failure_text(bed_store(x)));
	return !b->failed;
}

bool bed_await(struct shape_bed *b, bool (*holds)(void *context), void *context, const char *what)
{
	uint64_t end = b->w->now + BED_PATIENCE_NS;

	while (!b->failed && !holds(context) && bed_run(b, POLL_NS))
		if (b->w->now > end)
			bed_fail(b, "waited in vain until %s", what);
	return !b->failed;
}

/* The same for something that usually takes microseconds. */
static bool await_event(struct shape_bed *b, bool (*holds)(void *context), void *context,
			const char *what)
{
	world_settle(b->w);
	if (!holds(context))
		(void)world_run_until(b->w, b->w->now + 5 * POLL_NS, holds, context);
	return bed_await(b, holds, context, what);
}

struct conductor *bed_conductor(const struct bed_site *x)
{
	return *x->site != NULL && site_state(*x->site) == SITE_SERVING ? site_conductor(*x->site)
									: NULL;
}

struct store *bed_store(const struct bed_site *x)
{
	return bed_conductor(x) != NULL ? site_store(*x->site) : NULL;
}

static bool serves(const struct bed_site *x, const char *group)
{
	struct conductor *c = bed_conductor(x);
	const struct replica *r = c != NULL ? conductor_replica(c, group) : NULL;
	struct replica_status status;
	struct group_probe probe;

	if (r == NULL)
		return false;
	replica_status(r, &status);
	return conductor_group_probe(c, &status.group, &probe) && probe.is_open && probe.has_lease;
}

const struct bed_site *bed_primary(struct shape_bed *b, const char *group)
{
	struct group_status status;

	for (uint64_t end = b->w->now + BED_PATIENCE_NS; !b->failed && b->w->now < end;
	     bed_run(b, POLL_NS))
		for (const struct bed_site *x = b->sites; x < b->sites + b->site_count; x++)
			if (serves(x, group))
				return x;
	for (uint32_t i = 0; bed_conductor(b->sites) != NULL &&
			     conductor_group_status(bed_conductor(b->sites), i, &status);
	     i++)
		if (strcmp(status.name, group) == 0)
			bed_fail(b, "group %s has no primary: %s", group, status.reason);
	bed_fail(b, "group %s has no primary", group);
	return NULL;
}

/* --- commands --- */

static void ignore_step(struct op *op)
{
}

struct completion *bed_arm(struct shape_bed *b, const struct bed_site *x, struct completion *done)
{
	op_init(&b->op, x->env->ready, ignore_step);
	completion_arm(done, &b->op, 1);
	return done;
}

static bool op_is_done(void *op)
{
	return ((struct op *)op)->waits == 0;
}

int bed_result(struct shape_bed *b, const struct completion *done, const char *what)
{
	return await_event(b, op_is_done, &b->op, what) ? done->rc : -ERR_CANCELED;
}

struct conductor_request *bed_request(struct shape_bed *b, const struct request_kind *kind,
				      const char *group, const char *name)
{
	if (b->failed) /* the last one may still be in flight */
		return request_of_kind(&b->request, kind);
	b->request = (struct conductor_request){.kind = kind, .deadline_ms = 5000, .purge = true};
	BED_NAME(b->request.group, "%s", group);
	BED_NAME(b->request.name, "%s", name);
	return &b->request;
}

bool bed_must(struct shape_bed *b, const struct bed_site *at)
{
	const struct conductor_request q = b->request;
	uint64_t end = b->w->now + BED_PATIENCE_NS;

	for (bool repeated = false; !b->failed; repeated = true) {
		const struct bed_site *x = at != NULL ? at : bed_primary(b, q.group);
		int rc = -ERR_UNREACHABLE;

		if (x != NULL && bed_conductor(x) != NULL) {
			b->request = q;
			bed_arm(b, x, &b->request.done);
			conductor_submit(bed_conductor(x), &b->request);
			rc = bed_result(b, &b->request.done, "a command is answered");
		}
		if (rc == 0 || (repeated && (rc == -ERR_EXISTS || rc == -ERR_NOT_FOUND)))
			break;
		if (!err_is_retryable(rc) || b->w->now > end)
			bed_fail(b, "%s %s %s: %s: %s", q.kind->name, q.group, q.name, err_name(rc),
				 b->request.text);
		bed_run(b, 10 * POLL_NS);
	}
	return !b->failed;
}

/* --- I/O --- */

void bed_block_make(uint8_t *data, uint64_t block, uint8_t fill)
{
	memset(data, fill, BLOCK_BYTES);
	if (fill != 0)
		memcpy(data, &block, sizeof(block));
}

static int attach(struct shape_bed *b, struct bed_client *c)
{
	const struct bed_site *x = bed_primary(b, c->group);
	char name[sizeof(c->group) + sizeof(c->volume)], message[256];
	struct volume *v;
	int rc = -ERR_CANCELED;

	BED_NAME(name, "%s/%s", c->group, c->volume);
	if (x != NULL)
		rc = volume_find(bed_conductor(x), name, (uint32_t)strlen(name), &v, message,
				 sizeof(message));
	if (rc < 0)
		return rc;
	c->client = (struct volume_client){.peer = "tcp:shapes:1"};
	op_init(&c->op, x->env->ready, ignore_step);
	op_init(&c->revoked, x->env->ready, ignore_step);
	completion_arm(&c->client.revoked, &c->revoked, 1);
	rc = volume_attach(v, &c->client);
	c->at = rc < 0 ? NULL : x;
	return rc;
}

void bed_detach(struct shape_bed *b, struct bed_client *c)
{
	if (c->at == NULL || c->op.waits != 0)
		return; /* the run has failed */
	volume_detach(&c->client);
	c->at = NULL;
	world_settle(b->w);
}

static void submit(struct bed_client *c, struct bed_io io)
{
	c->io = (struct volume_io){
		.kind = io.kind, .off = io.block * BLOCK_BYTES, .bytes = io.count * BLOCK_BYTES};
	c->io.flags = io.reserves ? VOLUME_IO_NO_HOLE : 0;
	if (io.kind == VOLUME_WRITE) {
		c->io.buf = buf_take(c->at->env->bufs, (uint32_t)c->io.bytes);
		assert(c->io.buf != NULL);
		for (uint64_t i = 0; i < io.count; i++)
			bed_block_make(c->io.buf->data + i * BLOCK_BYTES, io.block + i, io.fill);
	}
	completion_arm(&c->io.done, &c->op, 1);
	volume_submit(&c->client, &c->io);
}

static bool is_answered_or_waits(void *client)
{
	const struct bed_client *c = client;

	return c->op.waits == 0 || c->client.waiting_count > 0;
}

int bed_io_finish(struct shape_bed *b, struct bed_client *c)
{
	if (!await_event(b, op_is_done, &c->op, "a waiting write completes"))
		return -ERR_CANCELED;
	buf_unref(&c->io.buf);
	return c->io.done.rc;
}

void bed_abandon(struct shape_bed *b, struct bed_client *c)
{
	if (c->at != NULL && c->op.waits != 0 && !b->failed) {
		volume_forsake(&c->client);
		(void)bed_io_finish(b, c);
	}
	bed_detach(b, c);
}

int bed_io(struct shape_bed *b, struct bed_client *c, struct bed_io io)
{
	for (uint64_t end = b->w->now + BED_PATIENCE_NS; !b->failed; bed_run(b, POLL_NS)) {
		int rc;

		if (b->w->now > end)
			bed_fail(b, "%s/%s is not served", c->group, c->volume);
		if (c->revoked.waits == 0)
			bed_detach(b, c);
		if (c->at == NULL && attach(b, c) < 0)
			continue;
		submit(c, io);
		if (await_event(b, is_answered_or_waits, c, "a request is answered") &&
		    c->op.waits != 0)
			return -ERR_AGAIN;
		rc = bed_io_finish(b, c);
		if (rc != -ERR_CLOSED)
			return rc;
		bed_detach(b, c);
	}
	return -ERR_CANCELED;
}
