/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Sequential load on a volume of a simulated site.
 *
 * The client calls the volume interface directly, which costs far less than NBD and lets a simulation
 * keep a fast link saturated.  Each block of a write begins with the number of that write.
 */
#include "tests/sim/load_client.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "engine/base/err.h"

#define PATIENCE_MS 60000u

static void ignore(struct op *op)
{
}

static bool attach(struct load_site site, const char *export, struct volume_client *client,
		   struct op *op)
{
	char message[256];
	struct volume *v;
	int rc = volume_find(site_conductor(site.site), export, (uint32_t)strlen(export), &v,
			     message, sizeof(message));

	client->follows = true; /* so that it prevents no automatic switchover */
	op_init(op, site.env->ready, ignore);
	completion_arm(&client->revoked, op, 1);
	if (rc == 0)
		rc = volume_attach(v, client);
	if (rc < 0)
		load_fail(site.report, "cannot open %s: %s: %s", export, err_name(rc), message);
	return rc == 0;
}

static bool drain(struct load_report *report, const struct volume_client *client)
{
	uint64_t deadline = report->w->now + PATIENCE_MS * MS_NS;

	world_settle(report->w);
	while (client->in_flight > 0 && report->w->now < deadline)
		(void)world_step(report->w);
	if (client->in_flight > 0)
		load_fail(report, "a request gets no answer");
	return client->in_flight == 0;
}

static void issue(struct load_request *r)
{
	struct load_client *c = r->owner;
	uint64_t place =
		c->random ? prng_below(&c->prng, c->volume_bytes) : c->issued * (c->gap + 1);

	r->io.off = place * c->request_bytes % c->volume_bytes;
	r->number = ++c->issued;
	r->began = c->site.report->w->now;
	r->io.buf = buf_take(c->site.env->bufs, c->request_bytes);
	if (r->io.buf == NULL) { /* records that were answered hold them all */
		load_fail(c->site.report, "no buffer is left for %s", c->export);
		return;
	}
	for (uint32_t at = 0; at < c->request_bytes; at += BLOCK_BYTES) {
		memset(r->io.buf->data + at, 0, BLOCK_BYTES);
		memcpy(r->io.buf->data + at, &r->number, sizeof(r->number));
	}
	completion_arm(&r->io.done, &r->op, 1);
	volume_submit(&c->client, &r->io);
}

static void request_step(struct op *op)
{
	struct load_request *r = container_of(op, struct load_request, op);
	struct load_client *c = r->owner;

	buf_unref(&r->io.buf);
	if (r->io.done.rc < 0) {
		load_fail(c->site.report, "I/O on %s failed: %s", c->export,
			  err_name(r->io.done.rc));
		return;
	}
	if (c->kind == VOLUME_WRITE)
		c->acknowledged[r->io.off / c->request_bytes] = r->number;
	c->done_bytes += c->request_bytes;
	hist_record(&c->latency, c->site.report->w->now - r->began);
	c->done_at = c->site.report->w->now;
	if (!c->stopped)
		issue(r);
}

void load_deepen(struct load_client *c, uint32_t depth)
{
	for (; c->depth < depth && !*c->site.report->failed; c->depth++) {
		struct load_request *r = &c->requests[c->depth];

		*r = (struct load_request){.owner = c,
					   .io = {.kind = c->kind, .bytes = c->request_bytes}};
		op_init(&r->op, c->site.env->ready, request_step);
		issue(r);
	}
}

void load_start(struct load_client *c, struct load_site site)
{
	uint32_t depth = c->depth;

	c->site = site;
	c->depth = 0;
	prng_init(&c->prng, site.report->w->seed, site.report->w->now);
	c->done_at = site.report->w->now;
	c->acknowledged = calloc(c->volume_bytes / c->request_bytes, sizeof(*c->acknowledged));
	assert(c->acknowledged != NULL);
	if (!*site.report->failed && attach(site, c->export, &c->client, &c->op))
		load_deepen(c, depth);
}

void load_free(struct load_client *c)
{
	free(c->acknowledged);
	c->acknowledged = NULL;
}

static void check_read(const struct load_client *c, const struct volume_io *io, const char *export,
		       bool is_snapshot)
{
	for (uint32_t at = 0; at < io->bytes; at += BLOCK_BYTES) {
		uint64_t number, first;

		memcpy(&number, io->buf->data + at, sizeof(number));
		memcpy(&first, io->buf->data + at - at % c->request_bytes, sizeof(first));
		if (is_snapshot && number != first)
			load_fail(c->site.report, "%s has a part of a write", export);
		if (!is_snapshot && (number > c->issued ||
				     number < c->acknowledged[(io->off + at) / c->request_bytes]))
			load_fail(c->site.report, "%s lacks an acknowledged write", export);
	}
}

/* Read or write the whole volume. */
static void pass(const struct load_client *c, struct load_site site, enum volume_io_kind kind,
		 const char *snapshot)
{
	/* Static, because a failed simulation keeps referring to them. */
	static struct volume_client client;
	static struct volume_io io;
	static struct op op;
	char export[64];

	if (*site.report->failed)
		return;
	client = (struct volume_client){0};
	io = (struct volume_io){.kind = kind, .bytes = IO_BYTES_MAX};
	(void)snprintf(export, sizeof(export), "%s%s%s", c->export, snapshot != NULL ? "@" : "",
		       snapshot != NULL ? snapshot : "");
	if (!attach(site, export, &client, &op))
		return;
	io.buf = buf_take(site.env->bufs, IO_BYTES_MAX);
	for (uint32_t at = 0; at < IO_BYTES_MAX; at += BLOCK_BYTES) {
		memset(io.buf->data + at, 1, BLOCK_BYTES);
		memset(io.buf->data + at, 0, sizeof(c->issued));
	}
	for (; io.off < c->volume_bytes; io.off += IO_BYTES_MAX) {
		completion_arm(&io.done, &op, 2);
		volume_submit(&client, &io);
		if (!drain(site.report, &client))
			return;
		if (io.done.rc < 0)
			load_fail(site.report, "cannot access %s: %s", export,
				  err_name(io.done.rc));
		if (kind == VOLUME_READ)
			check_read(c, &io, export, snapshot != NULL);
	}
	buf_unref(&io.buf);
	volume_detach(&client);
	world_settle(site.report->w);
}

void load_fill(const struct load_client *c, struct load_site site)
{
	pass(c, site, VOLUME_WRITE, NULL);
}

void load_check(const struct load_client *c, struct load_site site, const char *snapshot)
{
	pass(c, site, VOLUME_READ, snapshot);
}
