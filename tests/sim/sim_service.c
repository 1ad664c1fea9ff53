/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The runners of a service through crashes, cut links, revoked holds and commands.
 *
 * Three machines follow the real decisions of tools/lib/service against real sites.  Their addresses are only times: until
 * when the kernel would keep them.  No two of those may overlap, also if a release arrives late.  A machine may lose the
 * service only after a command, or after the primary has not heard it for the whole lease, or when its own link
 * to the clients stays down while that of another machine is up.  The application fails its check during its recovery
 * and while it waits for the storage, but may be stopped for that only if it hangs.
 *
 * Then the application is a guest that moves live, with a model of libvirt and of the unit.  Each copy of the guest
 * remembers the disk's version.  No copy may write to a disk that another has changed since, and the guest may boot again
 * only after a machine, its link or its holds have failed.
 */
#include <stdio.h>

#include "engine/base/err.h"
#include "engine/base/saturate.h"
#include "engine/shard/ops/handler.h"
#include "engine/shard/ops/private.h"
#include "engine/shard/ops/service.h"
#include "tests/sim/cluster_run.h"
#include "tests/sim/runner.h"
#include "tools/lib/service/decide.h"

#define STEPS 600U
#define MACHINES 3U
#define AFTER_MS 5000U
#define HANGS UINT64_MAX
#define KERNEL_LATE_NS SEC_NS

#define ACTION(name) ADM__SERVICE_REQUEST__ACTION__##name
#define PHASE(name) ADM__SERVICE_REQUEST__PHASE__##name

enum { TAKEOVERS, RELEASES, REVOCATIONS, LATE_RELEASES, COMMITS, CANCELS, LOST_REPLIES, KINDS };
static struct runner_kind kinds[KINDS] = {{"takeovers", 0, true},   {"releases", 0, true},
					  {"revocations", 0, true}, {"late releases", 0, true},
					  {"commits", 0, true},	    {"cancellations", 0, true},
					  {"lost replies", 0, true}};

enum { NO_LEASE = VERDICT_MUTANT_CHECK_EARLY + 1 };
static const char *const mutants[] = {"none",	   "blame-pause",  "check-early",  "no-lease",
				      "no-marker", "resume-early", "commit-stale", NULL};

struct machine {
	struct reply reply;
	struct service_runner runner;
	struct service_facts facts;
	struct service_history history;
	uint64_t unplugged_until_ns;
	uint64_t works_ns; /* from when its application passes the check, or HANGS */
	uint64_t asked_ns, cut_until_ns, address_until_ns;
	enum { NO_COPY, ARRIVING, PAUSED, RUNS, MIGRATED } copy;
	uint64_t memory; /* the version of the disk that its copy knows */
	struct machine *sends_to;
	bool has_marker;
	Adm__ServiceRequest__Action
		settled; /* its last commit or cancellation, which the network may repeat */
	uint64_t settled_generation;
	uint64_t released; /* the generation of its last release, which the network may repeat */
};

struct service_run {
	struct cluster_run *r;
	struct run_group *g;
	struct machine machines[MACHINES];
	bool is_guest;
	uint64_t disk, boots;
};

static void take_reply(struct reply *reply, Adm__Response__BodyCase which, ProtobufCMessage *body)
{
	struct machine *m = container_of(reply, struct machine, reply);

	service_view_from_reply((const Adm__ServiceReply *)(void *)body, m->runner.machine,
				m->asked_ns, &m->facts.view);
}

static int submit(struct service_run *w, const struct machine *m,
		  Adm__ServiceRequest__Action action, uint64_t generation)
{
	struct conductor_request *q = pool_request(&w->r->pool, REQUEST_SERVICE, w->g->name);

	q->name[0] = 'v';
	q->deadline_ms = 300;
	*service_args(q) = (struct service_args){.action = action,
						 .runner = m->runner,
						 .volumes = {1, {"v"}},
						 .generation = generation,
						 .after_ms = AFTER_MS,
						 .timeout_s = 4 + (uint32_t)(generation % 20)};
	return run_is_served(w->r, w->g) ? pool_submit(run_primary(w->r, w->g)) : -ERR_SUSPENDED;
}

static void report(struct service_run *w, struct machine *m)
{
	m->asked_ns = w->r->pool.w->now;
	if (submit(w, m, ACTION(REPORT), 0) == 0)
		REQUEST_SERVICE->reply(&w->r->pool.request, &m->reply);
}

/* --- guests --- */

static bool may_write(struct service_run *w, const struct machine *m)
{
	const struct group *g =
		run_is_served(w->r, w->g)
			? conductor_group_named(pool_conductor(run_primary(w->r, w->g)), w->g->name,
						(uint32_t)strlen(w->g->name))
			: NULL;
	struct service_record s;
	struct holder holder;

	return g != NULL && m->facts.tokens.count != 0 && service_find_by_volume(g, "v", &s) &&
	       holders_find_token(replica_labels(group_replica(g)), &service_volume(g, &s, 0)->uuid,
				  m->facts.tokens.items[0], &holder);
}

/* The unit starts again whenever QEMU has ended, and a guest's first access to the disk completes its boot. */
static void run_guest(struct service_run *w, struct machine *m)
{
	bool has_unit = m->facts.phase == SERVICE_RUNNING || m->facts.phase == SERVICE_SENDING;

	if (!may_write(w, m))
		return;
	if (has_unit && !m->has_marker && (m->copy == NO_COPY || m->copy == MIGRATED)) {
		m->copy = RUNS;
		m->memory = w->disk;
		w->boots++;
	}
	if (m->copy != RUNS)
		return;
	if (m->memory != w->disk)
		pool_fail(&w->r->pool,
			  "the guest on %s writes to a disk that another copy has changed",
			  m->runner.machine);
	m->memory = ++w->disk;
}

static void end_sending(struct machine *m)
{
	if (m->sends_to != NULL && m->sends_to->copy == ARRIVING)
		m->sends_to->copy = NO_COPY;
	m->sends_to = NULL;
	m->facts.guest = m->copy == MIGRATED ? GUEST_LEFT : GUEST_STAYED;
}

/* If the target's last reply is lost, it keeps a complete copy, and libvirt resumes the source. */
static void run_libvirt(struct service_run *w, struct machine *m)
{
	struct machine *to = m->sends_to;

	if (to == NULL || run_draw(w->r, 6) != 0)
		return;
	if (to->copy == ARRIVING && m->copy == RUNS && run_draw(w->r, 6) != 0) {
		to->copy = PAUSED;
		to->memory = m->memory;
		if (to->facts.mutant == DECIDE_MUTANT_RESUME_EARLY)
			to->facts.guest = GUEST_LEFT;
		m->copy = run_draw(w->r, 4) != 0 ? MIGRATED : RUNS;
		kinds[LOST_REPLIES].count += m->copy == RUNS;
	}
	end_sending(m);
}

static void begin_sending(struct service_run *w, struct machine *m)
{
	struct machine *to = &w->machines[m->facts.view.live.target[1] - '0'];

	m->facts.guest = GUEST_LEAVING;
	if (to->facts.tokens.count == 0 || (to->copy != NO_COPY && to->copy != MIGRATED)) {
		end_sending(m); /* it has no socket, or has the domain already */
		return;
	}
	m->sends_to = to;
	to->copy = ARRIVING;
}

static void settle(struct service_run *w, struct machine *m, bool commits)
{
	m->settled = commits ? ACTION(COMMIT) : ACTION(CANCEL);
	m->settled_generation = m->facts.view.generation;
	if (run_draw(w->r, 4) != 0)
		kinds[commits ? COMMITS : CANCELS].count +=
			submit(w, m, m->settled, m->settled_generation) == 0;
	m->facts.changed_ns = w->r->pool.w->now;
}

static void act_on_guest(struct service_run *w, struct machine *m, enum service_action action,
			 bool is_cut)
{
	struct service_facts *f = &m->facts;

	if (action == SERVICE_PREPARE) {
		f->phase = SERVICE_SENDING;
		f->sending_ns = f->now_ns;
	} else if (action == SERVICE_SEND) {
		begin_sending(w, m);
	} else if (action == SERVICE_INTERRUPT) {
		if (f->guest == GUEST_WAITING || run_draw(w->r, 2) == 0) /* or it finishes first */
			end_sending(m);
	} else if ((action == SERVICE_COMMIT || action == SERVICE_CANCEL) && !is_cut) {
		settle(w, m, action == SERVICE_COMMIT);
	} else if (action == SERVICE_RECEIVE) {
		f->phase = SERVICE_RECEIVING;
		f->tokens = f->view.tokens;
		f->is_attached = true;
		m->copy = NO_COPY;
	} else if (action == SERVICE_ADOPT || action == SERVICE_RESUME) {
		m->copy = m->copy == PAUSED ? RUNS : m->copy;
		f->phase = SERVICE_RUNNING;
		f->guest = GUEST_WAITING;
		m->works_ns = 0;
	} else if (action == SERVICE_START || action == SERVICE_STOP || action == SERVICE_ABORT) {
		f->has_declined |= f->phase == SERVICE_RECEIVING;
		end_sending(m);
		f->guest = GUEST_WAITING;
		m->copy = NO_COPY;
	}
}

static void step_guest(struct service_run *w, struct machine *m)
{
	static const Adm__ServiceRequest__Phase phases[] = {[SERVICE_IDLE] = PHASE(STANDBY),
							    [SERVICE_RUNNING] = PHASE(RUNNING),
							    [SERVICE_SENDING] = PHASE(SENDING),
							    [SERVICE_RECEIVING] = PHASE(RECEIVING)};
	struct service_facts *f = &m->facts;

	f->has_declined &= !f->view.owner && f->view.tokens.count != 0;
	m->runner.unfit |= f->has_declined;
	m->runner.phase = phases[f->phase];
	m->has_marker = service_blocks_unit(f);
	run_libvirt(w, m);
	if (w->r->pool.w->now >= m->cut_until_ns)
		run_guest(w, m);
}

/* --- runners --- */

static void act(struct service_run *w, struct machine *m, bool is_cut)
{
	struct service_facts *f = &m->facts;
	struct service_decision d = service_decide(f);
	enum service_action action = d.action;

	if (action == SERVICE_STOP && d.is_failure && f->verdict.hangs && m->works_ns != HANGS)
		pool_fail(&w->r->pool, "%s stops a healthy application", m->runner.machine);
	if (w->is_guest)
		act_on_guest(w, m, action, is_cut);
	if (action == SERVICE_START) {
		f->phase = SERVICE_RUNNING;
		f->tokens = f->view.tokens;
		m->works_ns = f->now_ns + run_draw(w->r, 20) * SEC_NS;
	} else if (action == SERVICE_STOP || action == SERVICE_ABORT) {
		f->phase = SERVICE_IDLE;
		f->tokens = (struct service_tokens){0};
		f->must_release = true;
		m->address_until_ns = 0;
	} else if (action == SERVICE_TAKE && !is_cut) {
		kinds[TAKEOVERS].count += submit(w, m, ACTION(TAKE), f->view.generation) == 0;
		f->changed_ns = w->r->pool.w->now;
	} else if (action == SERVICE_RELEASE && !is_cut) {
		m->released = f->view.generation;
		kinds[RELEASES].count += submit(w, m, ACTION(RELEASE), m->released) == 0;
		f->changed_ns = w->r->pool.w->now;
	}
}

static void judge(struct machine *m)
{
	struct service_facts *f = &m->facts;
	struct service_symptoms symptoms = {.now_ns = f->now_ns,
					    .in_maintenance = f->view.maintenance,
					    .start_timeout_ns = UINT64_MAX,
					    .has_check = true,
					    .is_started = f->phase == SERVICE_RUNNING,
					    .storage_paused =
						    f->now_ns - f->view.asked_ns >= SEC_NS};

	if (symptoms.storage_paused)
		m->works_ns = max_u64(m->works_ns, f->now_ns + 2 * SEC_NS);
	symptoms.check = (struct check_symptoms){
		f->now_ns < m->works_ns ? CHECK_FAILED : CHECK_PASSED, f->now_ns, f->now_ns};
	symptoms.machine_fault[0] = f->now_ns < m->unplugged_until_ns ? 'x' : '\0';
	f->verdict = service_judge(&symptoms, &m->history);
	f->verdict.reason = "";
	m->runner.unfit = f->verdict.health == SERVICE_UNFIT;
	if (f->view.standbys == 0 || f->standby_ns == 0)
		f->standby_ns = f->view.standbys != 0 ? f->now_ns : 0;
}

static void step_machine(struct service_run *w, struct machine *m)
{
	struct service_facts *f = &m->facts;
	bool is_cut = w->r->pool.w->now < m->cut_until_ns;

	if (!is_cut)
		report(w, m);
	f->now_ns = w->r->pool.w->now;
	f->must_release &= f->view.owner;
	judge(m);
	act(w, m, is_cut);
	f->now_ns = w->r->pool.w->now;
	if (w->is_guest)
		step_guest(w, m);
	if (w->is_guest || f->phase != SERVICE_RUNNING || service_lease_s(f) == 0 || is_cut)
		return;
	m->address_until_ns = f->now_ns + service_lease_s(f) * SEC_NS + KERNEL_LATE_NS;
	for (const struct machine *other = w->machines; other < w->machines + MACHINES; other++)
		if (other != m && other->address_until_ns > f->now_ns)
			pool_fail(&w->r->pool, "%s has the address while %s keeps it for %llu ms",
				  m->runner.machine, other->runner.machine,
				  (unsigned long long)((other->address_until_ns - f->now_ns) /
						       MS_NS));
}

static void revoke_holds(struct service_run *w)
{
	struct conductor_request *q = pool_request(&w->r->pool, REQUEST_HOLDER, w->g->name);

	q->object = OBJECT_VOLUME;
	q->name[0] = 'v';
	q->deadline_ms = 300;
	label_args(q)->release = true;
	if (run_is_served(w->r, w->g))
		kinds[REVOCATIONS].count += pool_submit(run_primary(w->r, w->g)) == 0;
}

static void disturb_storage(struct cluster_run *r, struct run_group *g, uint32_t kind)
{
	struct pool_node *primary = run_primary(r, g), *peer = run_peer(r, g);

	if (kind == 0 && run_has_copies(r, g))
		pool_crash(primary, WORLD_CRASH_POWER, (1 + run_draw(r, 8)) * SEC_NS);
	else if (kind == 1 && peer != NULL)
		run_cut(primary, peer, true);
	else if (kind < 6)
		run_mend(r);
}

static void disturb_service(struct service_run *w, uint32_t kind)
{
	struct machine *m = &w->machines[run_draw(w->r, MACHINES)];

	if (kind < 3)
		m->cut_until_ns = w->r->pool.w->now + run_draw(w->r, 3 * AFTER_MS) * MS_NS;
	else if (kind == 3)
		revoke_holds(w);
	else if (kind == 4)
		(void)submit(w, m, ACTION(MOVE), 0);
	else if (kind == 5)
		(void)submit(w, m, run_draw(w->r, 4) == 0 ? ACTION(STOP) : ACTION(START), 0);
	else if (kind < 9 && m->released != 0)
		kinds[LATE_RELEASES].count += submit(w, m, ACTION(RELEASE), m->released) == 0;
	else if (kind == 9)
		m->unplugged_until_ns = w->r->pool.w->now + run_draw(w->r, 20) * SEC_NS;
}

static void step_all(struct service_run *w)
{
	uint32_t first = run_draw(w->r, MACHINES);

	pool_run(&w->r->pool, (100 + run_draw(w->r, 400)) * MS_NS);
	for (uint32_t i = 0; i < MACHINES; i++)
		step_machine(w, &w->machines[(first + i) % MACHINES]);
}

/* The one machine that runs it, or NULL. */
static const struct machine *sole_owner(const struct service_run *w)
{
	const struct machine *owner = NULL;
	uint32_t count = 0;

	for (const struct machine *m = w->machines; m < w->machines + MACHINES; m++)
		if (m->facts.phase == SERVICE_RUNNING && count++ == 0)
			owner = m;
	return count == 1 ? owner : NULL;
}

static void expect_only_pauses(struct service_run *w)
{
	const struct machine *owner;
	uint64_t generation;

	if (!run_heal(w->r))
		return;
	for (uint32_t i = 0; i < STEPS / 4; i++) {
		(void)submit(w, w->machines, ACTION(START), 0);
		step_all(w);
	}
	owner = sole_owner(w);
	generation = owner != NULL ? owner->facts.view.generation : 0;
	if (owner == NULL)
		pool_fail(&w->r->pool, "the service does not run on exactly one machine");
	for (uint32_t i = 0; i < STEPS / 2 && owner != NULL && !w->r->pool.failed; i++) {
		disturb_storage(w->r, w->g, run_draw(w->r, 30));
		step_all(w);
		if (sole_owner(w) != owner || owner->facts.view.generation != generation)
			pool_fail(&w->r->pool, "a fault of the storage has restarted the service");
	}
}

static void step_for(struct service_run *w, uint64_t ns)
{
	for (uint64_t end_ns = w->r->pool.w->now + ns;
	     w->r->pool.w->now < end_ns && !w->r->pool.failed;)
		step_all(w);
}

static void expect_a_stop_only_for_a_hang(struct service_run *w)
{
	const struct machine *owner = sole_owner(w);
	uint64_t generation;

	if (owner == NULL || !run_heal(w->r))
		return;
	generation = owner->facts.view.generation;
	for (uint32_t i = 0; i < 2; i++)
		pool_crash(&w->r->pool.nodes[i], WORLD_CRASH_POWER, 20 * SEC_NS);
	step_for(w, 40 * SEC_NS);
	if (sole_owner(w) != owner || owner->facts.view.generation != generation)
		pool_fail(&w->r->pool, "a long pause has restarted the service");
	w->machines[owner - w->machines].works_ns = HANGS;
	step_for(w, 30 * SEC_NS);
	if (sole_owner(w) == NULL || sole_owner(w)->works_ns == HANGS)
		pool_fail(&w->r->pool, "an application that hangs was not replaced");
}

static void expect_only_useful_moves(struct service_run *w)
{
	const struct machine *owner = sole_owner(w), *fit;
	uint64_t generation;

	if (owner == NULL || !run_heal(w->r))
		return;
	generation = owner->facts.view.generation;
	for (struct machine *m = w->machines; m < w->machines + MACHINES; m++)
		m->unplugged_until_ns = w->r->pool.w->now + (30 + run_draw(w->r, 4)) * SEC_NS;
	step_for(w, 40 * SEC_NS);
	if (sole_owner(w) != owner || owner->facts.view.generation != generation)
		pool_fail(&w->r->pool, "a fault of all machines has restarted the service");
	fit = &w->machines[(owner - w->machines + 1 + run_draw(w->r, MACHINES - 1)) % MACHINES];
	for (struct machine *m = w->machines; m < w->machines + MACHINES; m++)
		m->unplugged_until_ns = m == fit ? 0 : UINT64_MAX;
	step_for(w, 20 * SEC_NS);
	if (sole_owner(w) != fit || fit->facts.view.generation != generation + 1)
		pool_fail(&w->r->pool,
			  "the service has not moved straight to the only fit machine");
}

/* None of these is a reason to boot the guest again. */
static void disturb_move(struct service_run *w, uint32_t kind)
{
	struct machine *m = &w->machines[run_draw(w->r, MACHINES)];

	if (kind < 8)
		(void)submit(w, m, ACTION(MOVE), run_draw(w->r, 20));
	else if (kind == 8)
		(void)submit(w, m, ACTION(RECALL), 0);
	else if (kind < 13 && m->settled_generation != 0)
		(void)submit(w, m, m->settled, m->settled_generation);
	else if (kind < 15 && m->facts.phase == SERVICE_SENDING) /* its runner restarts */
		end_sending(m);
	else if (kind < 15 && m->facts.phase == SERVICE_RECEIVING)
		m->facts.has_declined = true;
}

static void cut_power(struct service_run *w, struct machine *m)
{
	end_sending(m);
	m->copy = NO_COPY;
	m->facts = (struct service_facts){.after_ms = AFTER_MS, .mutant = m->facts.mutant};
	m->runner.phase = PHASE(STANDBY);
	m->settled_generation = m->released = 0;
	m->cut_until_ns = w->r->pool.w->now + run_draw(w->r, 3 * AFTER_MS) * MS_NS;
	snprintf(m->runner.instance, sizeof(m->runner.instance), "%012x", run_draw(w->r, 1U << 30));
}

static void expect_one_guest(struct service_run *w)
{
	uint32_t copies = 0;
	uint64_t disk;

	if (!run_heal(w->r))
		return;
	(void)submit(w, w->machines, ACTION(START), 0);
	step_for(w, 60 * SEC_NS);
	disk = w->disk;
	step_for(w, 2 * SEC_NS);
	for (const struct machine *m = w->machines; m < w->machines + MACHINES; m++)
		copies += m->copy != NO_COPY && m->copy != MIGRATED;
	if (!w->r->pool.failed && (copies != 1 || w->disk == disk))
		pool_fail(&w->r->pool, "%u copies of the guest remain, or none writes", copies);
}

/* While the source is cut off, the rest must not wait for the target to fall silent too. */
static void expect_a_takeover_during_a_move(struct service_run *w)
{
	const struct machine *owner = sole_owner(w);
	struct machine *source, *target;
	uint64_t boots = w->boots;

	if (owner == NULL || !run_is_served(w->r, w->g))
		return;
	source = &w->machines[owner - w->machines];
	target = &w->machines[(owner - w->machines + 1) % MACHINES];
	if (submit(w, target, ACTION(MOVE), 0) != 0)
		pool_fail(&w->r->pool, "%s", w->r->pool.request.text);
	source->cut_until_ns = w->r->pool.w->now + 3 * MS_NS * AFTER_MS;
	step_for(w, 2 * MS_NS * AFTER_MS);
	if (!w->r->pool.failed && w->boots != boots + 1)
		pool_fail(&w->r->pool, "no machine has taken over from the source of a live move");
}

static void move_a_guest(struct service_run *w)
{
	uint64_t boots;

	w->is_guest = true;
	for (struct machine *m = w->machines; m < w->machines + MACHINES; m++) {
		m->runner.live = true;
		m->unplugged_until_ns = 0;
	}
	expect_one_guest(w);
	boots = w->boots;
	for (uint32_t i = 0; i < STEPS && !w->r->pool.failed; i++) {
		disturb_storage(w->r, w->g, run_draw(w->r, 160));
		disturb_move(w, run_draw(w->r, 40));
		step_all(w);
		if (w->boots != boots)
			pool_fail(&w->r->pool, "a live move has booted the guest again");
	}
	expect_one_guest(w);
	expect_a_takeover_during_a_move(w);
	for (uint32_t i = 0; i < STEPS && !w->r->pool.failed; i++) {
		disturb_storage(w->r, w->g, run_draw(w->r, 160));
		disturb_move(w, run_draw(w->r, 30));
		disturb_service(w, run_draw(w->r, 200));
		if (run_draw(w->r, 60) == 0)
			cut_power(w, &w->machines[run_draw(w->r, MACHINES)]);
		step_all(w);
	}
	expect_one_guest(w);
}

static void add_machines(struct service_run *w, uint32_t mutant)
{
	for (uint32_t i = 0; i < MACHINES; i++) {
		struct machine *m = &w->machines[i];

		m->history.mutant = mutant < NO_LEASE ? mutant : VERDICT_MUTANT_NONE;
		m->facts.mutant = mutant > NO_LEASE ? mutant - NO_LEASE : DECIDE_MUTANT_NONE;
		m->reply.send = take_reply;
		m->facts.after_ms = AFTER_MS;
		snprintf(m->runner.machine, sizeof(m->runner.machine), "m%u", i);
		snprintf(m->runner.instance, sizeof(m->runner.instance), "%012x", i);
		if (submit(w, m, ACTION(ADD), 0) != 0)
			pool_fail(&w->r->pool, "%s", w->r->pool.request.text);
	}
}

static void run(const struct runner_opts *opts, uint64_t seed, struct runner_result *ret)
{
	struct cluster_run *r = run_open(seed, POOL_RAFT, 2, 4,
					 opts->mutant == NO_LEASE ? SERVICE_MUTANT_NO_LEASE : 0);
	struct service_run w = {r, run_create_group(r, r->pool.nodes)};

	if (run_await(r, run_has_copies, "the new group has its copies")) {
		run_create_volume(r, w.g, "v");
		add_machines(&w, opts->mutant);
		for (uint32_t i = 0; i < STEPS && !r->pool.failed; i++) {
			disturb_storage(r, w.g, run_draw(r, 80));
			disturb_service(&w, run_draw(r, 80));
			step_all(&w);
		}
		expect_only_pauses(&w);
		expect_a_stop_only_for_a_hang(&w);
		expect_only_useful_moves(&w);
		move_a_guest(&w);
	}
	pool_audit(&r->pool, runner_has_shapes(seed));
	*ret = (struct runner_result){
		.failed = r->pool.failed, .hash = r->pool.w->hash, .sim_ns = r->pool.w->now};
	memcpy(ret->what, r->pool.what, sizeof(ret->what));
	run_close(r);
}

int main(int argc, char **argv)
{
	struct runner r = {.name = "sim_service",
			   .mutants = mutants,
			   .kinds = kinds,
			   .kind_count = KINDS,
			   .kinds_from = 2,
			   .run = run};

	return runner_main(&r, argc, argv);
}
