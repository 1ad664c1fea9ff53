/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Listing the data that would be lost with a site.
 *
 * Branches, kept replicas and unregistered copies are in no view, so a drain or a removal has to ask
 * the site's stores for them.  Each store answers with one message per group, for its first few such
 * groups, or with one empty message.  The stores of a site have no links to each other, so a
 * question about this site travels through another one.
 */
#include "engine/shard/ops/unique_data.h"

#include <stdio.h>
#include <stdlib.h>

#include "engine/base/err.h"
#include "engine/shard/ops/former_copy.h"
#include "engine/shard/ops/request.h"

#define ASK_NS (300 * MS_NS)
#define RELAY_NS (2 * SEC_NS) /* a store of this site that stays silent for so long is not open */
#define KEEP_NS (60 * SEC_NS)

/* Both messages start with this. */
struct header {
	uint32_t site, asker;
	uint8_t asker_shard;
	uint64_t asked_ns;
};

struct unique_list {
	struct unique_list *next;
	uint32_t site;
	struct mono_ns asked;
	struct store_list {
		uint64_t asked_ns;
		uint32_t count, total;
		struct unique_item items[UNIQUE_STORE_ITEMS_MAX];
	} stores[SHARDS_MAX];
};

static struct unique_list *find(const struct conductor *c, uint32_t site)
{
	struct unique_list *l = c->cluster->unique;

	while (l != NULL && l->site != site)
		l = l->next;
	return l;
}

static struct unique_list *find_or_add(struct conductor *c, uint32_t site)
{
	struct unique_list *l = find(c, site);

	for (struct unique_list *old = c->cluster->unique; l == NULL && old != NULL;
	     old = old->next)
		if (clock_now(c->env->clock).v > old->asked.v + KEEP_NS) {
			l = old;
			memset(l->stores, 0, sizeof(l->stores));
		}
	if (l == NULL) {
		l = calloc(1, sizeof(*l));
		if (l == NULL)
			return NULL;
		l->next = c->cluster->unique;
		c->cluster->unique = l;
	}
	l->site = site;
	return l;
}

void unique_data_free(struct conductor *c)
{
	while (c->cluster != NULL && c->cluster->unique != NULL) {
		struct unique_list *l = c->cluster->unique;

		c->cluster->unique = l->next;
		free(l);
	}
}

static void list_this_store(struct conductor *c, uint64_t asked_ns, struct store_list *ret)
{
	*ret = (struct store_list){.asked_ns = asked_ns};
	LIST_FOR_EACH(n, &c->groups) {
		const struct group *g = container_of(n, struct group, link);
		struct unique_item *item = &ret->items[ret->count];
		char unique[FORMER_COPY_TEXT_BYTES];

		if (!former_copy_describe_unique(g, unique))
			continue;
		memcpy(item->group, g->name, sizeof(item->group));
		snprintf(item->text, sizeof(item->text),
			 "its copy at %s is still needed: %s; save or delete that data there",
			 conductor_site_name(c, c->o.site), unique);
		ret->total = ++ret->count;
		if (ret->count == UNIQUE_STORE_ITEMS_MAX)
			break;
	}
}

static void message_begin(struct conductor *c, enum cluster_message type, const struct header *h,
			  struct cursor *ret)
{
	cluster_message_begin(c, type, ret);
	put_u32(ret, h->site);
	put_u32(ret, h->asker);
	put_u8(ret, h->asker_shard);
	put_u64(ret, h->asked_ns);
}

/* --- the site that asks --- */

static bool can_answer(const struct conductor_peer *p)
{
	return p->up && !p->gone;
}

static void ask(struct conductor *c, const struct header *h)
{
	bool relayed = h->site == c->o.site;
	uint32_t relays = 0;
	struct cursor out;

	message_begin(c, CLUSTER_UNIQUE_ASK, h, &out);
	FOR_EACH_LINK(p, c)
		if (can_answer(p) && (relayed ? relays++ < SITES_MAX : p->site == h->site))
			cluster_message_send(c, &out, p->link);
}

static bool is_expected(struct conductor *c, uint32_t site, uint32_t shard, struct mono_ns since)
{
	if (site != c->o.site)
		return conductor_peer(c, site) != NULL && can_answer(link_of(c, site, shard));
	return shard == c->o.shard || (c->o.map != NULL && !uuid_is_nil(&c->o.map->stores[shard]) &&
				       clock_now(c->env->clock).v < since.v + RELAY_NS);
}

int unique_data_await(struct conductor_request *r, uint32_t site, struct mono_ns since)
{
	struct conductor *c = r->c;
	struct unique_list *l = find_or_add(c, site);
	struct mono_ns now = clock_now(c->env->clock);
	int rc = 0;

	if (l == NULL)
		return -ERR_AGAIN;
	if (site == c->o.site && l->stores[c->o.shard].asked_ns < since.v)
		list_this_store(c, now.v, &l->stores[c->o.shard]);
	for (uint32_t shard = 0; shard < SHARDS_MAX; shard++) {
		struct store_list *s = &l->stores[shard];

		if (s->asked_ns >= since.v && s->count == s->total)
			continue;
		if (is_expected(c, site, shard, since))
			rc = -ERR_AGAIN;
		else
			s->count = s->total = 0;
	}
	if (rc < 0 && (l->asked.v < since.v || now.v >= l->asked.v + ASK_NS)) {
		l->asked = now;
		ask(c, &(struct header){site, c->o.site, (uint8_t)c->o.shard, since.v});
	}
	return rc;
}

const struct unique_item *unique_data_at(const struct conductor *c, uint32_t site, uint32_t index)
{
	const struct unique_list *l = find(c, site);

	for (uint32_t shard = 0; l != NULL && shard < SHARDS_MAX; shard++) {
		if (index < l->stores[shard].count)
			return &l->stores[shard].items[index];
		index -= l->stores[shard].count;
	}
	return NULL;
}

static void get_text(struct cursor *in, char *text, size_t bytes)
{
	size_t length = 0;

	for (uint8_t byte; cursor_left(in) != 0 && (byte = get_u8(in)) != 0;)
		if (length + 1 < bytes)
			text[length++] = (char)(byte >= ' ' && byte <= '~' ? byte : '?');
	text[length] = '\0';
}

static void take_answer(struct conductor *c, const struct header *h, struct cursor *in)
{
	struct unique_list *l = find(c, h->site);
	uint8_t shard = get_u8(in), index = get_u8(in), total = get_u8(in);
	struct store_list *s;

	if (l == NULL || !cursor_ok(in) || shard >= SHARDS_MAX || total > UNIQUE_STORE_ITEMS_MAX ||
	    h->asked_ns > l->asked.v)
		return;
	s = &l->stores[shard];
	if (h->asked_ns > s->asked_ns || (h->asked_ns == s->asked_ns && total != s->total))
		*s = (struct store_list){.asked_ns = h->asked_ns, .total = total};
	if (h->asked_ns != s->asked_ns || index != s->count || index >= total)
		return;
	get_text(in, s->items[index].group, sizeof(s->items[index].group));
	get_text(in, s->items[index].text, sizeof(s->items[index].text));
	s->count++;
}

/* --- the other sites --- */

static void answer(struct conductor *c, const struct header *h, uint32_t link)
{
	struct store_list own;
	struct cursor out;

	list_this_store(c, h->asked_ns, &own);
	for (uint32_t i = 0; i == 0 || i < own.count; i++) {
		message_begin(c, CLUSTER_UNIQUE_ANSWER, h, &out);
		put_u8(&out, (uint8_t)c->o.shard);
		put_u8(&out, (uint8_t)i);
		put_u8(&out, (uint8_t)own.count);
		put_bytes(&out, own.items[i].group, strlen(own.items[i].group) + 1);
		put_bytes(&out, own.items[i].text, strlen(own.items[i].text) + 1);
		cluster_message_send(c, &out, link);
	}
}

void unique_data_receive(struct conductor *c, const struct link_msg *m, enum cluster_message type,
			 struct cursor *in)
{
	struct header h;

	h.site = get_u32(in);
	h.asker = get_u32(in);
	h.asker_shard = get_u8(in);
	h.asked_ns = get_u64(in);
	if (!cursor_ok(in) || h.asker_shard >= SHARDS_MAX)
		return;
	if (type == CLUSTER_UNIQUE_ASK && h.site == c->o.site)
		answer(c, &h, repl_link(m->site, m->shard));
	else if (type == CLUSTER_UNIQUE_ASK && h.site == m->site)
		ask(c, &h);
	else if (type == CLUSTER_UNIQUE_ANSWER && h.asker == c->o.site)
		take_answer(c, &h, in);
	else if (type == CLUSTER_UNIQUE_ANSWER && h.asker == m->site)
		(void)!repl_link_send(c->repl, repl_link(h.asker, h.asker_shard), m);
}
