/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What a primary knows about the services of a group.
 *
 * The labels say which machines may run a service and which one owns it.  In memory, the primary adds when
 * each runner last reported, on the clock of engine/shard/volume/silence.c, so a fault of the storage makes nobody
 * look dead.
 *
 * The holds fence the owner's writes, but not its addresses.  Each report of an owner that still has its
 * holds therefore renews a lease, and the runner gives its addresses a shorter lifetime.  No other machine
 * takes over before that lease ends, even if an administrator has revoked the holds.  A new primary has not
 * seen the earlier reports, and counts the lease from the moment at which it began to serve.
 *
 * An owner that reaches only the NBD port has lost its addresses, although its holds never fall silent.  It is
 * replaced a little later than a silent one, and only if another runner could report during all that time.
 */
#include "engine/shard/ops/service.h"

#include <stdio.h>
#include <stdlib.h>

#include "engine/base/err.h"
#include "engine/base/saturate.h"
#include "engine/base/seeded_bug.h"
#include "engine/shard/ops/private.h"
#include "engine/shard/volume/silence.h"
#include "engine/shard/volume/standby_lock.h"

#define LIVE_NS (4 * SEC_NS)	    /* runners report twice a second */
#define DOWN_GRACE_NS (15 * SEC_NS) /* for a start, after the time that a takeover needs */
#define UNREPORTED_GRACE_NS (15 * SEC_NS)
#define FAILURES_WARN 2U

#define PHASE(name) ADM__SERVICE_REQUEST__PHASE__##name

struct service_memory {
	char name[NAME_BYTES_MAX + 1];
	uint64_t renewed_ns; /* the lease, or else the last change of the owner */
	uint64_t running_ns; /* when the owner last said that the service runs */
	bool starting;	     /* the end of the start will be an event */
	struct heard_runner {
		struct service_runner runner;
		uint64_t heard_ns;
		uint64_t live_ns;    /* since when it has reported without a gap */
		uint64_t refused_ns; /* when a later report was refused; 0: none was */
	} runners[SERVICE_MACHINES_MAX];
};

struct group_services {
	uint32_t count;
	struct service_memory items[];
};

static const struct label_set *labels_of(const struct group *g)
{
	return replica_labels(group_replica(g));
}

static bool is_serving(const struct group *g)
{
	return silence_is_known(g) && g->io.silence.epoch == g->open_epoch;
}

/* How long ago that time was, but at most since this site began to serve. */
static uint64_t age_ns(const struct group *g, uint64_t time_ns)
{
	return sub_or_zero(silence_clock_ns(g->c), max_u64(time_ns, g->io.silence.since_ns));
}

static struct service_memory *memory_find(const struct group *g, const struct service_record *s)
{
	for (uint32_t i = 0; g->services != NULL && i < g->services->count; i++)
		if (strcmp(g->services->items[i].name, s->volumes.items[0]) == 0)
			return &g->services->items[i];
	return NULL;
}

/* The place of a deleted service is reused, so there are no more places than there were services at once. */
static struct service_memory *memory_ensure(struct group *g, const struct service_record *s)
{
	struct service_memory *m = memory_find(g, s);
	uint32_t count = g->services != NULL ? g->services->count : 0, at = 0;
	struct service_record other;

	if (m != NULL)
		return m;
	while (at < count &&
	       service_record_get(labels_of(g), &g->uuid, g->services->items[at].name, &other))
		at++;
	if (at == count) {
		struct group_services *grown =
			realloc(g->services, sizeof(*grown) + (count + 1) * sizeof(*m));

		if (grown == NULL)
			return NULL;
		grown->count = count + 1;
		g->services = grown;
	}
	m = memset(&g->services->items[at], 0, sizeof(*m));
	memcpy(m->name, s->volumes.items[0], sizeof(m->name));
	return m;
}

bool service_find_by_volume(const struct group *g, const char *volume, struct service_record *ret)
{
	for (uint32_t at = 0;
	     group_replica(g) != NULL && service_record_next(labels_of(g), &g->uuid, &at, ret);)
		if (volume == NULL || service_names_find(&ret->volumes, volume) >= 0)
			return true;
	return false;
}

/* --- volumes and holds --- */

struct volume *service_volume(const struct group *g, const struct service_record *s, uint32_t index)
{
	const char *name = s->volumes.items[index];

	return volume_named((struct group *)(uintptr_t)g, name, (uint32_t)strlen(name));
}

void service_holder(const struct service_record *s, enum service_party party, struct holder *ret)
{
	bool owns = party == SERVICE_OWNER;

	*ret = (struct holder){.mode = SERVICE_HOLDER_MODE};
	snprintf(ret->node, sizeof(ret->node), "%s+%s", owns ? s->owner : s->target,
		 owns ? s->instance : s->receiver);
}

bool service_holds(const struct group *g, const struct service_record *s, enum service_party party,
		   struct holder ret[SERVICE_VOLUMES_MAX])
{
	struct holder own;

	service_holder(s, party, &own);
	for (uint32_t i = 0; i < s->volumes.count; i++) {
		const struct volume *v = service_volume(g, s, i);

		if (v == NULL || holders_find_node(labels_of(g), &v->uuid, own.node, &ret[i]) < 0)
			return false;
	}
	return true;
}

static bool volume_obstacle(const struct volume *v, char ret[FACT_TEXT_BYTES])
{
	struct holder holder;

	for (uint32_t slot = 0; holders_next(labels_of(v->g), &v->uuid, &slot, &holder);) {
		if (strcmp(holder.mode, SERVICE_HOLDER_MODE) == 0)
			continue;
		snprintf(ret, FACT_TEXT_BYTES, "volume %s is held by %.100s", v->name, holder.node);
		return true;
	}
	LIST_FOR_EACH(link, &v->clients) {
		const struct volume_client *client = container_of(link, struct volume_client, link);

		if (client->token[0] != '\0')
			continue;
		snprintf(ret, FACT_TEXT_BYTES, "volume %s is open at %s", v->name, client->peer);
		return true;
	}
	return false;
}

bool service_obstacle(const struct group *g, const struct service_record *s,
		      char ret[FACT_TEXT_BYTES])
{
	struct standby_lock lock;

	ret[0] = '\0';
	if (standby_lock_get(g, &lock))
		return snprintf(ret, FACT_TEXT_BYTES, "the group is a standby in this cluster") > 0;
	for (uint32_t i = 0; i < s->volumes.count; i++) {
		const struct volume *v = service_volume(g, s, i);

		if (v == NULL)
			snprintf(ret, FACT_TEXT_BYTES, "volume %s does not exist",
				 s->volumes.items[i]);
		if (v == NULL || volume_obstacle(v, ret))
			return true;
	}
	return false;
}

static bool is_live(const struct group *g, const struct heard_runner *h)
{
	return h->runner.machine[0] != '\0' && silence_clock_ns(g->c) - h->heard_ns < LIVE_NS;
}

/* For how long the owner has not renewed its lease while another runner kept reporting. */
static uint64_t unreported_ns(const struct group *g, const struct service_record *s,
			      const struct service_memory *m)
{
	uint64_t longest_ns = 0;

	for (uint32_t i = 0; m != NULL && i < SERVICE_MACHINES_MAX; i++) {
		const struct heard_runner *h = &m->runners[i];

		if (is_live(g, h) && !service_is_owner(s, &h->runner))
			longest_ns =
				max_u64(longest_ns, age_ns(g, max_u64(h->live_ns, m->renewed_ns)));
	}
	return longest_ns;
}

bool service_is_vacant(const struct group *g, const struct service_record *s, uint32_t after_ms,
		       uint64_t *ret_ms)
{
	const struct service_memory *m = memory_find(g, s);
	uint64_t idle_ns = age_ns(g, m != NULL ? m->renewed_ns : 0), required_ms;
	bool claimed = s->owner[0] != '\0' && !SEEDED_BUG(g->c->o.mutant, SERVICE_MUTANT_NO_LEASE);
	struct holder holder, receiver;

	/* The target of a live move must not hide that the owner is dead. */
	service_holder(s, SERVICE_RECEIVER, &receiver);
	for (uint32_t i = 0; i < s->volumes.count; i++) {
		const struct volume *v = service_volume(g, s, i);

		for (uint32_t slot = 0;
		     v != NULL && holders_next(labels_of(g), &v->uuid, &slot, &holder);) {
			if (strcmp(holder.mode, SERVICE_HOLDER_MODE) != 0 ||
			    strcmp(holder.node, receiver.node) == 0)
				continue;
			idle_ns = min_u64(idle_ns, silence_ns(v, holder.token));
			claimed = true;
		}
	}
	idle_ns = max_u64(idle_ns, sub_or_zero(unreported_ns(g, s, m), UNREPORTED_GRACE_NS));
	required_ms = claimed ? max_u64(after_ms, s->after_ms) : 0;
	*ret_ms = sub_or_zero(idle_ns / MS_NS, required_ms);
	return is_serving(g) && idle_ns / MS_NS >= required_ms;
}

/* --- runners --- */

bool service_is_owner(const struct service_record *s, const struct service_runner *runner)
{
	return s->owner[0] != '\0' && strcmp(s->owner, runner->machine) == 0 &&
	       strcmp(s->instance, runner->instance) == 0;
}

bool service_is_receiver(const struct service_record *s, const struct service_runner *runner)
{
	return s->receiver[0] != '\0' && strcmp(s->target, runner->machine) == 0 &&
	       strcmp(s->receiver, runner->instance) == 0;
}

static bool is_running(const struct service_runner *runner)
{
	return runner->phase == PHASE(RUNNING) || runner->phase == PHASE(SENDING);
}

/*
 * A name has one place, which the owner keeps if two machines have that name.  A new one takes that of a machine
 * that was removed.
 */
static void note_runner(const struct group *g, struct service_memory *m,
			const struct service_record *s, const struct service_runner *runner)
{
	uint64_t now_ns = silence_clock_ns(g->c);
	struct heard_runner *place = NULL;

	for (struct heard_runner *h = m->runners; h < m->runners + SERVICE_MACHINES_MAX; h++) {
		if (strcmp(h->runner.machine, runner->machine) == 0) {
			place = h;
			break;
		}
		if (place == NULL && service_names_find(&s->machines, h->runner.machine) < 0)
			place = h;
	}
	assert(place != NULL);
	if (!is_live(g, place) || strcmp(place->runner.machine, runner->machine) != 0)
		place->live_ns = now_ns;
	else if (service_is_owner(s, &place->runner) && !service_is_owner(s, runner))
		return;
	place->runner = *runner;
	place->heard_ns = now_ns;
	place->refused_ns = 0;
}

void service_exclude(struct group *g, const struct service_record *s,
		     const struct service_runner *runner)
{
	struct service_memory *m = memory_find(g, s);

	for (uint32_t i = 0; m != NULL && i < SERVICE_MACHINES_MAX; i++)
		if (strcmp(m->runners[i].runner.machine, runner->machine) == 0 &&
		    strcmp(m->runners[i].runner.instance, runner->instance) == 0)
			m->runners[i].refused_ns = silence_clock_ns(g->c);
}

static bool is_excluded(const struct group *g, const struct service_record *s, const char *machine)
{
	const struct service_memory *m = is_serving(g) ? memory_find(g, s) : NULL;

	for (uint32_t i = 0; m != NULL && i < SERVICE_MACHINES_MAX; i++)
		if (strcmp(m->runners[i].runner.machine, machine) == 0)
			return m->runners[i].refused_ns != 0 &&
			       silence_clock_ns(g->c) - m->runners[i].refused_ns < LIVE_NS;
	return false;
}

int service_hear(struct group *g, const struct service_record *s,
		 const struct service_runner *runner)
{
	struct service_memory *m = memory_ensure(g, s);
	uint64_t now_ns = silence_clock_ns(g->c);
	struct holder holds[SERVICE_VOLUMES_MAX];

	if (m == NULL)
		return -ERR_NOMEM;
	if (service_names_find(&s->machines, runner->machine) >= 0)
		note_runner(g, m, s, runner);
	if (!service_is_owner(s, runner) || !service_holds(g, s, SERVICE_OWNER, holds))
		return 0;
	m->renewed_ns = now_ns;
	if (is_running(runner))
		m->running_ns = now_ns;
	if (runner->phase == PHASE(RUNNING) && m->starting)
		conductor_event(g->c, EVENT_SERVICE, g, "starting", "running", 0, 0,
				"service %s runs on %s", m->name, s->owner);
	m->starting = !is_running(runner);
	return 0;
}

int service_restart_clock(struct group *g, const struct service_record *s, bool is_new)
{
	struct service_memory *m = memory_ensure(g, s);

	if (m == NULL)
		return -ERR_NOMEM;
	m->renewed_ns = silence_clock_ns(g->c);
	if (is_new)
		m->running_ns = m->renewed_ns;
	return 0;
}

bool service_runners_are_known(const struct group *g)
{
	return is_serving(g) && age_ns(g, 0) >= LIVE_NS;
}

const struct service_runner *service_live_runner(const struct group *g,
						 const struct service_record *s,
						 const char *machine)
{
	const struct service_memory *m = is_serving(g) ? memory_find(g, s) : NULL;

	for (uint32_t i = 0; m != NULL && i < SERVICE_MACHINES_MAX; i++)
		if (strcmp(m->runners[i].runner.machine, machine) == 0 &&
		    is_live(g, &m->runners[i]))
			return &m->runners[i].runner;
	return NULL;
}

static bool is_near_primary(const struct group *g, const struct service_runner *runner)
{
	return strcmp(runner->near, conductor_site_name(g->c, g->view.primary)) == 0;
}

bool service_is_distant(const struct group *g, const struct service_runner *runner)
{
	for (uint32_t i = 0; i < g->view.site_count && !is_near_primary(g, runner); i++)
		if (strcmp(runner->near, conductor_site_name(g->c, g->view.site[i].id)) == 0)
			return g->view.site[i].mode != VG_SITE_SYNC ||
			       !vg_is_sync(&g->view, g->view.primary);
	return false;
}

bool service_yields(const struct group *g, const struct service_record *s,
		    const struct service_runner *runner)
{
	for (uint32_t i = 0; i < s->machines.count && !is_near_primary(g, runner); i++) {
		const struct service_runner *other =
			service_live_runner(g, s, s->machines.items[i]);

		if (other != NULL && other->phase == PHASE(STANDBY) && is_near_primary(g, other))
			return true;
	}
	return false;
}

/* --- reports --- */

static const char *absent_word(const struct group *g)
{
	return service_runners_are_known(g) ? "silent" : "unknown";
}

static const char *machine_word(const struct group *g, const struct service_record *s,
				const struct service_runner *runner)
{
	if (runner == NULL)
		return absent_word(g);
	if (runner->phase == PHASE(STOPPING))
		return "stopping";
	if (runner->unfit)
		return service_is_owner(s, runner) ? "failing" : "unfit";
	if (service_is_owner(s, runner) && runner->in_maintenance &&
	    runner->phase == PHASE(RUNNING))
		return "maintenance";
	if (service_is_owner(s, runner))
		return is_running(runner) ? "running" : "starting";
	if (service_is_receiver(s, runner) && runner->phase == PHASE(RECEIVING))
		return "receiving";
	if (runner->phase != PHASE(STANDBY) && runner->phase != PHASE(BACKOFF))
		return "stopping"; /* the reply tells it that it is fenced */
	if (service_is_distant(g, runner))
		return "distant";
	return runner->phase == PHASE(BACKOFF) ? "backoff" : "standby";
}

static const char *service_word(const struct group *g, const struct service_record *s)
{
	const struct service_runner *owner = service_live_runner(g, s, s->owner);

	if (s->owner[0] == '\0')
		return s->stopped ? "stopped" : is_serving(g) ? "waiting" : "unknown";
	return owner != NULL && service_is_owner(s, owner) ? machine_word(g, s, owner)
							   : absent_word(g);
}

static void describe_machine(const struct group *g, struct service_report *report, size_t index)
{
	struct service_record *s = &report->record;
	Adm__ServiceMachine *m = &report->machines[index];
	struct service_runner *copy = &report->runners[index];
	const struct service_runner *runner = service_live_runner(g, s, s->machines.items[index]);

	*copy = runner != NULL ? *runner : (struct service_runner){0};
	adm__service_machine__init(m);
	m->name = s->machines.items[index];
	m->state = (char *)(uintptr_t)machine_word(g, s, runner);
	m->reason = copy->reason;
	m->options = copy->options;
	if (!copy->off_site)
		m->site = copy->near;
	if (is_excluded(g, s, m->name)) {
		m->state = (char *)(uintptr_t) "excluded";
		copy->unfit = true;
		snprintf(copy->reason, sizeof(copy->reason), "an allow or deny list excludes it");
	}
}

void service_report_fill(const struct group *g, struct service_report *ret)
{
	struct service_record *s = &ret->record;
	Adm__Service *m = &ret->message;

	adm__service__init(m);
	service_failure_get(labels_of(g), s->volumes.items[0], &ret->failure);
	m->name = s->volumes.items[0];
	m->state = (char *)(uintptr_t)service_word(g, s);
	m->machine = s->owner;
	m->since_ns = s->since_s * SEC_NS;
	m->stopped = s->stopped;
	m->maintenance_due_ns = s->maintenance_due_s * SEC_NS;
	m->live = s->receiver[0] != '\0';
	m->timeout_s = s->timeout_s;
	if (m->live || service_live_runner(g, s, s->target) != NULL)
		m->target = s->target;
	if (is_serving(g) && service_obstacle(g, s, ret->obstacle))
		m->obstacle = ret->obstacle;
	m->failures = s->failures;
	m->failure = ret->failure.text;
	m->failure_machine = ret->failure.machine;
	m->failure_time_ns = ret->failure.time_s * SEC_NS;
	m->volumes = ret->volumes;
	for (; m->n_volumes < s->volumes.count; m->n_volumes++)
		ret->volumes[m->n_volumes] = s->volumes.items[m->n_volumes];
	m->machines = ret->pointers;
	for (; m->n_machines < s->machines.count; m->n_machines++) {
		Adm__ServiceMachine *machine = &ret->machines[m->n_machines];

		describe_machine(g, ret, m->n_machines);
		if (strcmp(machine->name, s->owner) == 0) {
			m->reason = machine->reason;
			m->sent_percent = ret->runners[m->n_machines].sent_percent;
		}
		m->standbys += strcmp(machine->state, "standby") == 0 ||
			       strcmp(machine->state, "backoff") == 0 ||
			       strcmp(machine->state, "receiving") == 0;
		ret->pointers[m->n_machines] = machine;
	}
}

bool conductor_service_next(struct conductor *c, const char *group, uint32_t *cursor,
			    struct service_report *ret)
{
	const struct group *g = conductor_group_named(c, group, (uint32_t)strlen(group));

	if (g == NULL || group_replica(g) == NULL ||
	    !service_record_next(labels_of(g), &g->uuid, cursor, &ret->record))
		return false;
	service_report_fill(g, ret);
	return true;
}

static void note_fact(struct service_fact *fact, bool applies, const char *name, const char *detail)
{
	if (!applies || fact->name[0] != '\0')
		return;
	snprintf(fact->name, sizeof(fact->name), "%s", name);
	snprintf(fact->detail, sizeof(fact->detail), "%s", detail);
}

static void explain_outage(const Adm__Service *m, char ret[FACT_TEXT_BYTES])
{
	if (m->obstacle[0] != '\0')
		snprintf(ret, FACT_TEXT_BYTES, "%s", m->obstacle);
	else if (m->machine[0] != '\0')
		snprintf(ret, FACT_TEXT_BYTES, "%s is %s%s%s", m->machine, m->state,
			 m->reason[0] != '\0' ? ": " : "", m->reason);
	else
		snprintf(ret, FACT_TEXT_BYTES, "%s",
			 m->standbys == 0 ? "no machine stands by" : "it fails on every machine");
}

static void note_faults(const struct service_report *report, struct group_outlook *o)
{
	char why[FACT_TEXT_BYTES];

	for (uint32_t i = 0; i < report->record.machines.count; i++) {
		snprintf(why, sizeof(why), "%s: %s", report->machines[i].name,
			 report->machines[i].reason);
		note_fact(&o->service_unfit, report->runners[i].unfit, report->message.name, why);
	}
}

void service_outlook(const struct group *g, struct group_outlook *o)
{
	struct service_report report;
	const struct service_record *s = &report.record;
	const Adm__Service *m = &report.message;

	for (uint32_t at = 0; is_serving(g) && group_replica(g) != NULL &&
			      service_record_next(labels_of(g), &g->uuid, &at, &report.record);) {
		const struct service_memory *memory = memory_find(g, s);
		uint64_t down_ns = age_ns(g, memory != NULL ? memory->running_ns : 0);
		char why[FACT_TEXT_BYTES];

		service_report_fill(g, &report);
		explain_outage(m, why);
		note_fact(&o->service_stopped, s->stopped, m->name, "");
		note_fact(clock_wall(g->c->env->clock).v < m->maintenance_due_ns
				  ? &o->service_maintenance
				  : &o->service_overdue,
			  m->maintenance_due_ns != 0, m->name, "");
		if (s->stopped)
			continue;
		note_faults(&report, o);
		note_fact(&o->service_down, down_ns >= s->after_ms * MS_NS + DOWN_GRACE_NS, m->name,
			  why);
		note_fact(&o->service_failing, s->failures >= FAILURES_WARN, m->name, m->failure);
		note_fact(&o->service_alone,
			  m->standbys == 0 && down_ns < LIVE_NS && service_runners_are_known(g),
			  m->name, "");
	}
}
