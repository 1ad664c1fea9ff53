/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The runners of a service through crashes, cut links, revoked holds and commands.
 *
 * Three machines follow the real decisions of tools/lib/service against real sites.  Their addresses are only times: until
 * when the kernel would keep them.  No two of those may overlap, also if a release arrives late.  A machine may lose the
 * service only after a command, or after the primary has not heard it for the whole lease, or when its own link
 * to the clients stays down while that of another machine is up.  The application fails its check during its recovery
 * and while it waits for the storage, but may be stopped for that only if it hangs.
 */
#include <stdio.h>

#include "engine/base/err.h"
#include "engine/base/saturate.h"
#include "engine/shard/ops/handler.h"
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

enum { TAKEOVERS, RELEASES, REVOCATIONS, LATE_RELEASES, KINDS };
static struct runner_kind kinds[KINDS] = {{"takeovers", 0, true},
					  {"releases", 0, true},
					  {"revocations", 0, true},
					  {"late releases", 0, true}};

enum { NO_LEASE = VERDICT_MUTANT_CHECK_EARLY + 1 };
static const char *const mutants[] = {"none", "blame-pause", "check-early", "no-lease", NULL};

struct machine {
	struct reply reply;
	struct service_runner runner;
	struct service_facts facts;
	struct service_history history;
	uint64_t unplugged_until_ns;
	uint64_t works_ns; /* from when its application passes the check, or HANGS */
	uint64_t asked_ns, cut_until_ns, address_until_ns;
	uint64_t released; /* the generation of its last release, which the network may repeat */
};

struct service_run {
	struct cluster_run *r;
	struct run_group *g;
	struct machine machines[MACHINES];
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
						 .after_ms = AFTER_MS};
	return run_is_served(w->r, w->g) ? pool_submit(run_primary(w->r, w->g)) : -ERR_SUSPENDED;
}

static void report(struct service_run *w, struct machine *m)
{
	m->asked_ns = w->r->pool.w->now;
	if (submit(w, m, ACTION(REPORT), 0) == 0)
		REQUEST_SERVICE->reply(&w->r->pool.request, &m->reply);
}

static void act(struct service_run *w, struct machine *m, bool is_cut)
{
	struct service_facts *f = &m->facts;
	struct service_decision d = service_decide(f);
	enum service_action action = d.action;

	if (action == SERVICE_STOP && d.is_failure && f->verdict.hangs && m->works_ns != HANGS)
		pool_fail(&w->r->pool, "%s stops a healthy application", m->runner.machine);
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
	if (f->phase != SERVICE_RUNNING || service_lease_s(f) == 0 || is_cut)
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

static void add_machines(struct service_run *w, enum verdict_mutant mutant)
{
	for (uint32_t i = 0; i < MACHINES; i++) {
		struct machine *m = &w->machines[i];

		m->history.mutant = mutant;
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
		add_machines(&w, opts->mutant == NO_LEASE ? VERDICT_MUTANT_NONE : opts->mutant);
		for (uint32_t i = 0; i < STEPS && !r->pool.failed; i++) {
			disturb_storage(r, w.g, run_draw(r, 80));
			disturb_service(&w, run_draw(r, 80));
			step_all(&w);
		}
		expect_only_pauses(&w);
		expect_a_stop_only_for_a_hang(&w);
		expect_only_useful_moves(&w);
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
