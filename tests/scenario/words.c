/* SPDX-License-Identifier: Apache-2.0 */
/* tests/scenario/words.c: see words.h. */
#include "tests/scenario/words.h"

#include <string.h>

#include "engine/base/err.h"

void expect(struct sim *s, uint64_t ns, bool (*pred)(struct sim *s), const char *what)
{
	if (!sim_run(s, ns, pred))
		sim_fail(s, "not within %llu ms: %s", (unsigned long long)(ns / MS_NS), what);
}

static bool moved(struct sim *s)
{
	return client_stats(s->clients[0])->acked > s->acked_before + 5;
}

void expect_acks(struct sim *s, uint64_t ns, const char *when)
{
	s->acked_before = client_stats(s->clients[0])->acked;
	if (!sim_run(s, ns, moved))
		sim_fail(s, "no write is acknowledged within %llu ms %s",
			 (unsigned long long)(ns / MS_NS), when);
}

static bool idle(struct sim *s)
{
	return client_is_idle(s->clients[0]);
}

void expect_quiet(struct sim *s)
{
	client_quiesce(s->clients[0]);
	expect(s, 20 * SEC_NS, idle, "the client is answered");
}

void cut(struct sim *s, uint32_t a, uint32_t b, bool on)
{
	world_cut(s->sites[a].node, s->sites[b].node, on);
	world_cut(s->sites[b].node, s->sites[a].node, on);
}

bool isr_is_one(struct sim *s)
{
	return __builtin_popcount(s->newest.isr) == 1;
}

bool is_open_at(struct sim *s, uint32_t site)
{
	struct group_probe p;

	memset(&p, 0, sizeof(p));
	return sim_site_serving(&s->sites[site]) &&
	       conductor_group_probe(site_conductor(s->sites[site].site), &s->group, &p) &&
	       p.is_open;
}

static bool answered(struct sim *s)
{
	int rc;

	return sim_role_answered(&s->sites[s->asked_site], &rc);
}

int ask_role(struct sim *s, uint32_t site, const struct request_kind *kind)
{
	int rc = -ERR_TIMEOUT;

	s->asked_site = site;
	sim_ask_role(&s->sites[site], kind);
	expect(s, 20 * SEC_NS, answered, "the operator is answered");
	(void)sim_role_answered(&s->sites[site], &rc);
	return rc;
}
