/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Sequential load on a volume of a simulated site.
 *
 * The client calls the volume interface directly, which costs far less than NBD and lets a simulation
 * keep a fast link saturated.  Each block of a write begins with the number of that write.
 */
#include "tests/sim/load_client.h"

#include <stdio.h>
#include <string.h>

#include "engine/base/err.h"
#include "engine/volume/volume.h"

#define PATIENCE_MS 60000u

static void ignore(struct op *op)
{
}

static bool attach(struct sim_site *site, const char *export, struct volume_client *client,
		   struct op *op)
{
	char message[256];
	struct volume *v;
	int rc = volume_find(site_conductor(site->site), export, (uint32_t)strlen(export), &v,
			     message, sizeof(message));

	client->follows = true; /* so that it prevents no automatic switchover */
	op_init(op, site->engine->env.ready, ignore);
	completion_arm(&client->revoked, op, 1);
	if (rc == 0)
		rc = volume_attach(v, client);
	if (rc < 0)
		sim_fail(site->sim, "cannot open %s: %s: %s", export, err_name(rc), message);
	return rc == 0;
}

static bool drain(struct sim *sim, const struct volume_client *client)
{
	uint64_t deadline = sim->w->now + PATIENCE_MS * MS_NS;

	world_settle(sim->w);
	while (client->in_flight > 0 && sim->w->now < deadline)
		(void)world_step(sim->w);
	if (client->in_flight > 0)
		sim_fail(sim, "a request gets no answer");
	return client->in_flight == 0;
}

static void issue(struct load_request *r)
{
	struct load_client *c = r->owner;

	r->io.off = c->issued * (c->gap + 1) * c->request_bytes % LOAD_VOLUME_BYTES;
	r->number = ++c->issued;
	r->began = c->site->sim->w->now;
	r->io.buf = buf_take(c->site->engine->env.bufs, c->request_bytes);
	if (r->io.buf == NULL) { /* records that were answered hold them all */
		sim_fail(c->site->sim, "no buffer is left for %s", c->export);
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
		sim_fail(c->site->sim, "I/O on %s failed: %s", c->export, err_name(r->io.done.rc));
		return;
	}
	if (c->kind == VOLUME_WRITE)
		c->acknowledged[r->io.off / c->request_bytes] = r->number;
	c->done_bytes += c->request_bytes;
	hist_record(&c->latency, c->site->sim->w->now - r->began);
	issue(r);
}

void load_start(struct load_client *c, struct sim_site *site)
{
	c->site = site;
	if (site->sim->failed || !attach(site, c->export, &c->client, &c->op))
		return;
	for (uint32_t i = 0; i < c->depth; i++) {
		struct load_request *r = &c->requests[i];

		*r = (struct load_request){.owner = c,
					   .io = {.kind = c->kind, .bytes = c->request_bytes}};
		op_init(&r->op, site->engine->env.ready, request_step);
		issue(r);
	}
}

static void check_read(const struct load_client *c, const struct volume_io *io, const char *export,
		       bool is_snapshot)
{
	for (uint32_t at = 0; at < io->bytes; at += BLOCK_BYTES) {
		uint64_t number, first;

		memcpy(&number, io->buf->data + at, sizeof(number));
		memcpy(&first, io->buf->data + at - at % c->request_bytes, sizeof(first));
		if (is_snapshot && number != first)
			sim_fail(c->site->sim, "%s has a part of a write", export);
		if (!is_snapshot && (number > c->issued ||
				     number < c->acknowledged[(io->off + at) / c->request_bytes]))
			sim_fail(c->site->sim, "%s lacks an acknowledged write", export);
	}
}

void load_check(const struct load_client *c, struct sim_site *site, const char *snapshot)
{
	/* Static, because a failed simulation keeps referring to them. */
	static struct volume_client client;
	static struct volume_io io;
	static struct op op;
	char export[64];

	if (site->sim->failed)
		return;
	client = (struct volume_client){0};
	io = (struct volume_io){.kind = VOLUME_READ, .bytes = IO_BYTES_MAX};
	(void)snprintf(export, sizeof(export), "%s%s%s", c->export, snapshot != NULL ? "@" : "",
		       snapshot != NULL ? snapshot : "");
	if (!attach(site, export, &client, &op))
		return;
	io.buf = buf_take(site->engine->env.bufs, IO_BYTES_MAX);
	for (; io.off < LOAD_VOLUME_BYTES; io.off += IO_BYTES_MAX) {
		completion_arm(&io.done, &op, 2);
		volume_submit(&client, &io);
		if (!drain(site->sim, &client))
			return;
		if (io.done.rc < 0)
			sim_fail(site->sim, "cannot read %s: %s", export, err_name(io.done.rc));
		check_read(c, &io, export, snapshot != NULL);
	}
	buf_unref(&io.buf);
	volume_detach(&client);
	world_settle(site->sim->w);
}
