/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The process that runs a service on this machine, or stands by for it.
 *
 * Its loop gathers the facts and the verdict, lets decide.c choose an action, and advances the plan of resources.c.  While the
 * service is here, nothing in the loop waits, so the addresses are renewed whatever the units do.
 *
 * The tokens in use are kept in a file under /run.  A runner that finds it has crashed or was killed, together with
 * its helpers, and resumes the attachments before it has heard from any site.  The marker of migration.c
 * returns it to its part in a live move.
 */
#include "tools/lib/service/runner.h"

#include <fcntl.h>
#include <signal.h>
#include <stdarg.h>
#include <sys/file.h>
#include <unistd.h>

#include "engine/base/saturate.h"
#include "engine/os/posix/notify.h"
#include "tools/lib/client/request.h"
#include "tools/lib/service/health_port.h"
#include "tools/lib/service/migration.h"
#include "tools/lib/service/monitor.h"
#include "tools/lib/service/primary.h"
#include "tools/lib/service/resources.h"

#define TICK_NS (100 * MS_NS)
#define WATCHDOG_NS (2 * SEC_NS)
#define CHANGE_TIMEOUT_MS 3000U
#define STABLE_NS (600 * SEC_NS)
#define STEADY_NS (4 * SEC_NS)
#define RETRY_NS (3 * SEC_NS)
#define RECORDED_FAILURES 2U /* further retries in place would only flood the events */
#define STOP_SICK_NS (10 * SEC_NS)
#define STOP_HUNG_NS (5 * SEC_NS)
#define COMPLAIN_NS (3 * SEC_NS) /* a failover is shorter, and not worth a message */
/* Neighbors can miss an announcement, so the first renewals repeat it, and later ones do so rarely. */
#define ANNOUNCEMENTS_FIRST 5U
#define ANNOUNCE_NS (30 * SEC_NS)

#define PHASE(name) ADM__SERVICE_REQUEST__PHASE__##name

struct runner {
	const struct service_definition *definition;
	struct primary_watch *watch;
	struct primary_news news;
	struct service_facts facts;
	struct resources resources;
	struct migration migration;
	bool must_discard; /* the guest, at the end of this stop */
	char declined
		[SERVICE_REASON_BYTES]; /* why it cannot be the target of the present live move */
	struct service_monitor monitor;
	struct service_history history;
	struct health_port health_port;
	struct runner_report report;
	char last_fault[SERVICE_REASON_BYTES]; /* until the next start is complete */
	struct service_verdict cause;	       /* for which it is stopping */
	bool has_worked;		       /* since its last start */
	struct site_cache sites;
	char state_path[PATH_BYTES];
	char failure[SERVICE_FAILURE_BYTES_MAX + 1]; /* for the release */
	bool restart;				     /* likewise */
	bool is_outsider;			     /* it has said so */
	uint64_t unfit_ns, notified_ns, heard_ns, sites_version;
	uint64_t renewed_ns; /* the view from which the addresses have their lifetime */
	uint64_t lapse_ns, announced_ns;
	uint32_t announcements;
	char complaint[sizeof(((struct ts_error *)NULL)->code)];
};

PRINTF_LIKE(2, 3)
static void say(const struct runner *r, const char *fmt, ...)
{
	char text[PATH_BYTES], status[sizeof(text) + sizeof("STATUS=")];
	va_list ap;

	va_start(ap, fmt);
	format_escaped(text, sizeof(text), fmt, ap);
	va_end(ap);
	fprintf(stderr, "%s: %s\n", SERVICE_NAME(r->definition), text);
	FORMAT(status, "STATUS=%s", text);
	uring_notify(status);
}

/* --- the state file --- */

static void save_tokens(struct runner *r)
{
	json_t *tokens = json_array();
	struct ts_error error;

	for (uint32_t i = 0; i < r->facts.tokens.count; i++)
		json_array_append_new(tokens, json_string(r->facts.tokens.items[i]));
	if (document_save(r->state_path, json_pack("{so}", "tokens", tokens), &error) < 0)
		FORMAT(r->resources.failure, "%.200s", error.message);
}

static bool load_tokens(const struct runner *r, struct service_tokens *ret)
{
	struct ts_error ignored;
	json_t *document = document_load(r->state_path, &ignored);
	const json_t *tokens = json_object_get(document, "tokens");

	*ret = (struct service_tokens){0};
	while (ret->count < r->definition->volumes.count &&
	       json_string_length(json_array_get(tokens, ret->count)) == HOLDER_TOKEN_BYTES) {
		COPY(ret->items[ret->count], json_string_value(json_array_get(tokens, ret->count)));
		ret->count++;
	}
	json_decref(document);
	return ret->count == r->definition->volumes.count;
}

/* --- actions --- */

static bool is_live(const struct runner *r)
{
	return r->definition->live[0] != '\0';
}

static bool is_migrating(const struct service_facts *f)
{
	return f->phase == SERVICE_SENDING || f->phase == SERVICE_RECEIVING;
}

/* A failure stops the service.  During a stop the marker stays, because the guest may still exist. */
static bool update_marker(struct runner *r)
{
	struct ts_error error;

	if (!is_live(r) ||
	    migration_mark(r->definition,
			   service_blocks_unit(&r->facts) ? r->facts.phase : SERVICE_IDLE,
			   &error) == 0)
		return true;
	FORMAT(r->resources.failure, "%.200s", error.message);
	return false;
}

/* The source hears of it, and cancels the move unless the guest has already left. */
static void decline(struct runner *r, const char *reason)
{
	if (!r->facts.has_declined)
		COPY(r->declined, reason);
	r->facts.has_declined = true;
}

static void request_change(struct runner *r, Adm__ServiceRequest__Action action)
{
	Adm__ServiceRequest m = ADM__SERVICE_REQUEST__INIT;
	Adm__Response *response;
	struct ts_error error;

	m.action = action;
	m.generation = r->facts.view.generation;
	if (action == ADM__SERVICE_REQUEST__ACTION__RELEASE && r->facts.exit_ns == 0) {
		m.failure = r->failure;
		m.restart = r->restart && (!r->facts.view.distant || r->failure[0] != '\0');
	}
	if (action == ADM__SERVICE_REQUEST__ACTION__CANCEL)
		m.failure = r->failure;
	if (primary_watch_call(r->watch, &m, CHANGE_TIMEOUT_MS, &response, &error) < 0) {
		say(r, "%s", error.message);
		sleep_ns(5 * TICK_NS);
	}
	ts_response_free(response);
	r->facts.changed_ns = monotonic_ns();
}

static void begin_stop(struct runner *r, enum resource_plan plan, const char *reason)
{
	say(r, "%s, because %s", plan == PLAN_ABORT ? "aborting" : "stopping", reason);
	if (r->facts.phase == SERVICE_RECEIVING)
		decline(r, reason);
	migration_begin(&r->migration, MIGRATION_NONE, "");
	r->must_discard = is_live(r);
	r->facts.phase = SERVICE_STOPPING;
	COPY(r->last_fault, r->failure);
	resources_plan(&r->resources, plan);
}

static void begin_start(struct runner *r, enum service_phase phase,
			const struct service_tokens *tokens)
{
	r->facts.tokens = r->resources.tokens = *tokens;
	r->facts.phase = phase;
	r->facts.is_attached = false;
	r->failure[0] = r->resources.failure[0] = '\0';
	r->restart = r->has_worked = r->resources.attachment_failed = false;
	r->cause = (struct service_verdict){0};
	r->resources.kill_ns = 0;
	r->renewed_ns = r->lapse_ns = 0;
	resources_plan(&r->resources, PLAN_START);
	if (!update_marker(r))
		return;
	if (tokens->count != r->definition->volumes.count)
		COPY(r->resources.failure,
		     "the service has other volumes than this machine's file");
	else if (!is_live(r)) /* or else after the discard, which a restarted runner would omit */
		save_tokens(r);
}

static void start_units(struct runner *r)
{
	r->facts.phase = SERVICE_STARTING;
	(void)update_marker(r);
	resources_plan(&r->resources, PLAN_START);
}

/* A standby sees its own link, and so needs no backoff for that. */
static void note_failure(struct runner *r)
{
	struct service_facts *f = &r->facts;
	bool is_clean = r->resources.forced[0] == '\0' && !f->aborting;
	bool persists = is_clean && (!r->has_worked || r->cause.persists);

	if (r->cause.remedy == REMEDY_EVACUATE)
		return;
	f->retry_ns = f->now_ns + RETRY_NS;
	service_backoff_begin(&f->backoff, persists, r->cause.crash_period_ns, f->now_ns);
	r->restart |= !f->aborting && service_stays(f);
	if (r->restart && is_clean && f->backoff.failures > RECORDED_FAILURES) {
		f->must_release = r->restart = false;
		r->failure[0] = '\0';
	}
}

static void end_stop(struct runner *r)
{
	struct service_facts *f = &r->facts;

	(void)unlink(r->state_path);
	f->phase = SERVICE_IDLE;
	f->guest = GUEST_WAITING;
	(void)update_marker(r);
	f->tokens = (struct service_tokens){0};
	f->must_release = true;
	f->exit_ns = f->exit_ns != 0 ? monotonic_ns() : 0;
	if (r->resources.forced[0] != '\0')
		say(r, "%s", r->resources.forced);
	if (r->failure[0] == '\0')
		COPY(r->failure, r->resources.forced);
	if (r->failure[0] != '\0')
		note_failure(r);
	say(r, "stopped");
}

static void act_on_move(struct runner *r, struct service_decision d)
{
	struct service_facts *f = &r->facts;
	char text[2 * SERVICE_REASON_BYTES];

	if (d.action == SERVICE_PREPARE) {
		say(r, "moving live to %s", f->view.live.target);
		f->phase = SERVICE_SENDING;
		f->sending_ns = f->now_ns;
		migration_begin(&r->migration, MIGRATION_NONE, "");
		f->guest = update_marker(r) ? GUEST_WAITING : GUEST_STAYED;
		COPY(r->migration.failure, r->resources.failure);
		r->resources.failure[0] = '\0';
	} else if (d.action == SERVICE_SEND) {
		f->guest = GUEST_LEAVING;
		migration_begin(&r->migration, MIGRATION_SEND, f->view.live.target);
	} else if (d.action == SERVICE_INTERRUPT) {
		migration_interrupt(&r->migration, d.reason);
		f->guest = f->guest == GUEST_WAITING ? GUEST_STAYED : f->guest;
	} else if (d.action == SERVICE_COMMIT) {
		request_change(r, ADM__SERVICE_REQUEST__ACTION__COMMIT);
	} else if (d.action == SERVICE_CANCEL) {
		FORMAT(text, "the live move to %s failed: %s", f->view.live.target,
		       r->migration.failure);
		service_make_label(text, r->failure);
		say(r, "%s", r->failure);
		request_change(r, ADM__SERVICE_REQUEST__ACTION__CANCEL);
		r->failure[0] = '\0';
	} else if (d.action == SERVICE_RECEIVE) {
		say(r, "receiving the guest");
		begin_start(r, SERVICE_RECEIVING, &f->view.tokens);
		migration_begin(&r->migration, MIGRATION_DISCARD, "");
	} else {
		assert(d.action == SERVICE_ADOPT);
		say(r, "resuming the guest");
		f->guest = GUEST_ADOPTING;
		migration_begin(&r->migration, MIGRATION_RESUME, "");
	}
}

/* A fence or a rollback also makes units fail.  It comes first, and is no fault of this machine. */
static void act(struct runner *r, struct service_decision d)
{
	bool is_active = r->facts.phase == SERVICE_STARTING || r->facts.phase == SERVICE_RUNNING;

	if (d.action >= SERVICE_PREPARE) {
		act_on_move(r, d);
	} else if (d.action == SERVICE_TAKE) {
		request_change(r, ADM__SERVICE_REQUEST__ACTION__TAKE);
	} else if (d.action == SERVICE_RELEASE) {
		request_change(r, ADM__SERVICE_REQUEST__ACTION__RELEASE);
	} else if (d.action == SERVICE_START) {
		say(r, "starting");
		begin_start(r, SERVICE_STARTING, &r->facts.view.tokens);
		/* The unit would adopt what an earlier live move has left here. */
		migration_begin(&r->migration, is_live(r) ? MIGRATION_DISCARD : MIGRATION_NONE, "");
	} else if (d.action == SERVICE_RESUME) {
		say(r, "starting what is not running, because %s", d.reason);
		r->facts.guest = GUEST_WAITING;
		start_units(r);
	} else if (d.action == SERVICE_STOP || d.action == SERVICE_ABORT) {
		if (is_active || d.restart)
			service_make_label(d.is_failure ? d.reason : "", r->failure);
		if (d.action == SERVICE_STOP && d.is_failure) {
			r->cause = r->facts.verdict;
			r->resources.kill_ns =
				r->facts.now_ns +
				(r->facts.verdict.hangs ? STOP_HUNG_NS : STOP_SICK_NS);
		}
		r->restart = d.restart;
		begin_stop(r, d.action == SERVICE_ABORT ? PLAN_ABORT : PLAN_STOP,
			   d.is_failure && is_active ? r->failure : d.reason);
	} else if (is_active && r->resources.failure[0] != '\0') {
		COPY(r->failure, r->resources.failure);
		r->restart = r->resources.volume_is_at_fault;
		begin_stop(r, PLAN_STOP, r->failure);
	} else if (r->facts.phase == SERVICE_RECEIVING && r->resources.failure[0] != '\0') {
		begin_stop(r, PLAN_ABORT, r->resources.failure);
	}
}

/* --- addresses --- */

static void announce(struct runner *r)
{
	const struct service_list *list = &r->definition->addresses;
	struct service_address address;
	struct ts_error ignored;

	if (r->announcements >= ANNOUNCEMENTS_FIRST &&
	    r->facts.now_ns - r->announced_ns < ANNOUNCE_NS)
		return;
	r->announcements++;
	r->announced_ns = r->facts.now_ns;
	for (uint32_t i = 0; i < list->count; i++)
		if (service_address_parse(list->items[i], &address, &ignored) == 0)
			service_address_announce(&address);
}

static uint32_t lease_now_s(struct runner *r)
{
	r->facts.now_ns = monotonic_ns();
	return service_lease_s(&r->facts);
}

/* Returns false if this process was delayed in the call for so long that the lifetime is too long. */
static bool renew_one(struct runner *r, const char *text)
{
	uint32_t lifetime_s = lease_now_s(r);
	struct service_address address;
	struct ts_error error;

	if (lifetime_s == 0 || service_address_parse(text, &address, &error) < 0)
		return false;
	/* A link that is down is left to the verdict.  The neighbors may forget the address meanwhile. */
	if (service_address_check_link(&address, false, &error) < 0)
		r->announcements = 0;
	if (service_address_renew(&address, lifetime_s, &error) < 0 &&
	    !ts_error_is(&error, "invalid") && r->resources.failure[0] == '\0')
		FORMAT(r->resources.failure, "%.200s", error.message);
	r->lapse_ns = r->facts.now_ns + lifetime_s * SEC_NS;
	if (lease_now_s(r) == lifetime_s)
		return true;
	lifetime_s = lease_now_s(r);
	if (lifetime_s == 0 || service_address_renew(&address, lifetime_s, &error) < 0)
		(void)!service_address_remove(&address, &error);
	return lifetime_s != 0;
}

static void renew_addresses(struct runner *r)
{
	const struct service_list *list = &r->definition->addresses;
	bool renewed = true;

	if (!r->resources.has_addresses || r->facts.view.asked_ns == r->renewed_ns)
		return;
	if (r->facts.now_ns >= r->lapse_ns)
		r->announcements = 0;
	for (uint32_t i = 0; i < list->count; i++)
		renewed &= renew_one(r, list->items[i]);
	r->renewed_ns = r->facts.view.asked_ns;
	if (renewed)
		announce(r);
}

/* --- the loop --- */

static void note_membership(struct runner *r)
{
	const struct service_view *view = &r->facts.view;

	if (view->asked_ns == 0 || r->is_outsider != view->member)
		return;
	r->is_outsider = !view->member;
	if (view->member)
		say(r, "standing by as %s", r->definition->machine);
	else
		say(r,
		    "not standing by, because %s is not one of its machines; repeat 'twinshore "
		    "service add', or run 'twinshore service remove'",
		    r->definition->machine);
}

static void note_contact(struct runner *r)
{
	const struct ts_error *error = &r->news.error;

	if (error->code[0] == '\0') {
		if (r->complaint[0] != '\0')
			say(r, "%s answers as the primary", r->news.site);
		r->complaint[0] = '\0';
		r->heard_ns = r->facts.now_ns;
		note_membership(r);
	} else if (r->facts.now_ns - r->heard_ns >= COMPLAIN_NS &&
		   strcmp(r->complaint, error->code) != 0) {
		say(r, "no primary answers: %s", error->message);
		COPY(r->complaint, error->code);
	}
	if (r->news.sites_version != r->sites_version) {
		r->sites_version = r->news.sites_version;
		primary_watch_sites(r->watch, &r->sites);
		service_sites_save(r->definition, &r->sites);
	}
}

static void update_verdict(struct runner *r)
{
	struct service_monitor *m = &r->monitor;
	struct service_facts *f = &r->facts;
	struct ts_error error;

	service_tasks_collect((const struct service_task *[]){&r->resources.task, &m->units.task,
							      &m->check, &m->filesystem_probe,
							      &r->migration.task, NULL});
	service_monitor_poll(m, f, r->resources.is_served && !r->resources.waits_for_space);
	if (health_port_open(&r->health_port, r->definition->health_listen, &error) < 0)
		COPY(m->symptoms.machine_fault, error.message);
	f->verdict = service_judge(&m->symptoms, &r->history);
	if (f->phase != SERVICE_RUNNING || f->verdict.health != SERVICE_FIT)
		r->unfit_ns = f->now_ns;
	r->has_worked |= f->now_ns - r->unfit_ns >= SERVICE_PROVEN_NS;
}

static void note_other_machines(struct runner *r)
{
	struct service_facts *f = &r->facts;

	if (f->view.standbys == 0 || f->answered_ns == 0)
		f->standby_ns = 0;
	else if (f->standby_ns == 0)
		f->standby_ns = f->now_ns;
	service_backoff_update(&f->backoff, &f->view, f->now_ns);
}

static void gather_facts(struct runner *r)
{
	struct service_facts *f = &r->facts;

	if (f->phase != SERVICE_IDLE)
		resources_watch(&r->resources);
	primary_watch_news(r->watch, &r->news);
	f->now_ns = monotonic_ns();
	f->view = r->news.view;
	f->answered_ns = r->news.answered_ns;
	f->denied_ns = r->news.denied_ns;
	f->attachment_failed = r->resources.attachment_failed;
	f->aborting = resources_are_aborting(&r->resources);
	if (f->view.asked_ns != 0 && !f->view.owner && f->must_release) {
		f->must_release = r->restart = false;
		r->failure[0] = '\0';
	}
	/* `service start` and a stable run both clear the count. */
	if (f->view.asked_ns != 0 && f->view.failures == 0 && !f->must_release)
		f->backoff = (struct service_backoff){0};
	COPY(r->resources.primary, r->news.nbd);
	if (f->view.asked_ns != 0 && (f->view.owner || f->view.tokens.count == 0))
		f->has_declined = false;
	else if (f->phase == SERVICE_RECEIVING && f->exit_ns != 0)
		decline(r, "its runner was told to exit");
	note_contact(r);
	note_other_machines(r);
	update_verdict(r);
}

/* A discard that fails at the end of a stop is repeated by the next start, and the holds fence what it leaves. */
static void advance_migration(struct runner *r)
{
	struct migration *m = &r->migration;
	enum migration_job ended = migration_advance(m);

	if (ended == MIGRATION_SETTLE)
		r->facts.guest = m->has_left ? GUEST_LEFT : GUEST_STAYED;
	else if (ended != MIGRATION_NONE && m->failure[0] != '\0')
		FORMAT(r->resources.failure, "libvirt fails: %.230s", m->failure);
	else if (ended == MIGRATION_DISCARD && r->facts.phase != SERVICE_STOPPING)
		save_tokens(r);
	else if (ended == MIGRATION_RESUME && m->task.output[0] != '\0')
		say(r, "%.*s", (int)strcspn(m->task.output, "\n"), m->task.output);
	if (ended == MIGRATION_RESUME && m->failure[0] == '\0')
		start_units(r);
}

static void advance(struct runner *r)
{
	struct service_facts *f = &r->facts;

	if (f->phase == SERVICE_IDLE || r->migration.job == MIGRATION_DISCARD)
		return;
	renew_addresses(r);
	r->resources.leaves_units = f->view.maintenance || is_migrating(f);
	/* A shutdown waits no longer for space than for a primary. */
	if (!resources_advance(&r->resources,
			       lease_now_s(r) != 0 &&
				       !(f->exit_ns != 0 && r->resources.waits_for_space)))
		return;
	f->is_attached = r->resources.failure[0] == '\0';
	if (f->phase == SERVICE_STOPPING && r->must_discard) {
		r->must_discard = false;
		migration_begin(&r->migration, MIGRATION_DISCARD, "");
	} else if (f->phase == SERVICE_STOPPING) {
		end_stop(r);
	} else if (f->phase == SERVICE_STARTING && r->resources.failure[0] == '\0') {
		f->phase = SERVICE_RUNNING;
		f->guest = GUEST_WAITING;
		r->last_fault[0] = '\0';
	}
}

/* A primary of 0.7.0 reads only the phase, so that never claims more than the verdict. */
static Adm__ServiceRequest__Phase reported_phase(const struct service_facts *f)
{
	bool is_fit = f->verdict.health == SERVICE_FIT;

	if (f->phase == SERVICE_STOPPING ||
	    (f->phase == SERVICE_IDLE && (f->exit_ns != 0 || f->must_release)))
		return PHASE(STOPPING);
	if (f->phase == SERVICE_SENDING)
		return PHASE(SENDING);
	if (f->phase == SERVICE_RECEIVING)
		return f->is_attached ? PHASE(RECEIVING) : PHASE(STANDBY);
	if (f->phase == SERVICE_IDLE && (!is_fit || !f->view.owner))
		return is_fit && f->now_ns >= f->backoff.until_ns ? PHASE(STANDBY) : PHASE(BACKOFF);
	return f->phase == SERVICE_RUNNING && is_fit ? PHASE(RUNNING) : PHASE(STARTING);
}

static void log_change(const struct runner *r, const struct runner_report *next)
{
	if (next->unfit && !r->report.unfit)
		say(r, "unfit, because %s", next->reason);
	else if (next->phase == PHASE(RUNNING) &&
		 (r->report.phase != next->phase ||
		  r->report.in_maintenance != next->in_maintenance))
		say(r, next->in_maintenance ? "in maintenance" : "running");
	else if (next->phase == PHASE(STANDBY) && r->report.phase == PHASE(BACKOFF))
		say(r, "standing by as %s", r->definition->machine);
}

static void report(struct runner *r)
{
	const struct service_facts *f = &r->facts;
	struct runner_report next = {
		.phase = reported_phase(f),
		.stable = f->now_ns - r->unfit_ns >= STABLE_NS,
		.unfit = f->verdict.health == SERVICE_UNFIT,
		.in_maintenance = f->view.maintenance,
		.sent_percent = f->phase == SERVICE_SENDING ? r->migration.sent_percent : 0};
	bool serves = (f->phase == SERVICE_RUNNING ||
		       (f->phase == SERVICE_SENDING && f->guest != GUEST_LEFT)) &&
		      (f->verdict.health == SERVICE_FIT || f->verdict.may_work);

	/* A unit that crashes is active for a moment at each retry, which must not end the outage's alert. */
	if (next.phase == PHASE(RUNNING) && f->now_ns < f->backoff.until_ns &&
	    f->now_ns - r->unfit_ns < STEADY_NS)
		next.phase = PHASE(STARTING);
	if (next.phase == PHASE(STANDBY))
		r->last_fault[0] = '\0';
	service_make_label(f->verdict.health != SERVICE_FIT ? f->verdict.reason : r->last_fault,
			   next.reason);
	next.unfit |= f->view.owner && r->last_fault[0] != '\0';
	if (f->has_declined) {
		next.unfit = true;
		COPY(next.reason, r->declined);
	} else if (r->migration.job == MIGRATION_SETTLE && r->migration.is_repeated) {
		COPY(next.reason, "libvirt has not told yet whether the guest has left");
	}
	log_change(r, &next);
	r->report = next;
	primary_watch_set_report(r->watch, &next);
	health_port_serve(&r->health_port, serves ? f->now_ns + service_lease_s(f) * SEC_NS : 0);
	if (f->now_ns - r->notified_ns >= WATCHDOG_NS) {
		uring_notify("WATCHDOG=1");
		r->notified_ns = f->now_ns;
	}
}

static void loop(struct runner *r, const sigset_t *signals)
{
	const struct timespec tick = {0, (long)TICK_NS};

	for (;;) {
		struct service_decision d;
		int signal;

		advance_migration(r);
		gather_facts(r);
		d = service_decide(&r->facts);
		if (d.action == SERVICE_EXIT)
			return;
		act(r, d);
		report(r);
		advance(r);
		signal = sigtimedwait(signals, NULL, &tick);
		if ((signal == SIGTERM || signal == SIGINT) && r->facts.exit_ns == 0)
			r->facts.exit_ns = monotonic_ns();
	}
}

/* The descriptor holds the lock.  Children must not inherit it, because helpers can outlive us. */
static int lock_service(const struct service_definition *d, struct ts_error *error)
{
	char path[PATH_BYTES];
	int fd;

	FORMAT(path, SERVICE_RUN_DIRECTORY "/%s.lock", SERVICE_FILE_NAME(d));
	fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
	if (fd < 0)
		return FAIL_ERRNO(error, "open", path);
	if (flock(fd, LOCK_EX | LOCK_NB) == 0)
		return fd;
	close(fd);
	return FAIL(error, "locked", "cannot run service %s: another runner is running",
		    SERVICE_NAME(d));
}

static int prepare(struct runner *r, const char *instance, struct ts_error *error)
{
	const struct service_definition *d = r->definition;
	enum service_phase marked = migration_marked(d);
	struct service_tokens tokens;

	r->facts.after_ms = d->after_ms;
	r->heard_ns = monotonic_ns();
	r->resources.definition = r->monitor.definition = r->migration.definition = d;
	r->resources.units = &r->monitor.units;
	if (readlink("/proc/self/exe", r->resources.program, sizeof(r->resources.program) - 1) < 0)
		return FAIL_ERRNO(error, "read", "/proc/self/exe");
	FORMAT(r->state_path, SERVICE_RUN_DIRECTORY "/%s.json", SERVICE_FILE_NAME(d));
	service_sites_load(d, &r->sites);
	r->watch = primary_watch_open(d, instance, true, &r->sites, error);
	if (r->watch == NULL)
		return -1;
	uring_notify("READY=1");
	say(r, "standing by as %s", d->machine);
	if (load_tokens(r, &tokens)) {
		say(r, "resuming after a restart of the runner");
		begin_start(r, marked != SERVICE_IDLE ? marked : SERVICE_STARTING, &tokens);
		/* The helpers have died too, so the target's QEMU may have lost its disks. */
		if (marked == SERVICE_RECEIVING)
			decline(r, "its runner has restarted");
		if (marked == SERVICE_SENDING) {
			r->facts.guest = GUEST_LEAVING;
			migration_begin(&r->migration, MIGRATION_SETTLE, "");
			COPY(r->migration.failure, "the runner of the source has restarted");
		}
		report(r);
	} else {
		(void)update_marker(r);
	}
	return 0;
}

int service_run(const struct service_definition *d, struct ts_error *error)
{
	char instance[SERVICE_INSTANCE_BYTES + 1];
	int lock = service_instance(instance, error) == 0 ? lock_service(d, error) : -1, rc;
	struct runner *r;
	sigset_t signals;

	if (lock < 0)
		return -1;
	sigemptyset(&signals);
	sigaddset(&signals, SIGTERM);
	sigaddset(&signals, SIGINT);
	sigaddset(&signals, SIGCHLD);
	pthread_sigmask(SIG_BLOCK, &signals, NULL);
	r = array_extend(NULL, 0, sizeof(*r));
	r->definition = d;
	rc = prepare(r, instance, error);
	if (rc == 0)
		loop(r, &signals);
	primary_watch_close(r->watch);
	health_port_close(&r->health_port);
	free(r);
	close(lock);
	return rc;
}
