/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Keeping the list of sites current.
 *
 * Only the serving site can replace the list, because any other may have an outdated configuration.  But
 * the list is short, so an entry must give way when another site names a primary that is not on it.
 * Sites without a TCP address for clients are never probed.
 */
#include "tools/lib/attach/discovery.h"

#include <stdlib.h>
#include <string.h>

#define PROBE_NS (10 * SEC_NS)
#define LEADING_SITES 3U

void discovery_init(struct discovery *d, const struct env *env, struct op *owner,
		    const struct endpoint_list *known)
{
	memset(d, 0, sizeof(*d));
	if (known != NULL)
		d->sites = *known;
	line_init(&d->probe, env, owner, NULL, "");
}

void discovery_fini(struct discovery *d)
{
	op_unqueue(&d->probe.op);
	free(d->probe.stage);
}

void discovery_learn(struct discovery *d, const struct endpoint_list *listed, bool serving)
{
	endpoints_merge(&d->sites, listed, serving);
	d->due.v = clock_now(d->probe.env->clock).v + DISCOVERY_REFRESH_NS;
}

static bool evict(struct discovery *d, const struct endpoint_list *listed, uint32_t kept)
{
	for (uint32_t i = ENDPOINT_SITES_MAX; i-- > 0;) {
		struct site_endpoints *s = &d->sites.site[i];

		if (s->name[0] != '\0' && (kept >> i & 1U) == 0 &&
		    endpoints_find(listed, s->name) < 0) {
			memset(s, 0, sizeof(*s));
			return true;
		}
	}
	return false;
}

void discovery_make_room(struct discovery *d, const struct endpoint_list *listed, uint32_t pinned,
			 uint32_t busy)
{
	int lacking = 0;

	for (const struct site_endpoints *s = listed->site; s < listed->site + LEADING_SITES; s++)
		lacking += s->name[0] != '\0' && endpoints_find(&d->sites, s->name) < 0;
	for (uint32_t i = 0; i < ENDPOINT_SITES_MAX; i++)
		lacking -= d->sites.site[i].name[0] == '\0';
	while (lacking > 0 && (evict(d, listed, pinned | busy) || evict(d, listed, pinned)))
		lacking--;
}

static bool has_address(const struct endpoint_list *list)
{
	for (uint32_t i = 0; i < ENDPOINT_SITES_MAX; i++)
		if (list->site[i].nbd[0] != '\0')
			return true;
	return false;
}

void discovery_step(struct discovery *d, const struct line *serving)
{
	struct line *probe = &d->probe;
	uint64_t now = clock_now(probe->env->clock).v;

	if (d->probing && probe->state == LINE_IDLE) {
		d->probing = false;
		if (probe->talk.has_sites)
			discovery_learn(d, &probe->talk.sites, true);
	}
	if (d->probing) {
		if (serving == NULL || now - probe->began.v > PROBE_NS)
			line_end(probe, "the list of sites is no longer needed");
		return;
	}
	if (serving == NULL || !serving->talk.has_sites || now < d->due.v ||
	    !has_address(&d->sites))
		return;
	d->due.v = now + DISCOVERY_REFRESH_NS;
	d->probing = line_set_address(probe, serving->address);
	if (!d->probing)
		return;
	probe->tls = serving->tls;
	probe->purpose = TALK_FOR_SITES;
	line_open(probe, serving->talk.volume, &serving->talk.session, 0);
}
