/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Listing clients and the I/O of volumes.
 *
 * The reply has totals, not rates, so the daemon keeps no history and takes no samples.  Volumes and
 * clients form one sequence of rows over all shards, and a page is a range of it.
 */
#include "engine/daemon/admin/clients.h"

#include "engine/daemon/admin/session.h"
#include "engine/daemon/admin/shards.h"
#include "engine/shard/ops/clients.h"
#include "proto/admin/frame.h"

#define PAGE_ROWS 2000u /* of the longest kind, they fit a frame */

struct page {
	struct arena *arena;
	const char *group;
	uint32_t skip, row;
	Adm__ClientsReply *reply;
};

static void add_row(void *arg, const struct volume_activity *v, const struct client_activity *c)
{
	const struct io_totals *totals = c != NULL ? &c->totals : &v->totals;
	struct page *p = arg;
	Adm__Activity *m;

	if (p->row++ < p->skip || p->row - p->skip > PAGE_ROWS)
		return;
	m = arena_message(p->arena, &adm__activity__descriptor);
	if (m == NULL)
		return;
	m->group = arena_text(p->arena, v->group);
	m->volume = arena_text(p->arena, v->volume);
	m->snapshot = arena_text(p->arena, v->snapshot);
	m->reads = totals->reads;
	m->writes = totals->writes;
	m->read_bytes = totals->read_bytes;
	m->written_bytes = totals->written_bytes;
	if (c == NULL) {
		m->read_ns = v->read_ns;
		m->write_ns = v->write_ns;
		m->clients = v->clients;
		m->limited_by = arena_text(p->arena, group_limit_word(v->limited_by));
		p->reply->volumes[p->reply->n_volumes++] = m;
		return;
	}
	m->id = c->id;
	m->address = arena_text(p->arena, c->address);
	m->certificate = arena_text(p->arena, c->certificate);
	m->since_ns = c->since.v;
	m->read_only = c->read_only;
	m->excluded = c->excluded;
	m->path = arena_text(p->arena, c->path != NULL ? c->path : "");
	p->reply->clients[p->reply->n_clients++] = m;
}

static void add_shard(const struct admin_server *shard, void *arg)
{
	struct page *p = arg;

	conductor_activity(shard->o.conductor, p->group, add_row, p);
}

Adm__ClientsReply *clients_page(struct arena *a, const struct admin_server *s, const char *group,
				uint32_t skip)
{
	Adm__ClientsReply *m = arena_message(a, &adm__clients_reply__descriptor);
	struct page p = {a, group, skip, .reply = m};

	if (m == NULL)
		return NULL;
	m->volumes = arena_take(a, PAGE_ROWS * sizeof(Adm__Activity *));
	m->clients = arena_take(a, PAGE_ROWS * sizeof(Adm__Activity *));
	if (m->volumes == NULL || m->clients == NULL)
		return NULL;
	admin_visit_all(s, add_shard, &p);
	m->monotonic_ns = clock_now(s->env->clock).v;
	m->next = p.row > skip && p.row - skip > PAGE_ROWS ? skip + PAGE_ROWS : 0;
	return a->failed ? NULL : m;
}

void serve_client_list(struct session *s, const Adm__ClientList *m, uint32_t timeout_ms)
{
	struct group_status g;
	struct arena arena;

	if (m->group[0] != '\0' && !command_find_group(s, m->group, &g))
		return;
	arena_init(&arena, FRAME_ARENA_BYTES);
	answer_body(s, ADM__RESPONSE__BODY_CLIENTS,
		    clients_page(&arena, s->server, m->group, m->skip), false);
	arena_fini(&arena);
}
