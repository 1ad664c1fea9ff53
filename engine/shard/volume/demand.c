/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A volume's requests as the scheduler sees them.
 *
 * A request counts towards its volume's demand from when the gate and the volume's limits let it pass
 * until it ends.  That decides whether it is sparse.  Reads then take their turns at the store here: the
 * oldest waiting read of a volume holds the volume's place in the queue.  Writes do so as records, in
 * write_turn.c.
 */
#include "engine/sched/admission.h"
#include "engine/shard/volume/io.h"

static uint32_t payload_bytes(struct volume_io *io)
{
	return io->buf != NULL ? (uint32_t)(io_state(io)->end - io_state(io)->begin) * BLOCK_BYTES
			       : BLOCK_BYTES;
}

static struct sched_demand *demand_of(struct volume_io *io)
{
	struct volume_demand *d = &io_state(io)->v->demand;

	return io->kind == VOLUME_READ ? &d->reads : &d->writes;
}

static void resume_reads(struct op *op)
{
	struct volume_demand *d = container_of(op, struct volume_demand, resume);

	if (!list_empty(&d->waiting_reads))
		op_wake(d->read_flow.op);
}

void demand_fini(struct volume *v)
{
	if (timer_armed(&v->demand.timer))
		clock_timer_disarm(v->g->c->env->clock, &v->demand.timer);
	op_unqueue(&v->demand.resume);
}

void demand_init(struct volume *v)
{
	op_init(&v->demand.resume, v->g->c->env->ready, resume_reads);
	list_init(&v->demand.waiting_reads);
	sched_flow_init(&v->demand.read_flow, &v->g->c->sched.reads, SCHED_CLIENT, NULL);
}

void demand_enter(struct volume_io *io)
{
	struct io_state *s = io_state(io);
	struct group *g = s->v->g;
	struct mono_ns now = clock_now(g->c->env->clock);
	enum sched_depth depth;

	if (s->counted)
		return;
	depth = sched_demand_add(demand_of(io), payload_bytes(io), s->v, &g->c->sched.contention,
				 now);
	s->counted = true;
	s->sparse = depth == SCHED_DEPTH_SPARSE;
	if (s->sparse)
		return;
	s->v->demand.deep_at = now;
	if (io->kind != VOLUME_READ && s->v->demand.deep_writes++ == 0)
		g->io.schedule.writers++;
	/* The burst that a volume's limit allows is no sign of another bottleneck. */
	if (now.v >= s->v->demand.limited_at.v + SEC_NS && demand_of(io)->bytes > payload_bytes(io))
		*(io->kind == VOLUME_READ ? &g->io.schedule.reads_busy_at
					  : &g->io.schedule.busy_at) = now;
}

static void stop_waiting(struct volume_io *io)
{
	struct volume_demand *d = &io_state(io)->v->demand;
	struct list_link *next;

	if (!list_linked(&io->turn_link))
		return;
	list_remove(&io->turn_link);
	next = list_first(&d->waiting_reads);
	if (next == NULL) {
		sched_flow_leave(&d->read_flow);
		return;
	}
	d->read_flow.op = &container_of(next, struct volume_io, turn_link)->op;
	op_wake(d->read_flow.op);
}

/* The class in which a read may start now, or SCHED_CLASSES. */
static enum sched_class read_turn(struct volume_io *io, struct mono_ns now)
{
	struct volume_demand *d = &io_state(io)->v->demand;
	struct sched_request r = {
		.needs = {{&d->read_flow}}, .count = 1, .only = d->running_reads == 0};

	if (io_state(io)->sparse && sched_admits_sparse(d->read_flow.budget, now))
		return SCHED_SPARSE;
	if (!list_linked(&io->turn_link))
		list_push_back(&d->waiting_reads, &io->turn_link);
	if (list_first(&d->waiting_reads) != &io->turn_link)
		return SCHED_CLASSES;
	d->read_flow.op = &io->op;
	if (sched_admit(&r, now)) {
		sched_started(&r, payload_bytes(io) + BLOCK_BYTES, 1, now);
		return r.probes ? SCHED_SPARSE : SCHED_CLIENT;
	}
	if (now.v < d->read_flow.budget->resume_at.v && d->resume.waits == 0) {
		d->timer.deadline = d->read_flow.budget->resume_at;
		completion_arm(&d->timer.done, &d->resume, 1);
		clock_timer_arm(io_state(io)->v->g->c->env->clock, &d->timer);
	}
	io_state(io)->v->g->io.schedule.reads_busy_at = now;
	return SCHED_CLASSES;
}

bool demand_read_begin(struct volume_io *io)
{
	struct io_state *s = io_state(io);
	struct mono_ns now = clock_now(s->v->g->c->env->clock);
	enum sched_class class;

	demand_enter(io);
	class = read_turn(io, now);
	if (class == SCHED_CLASSES)
		return false;
	stop_waiting(io);
	s->charge = sched_charge(&s->v->g->c->sched.reads, class, payload_bytes(io), now);
	s->v->demand.running_reads++;
	return true;
}

void demand_read_end(struct volume_io *io, bool from_disk)
{
	struct io_state *s = io_state(io);
	struct conductor *c = s->v->g->c;
	struct list_link *next = list_first(&s->v->demand.waiting_reads);

	if (s->charge.bytes == 0)
		return;
	if (from_disk)
		sched_complete(&c->sched.reads, &s->charge, clock_now(c->env->clock));
	else
		sched_cancel(&c->sched.reads, &s->charge);
	s->charge.bytes = 0;
	if (--s->v->demand.running_reads == 0 && next != NULL)
		op_wake(&container_of(next, struct volume_io, turn_link)->op);
}

void demand_leave(struct volume_io *io)
{
	struct io_state *s = io_state(io);

	if (!s->counted)
		return;
	sched_demand_remove(demand_of(io), payload_bytes(io), &s->v->g->c->sched.contention,
			    clock_now(s->v->g->c->env->clock));
	if (io->kind == VOLUME_READ) {
		stop_waiting(io);
		demand_read_end(io, false);
	} else if (!s->sparse && --s->v->demand.deep_writes == 0) {
		s->v->g->io.schedule.writers--;
	}
	s->counted = false;
}

void demand_poll(struct conductor *c)
{
	store_set_contended(c->store,
			    sched_destage_must_yield(&c->sched, clock_now(c->env->clock)));
	if (sched_is_stalled(&c->sched.reads, clock_now(c->env->clock)))
		sched_wake_clients(&c->sched.reads);
}
