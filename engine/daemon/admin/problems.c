/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Between the admin server and engine/shard/diagnosis.
 *
 * The server collects the facts that belong to the whole site, and copies the findings into its replies.
 */
#include "engine/daemon/admin/problems.h"

#include "engine/daemon/admin/protect.h"
#include "engine/daemon/admin/server_state.h"
#include "engine/daemon/admin/shards.h"
#include "proto/admin/codes.h"

static const char *site_name(const void *server, uint32_t id)
{
	return admin_site_name(server, id);
}

struct group_facts admin_group_facts(const struct admin_server *s, const struct group_status *g)
{
	return (struct group_facts){g,
				    authority_status(s->o.authority),
				    authority_has_quorum(s->o.authority),
				    s->o.site,
				    site_name,
				    s};
}

void problems_append(struct arena *a, const struct diagnosis *d, size_t *count,
		     Adm__Problem ***list)
{
	Adm__Problem **longer =
		d->count > 0 ? arena_take(a, (*count + d->count) * sizeof(Adm__Problem *)) : NULL;

	if (longer == NULL)
		return;
	for (size_t i = 0; i < *count; i++)
		longer[i] = (*list)[i];
	*list = longer;
	for (const struct finding *f = d->findings; f < d->findings + d->count; f++) {
		Adm__Problem *m = arena_message(a, &adm__problem__descriptor);

		if (m == NULL)
			return;
		m->cause = (char *)cause_info(f->cause)->name;
		m->severity = (Adm__Problem__Severity)f->severity;
		m->text = arena_text(a, f->text);
		m->advice = arena_text(a, f->advice);
		m->evidence = arena_text(a, f->evidence);
		m->site = arena_text(a, f->site);
		m->remedies = arena_text(a, f->remedies.words);
		m->remedy_site = arena_text(a, f->remedies.site);
		m->remedy_bytes = f->remedies.missing_bytes;
		longer[(*count)++] = m;
	}
}

bool diagnose_reported_tasks(struct arena *a, const struct admin_server *s, Adm__Group *m,
			     struct diagnosis *d)
{
	if (!protect_group_status(a, s, m))
		return false;
	if (m->n_tasks > 0)
		codes_fill_group(m);
	diagnose_tasks(m, d);
	return true;
}

bool problems_of_tasks(struct arena *a, const struct admin_server *s, Adm__Group *m)
{
	struct diagnosis d;

	diagnosis_init(&d);
	if (diagnose_reported_tasks(a, s, m, &d))
		problems_append(a, &d, &m->n_problems, &m->problems);
	return !a->failed;
}

void problems_diagnose_tasks(struct arena *a, const struct admin_server *s,
			     const struct group_status *g, struct diagnosis *d)
{
	Adm__Group m = ADM__GROUP__INIT;
	char uuid[UUID_TEXT_BYTES];

	uuid_format(&g->uuid, uuid);
	m.uuid = uuid;
	m.name = (char *)g->name;
	m.primary = (char *)admin_site_name(s, g->primary);
	(void)diagnose_reported_tasks(a, s, &m, d);
}
