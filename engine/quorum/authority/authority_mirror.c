/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A copy of the site's authority for a shard.
 *
 * The shard reads its copy like any authority.  Its changes are queued at the point where the original
 * would hand them to the quorum or to the disk, with their compare-and-set tokens already chosen.  An
 * exchange takes the queue and overwrites the copy.  To the rules this is only more delay: a view may be
 * old but is never wrong, and the outcome of a proposal is known only when the view changes (R8).
 */
#include "engine/quorum/authority/authority_mirror.h"

#include <stdlib.h>
#include <string.h>

#include "engine/base/err.h"
#include "engine/port/clock.h"
#include "engine/port/env.h"
#include "engine/quorum/authority/authority_mail.h"
#include "engine/quorum/authority/authority_state.h"

#define BACKLOG_MAX 128u
#define TOLD_BACKLOG_MAX \
	(SITES_MAX * VG_COUNT_MAX) /* a peer sends all its views at once, and only once */
#define RENEW_PATIENCE_NS (VG_SESSION_MS * MS_NS / 3)

struct change {
	struct list_link link;
	enum mirror_change kind;
	bool own;
	uint32_t bytes;
	uint64_t data[];
};

void authority_mirror_init(struct authority_mirror *m, struct op *wake)
{
	*m = (struct authority_mirror){.wake = wake};
	list_init(&m->queued);
	list_init(&m->taken);
}

static void take_queue(struct authority_mirror *m)
{
	while (!list_empty(&m->queued))
		list_push_back(&m->taken, list_pop_front(&m->queued));
	m->taken_mark = m->queued_mark;
}

void authority_mirror_fini(struct authority_mirror *m)
{
	take_queue(m);
	LIST_FOR_EACH_SAFE(n, &m->taken)
		free(container_of(n, struct change, link));
	list_init(&m->taken);
}

int mirror_queue(struct authority *a, enum mirror_change kind, const void *data, size_t bytes)
{
	struct authority_mirror *m = a->mirror;
	bool own = a->parent != NULL;
	struct change *c;

	if (m->backlog[own] >= (kind == MIRROR_TELL ? TOLD_BACKLOG_MAX : BACKLOG_MAX))
		return -ERR_BUSY;
	c = calloc(1, sizeof(*c) + bytes);
	if (c == NULL)
		return -ERR_NOMEM;
	c->kind = kind;
	c->own = own;
	c->bytes = (uint32_t)bytes;
	memcpy(c->data, data, bytes);
	list_link_init(&c->link);
	list_push_back(&m->queued, &c->link);
	m->backlog[own]++;
	op_wake(m->wake);
	return 0;
}

void mirror_renew(struct authority *a, uint64_t mark)
{
	a->mirror->queued_mark = mark;
	op_wake(a->mirror->wake);
}

static void copy_state(struct authority *a, const struct authority *from, bool views)
{
	a->status = from->status;
	a->standalone = from->standalone;
	if (heads_version(a->heads) != heads_version(from->heads))
		heads_copy(a->heads, from->heads);
	if (views) {
		a->version = from->version;
		fsm_copy(a->fsm, from->fsm);
		memcpy(a->ended, from->ended, sizeof(a->ended));
		a->ended_next = from->ended_next;
	}
	if (a->own != NULL && from->own != NULL)
		copy_state(a->own, from->own, views);
}

int authority_mirror_open(struct authority_mirror *m, struct env *env,
			  const struct authority *original, struct authority **ret_copy)
{
	struct authority *a = authority_new(env, NULL);

	if (a == NULL)
		return -ERR_NOMEM;
	a->mirror = m;
	if (original->own != NULL) {
		if (authority_mirror_open(m, env, original->own, &a->own) < 0) {
			authority_discard(&a);
			return -ERR_NOMEM;
		}
		a->own->parent = a;
	}
	copy_state(a, original, true);
	*ret_copy = a;
	return 0;
}

void authority_mirror_exchange(struct authority *copy, const struct authority *original)
{
	struct authority_mirror *m = copy->mirror;
	bool changed = copy->version != original->version ||
		       authority_status_differs(&copy->status, &original->status);

	memset(m->backlog, 0, sizeof(m->backlog));
	LIST_FOR_EACH(n, &m->taken)
		m->backlog[container_of(n, struct change, link)->own]++;
	take_queue(m);
	copy_state(copy, original,
		   copy->version != original->version ||
			   copy->status.ready != original->status.ready);
	if (changed)
		authority_changed(copy);
}

static int apply(struct authority *a, const struct change *c)
{
	const void *data = c->data;

	switch (c->kind) {
	case MIRROR_PROPOSE:
		return base_propose(a, data, c->bytes / (uint32_t)sizeof(struct vg_cmd));
	case MIRROR_PUT:
		return alone_put(a, data);
	case MIRROR_TELL:
		return authority_tell_roster(a, data, c->bytes) ? 0
								: authority_tell(a, data, c->bytes);
	case MIRROR_HEARD:
		authority_heard(a, data, c->bytes / (uint32_t)sizeof(struct head));
		break;
	case MIRROR_YIELD:
		authority_yield_vote(a);
		break;
	case MIRROR_DELETED:
		authority_note_deleted(a, data);
		break;
	}
	return 0;
}

/*
 * A mark is the time at which a shard asked, so a later mark of another shard confirms it too.  Only one is
 * outstanding, or many shards would keep replacing the mark that the quorum is about to confirm.
 */
static void renew(struct authority *a, uint64_t mark)
{
	if (mark <= a->renew_mark ||
	    (a->status.session < a->renew_mark &&
	     clock_now(a->env->clock).v < a->renew_mark + RENEW_PATIENCE_NS))
		return;
	a->renew_mark = mark;
	authority_renew(a, mark);
}

void authority_mirror_apply(struct authority_mirror *m, struct authority *original)
{
	bool own_is_busy =
		false; /* proposals to the quorum are repeated, but changes of the file must wait */

	LIST_FOR_EACH_SAFE(n, &m->taken) {
		struct change *c = container_of(n, struct change, link);

		if (!c->own)
			(void)apply(original, c);
		else if (!own_is_busy)
			own_is_busy = apply(original->own, c) == -ERR_BUSY;
		if (c->own && own_is_busy)
			continue;
		list_remove(n);
		free(c);
	}
	renew(original, m->taken_mark);
}
