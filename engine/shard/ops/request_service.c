/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The requests of service runners and of the `service` commands.
 *
 * As in request_label.c, a request examines the committed labels and appends at most one LABEL record.  That
 * record changes the service's owner together with the holds of all its volumes, so of two candidates exactly
 * one succeeds.  The sender may have no admin role, and therefore nothing here revokes a hold or disconnects a
 * client that is not the service's own.
 *
 * A live move adds holds for its target.  Only the owner commits or cancels it, because only the owner knows whether
 * its guest has left for good; see tools/lib/service/migration.c.  A takeover or a release also ends it.
 */
#include <stdarg.h>
#include <stdio.h>

#include "engine/base/err.h"
#include "engine/base/saturate.h"
#include "engine/base/size.h"
#include "engine/shard/ops/fence_record.h"
#include "engine/shard/ops/handler.h"
#include "engine/shard/ops/private.h"
#include "engine/shard/ops/request_object.h"
#include "engine/shard/ops/service.h"
#include "engine/shard/volume/silence.h"
#include "proto/label_catalog.h"
#include "proto/level.h"

#define ACTION(name) ADM__SERVICE_REQUEST__ACTION__##name
#define PHASE(name) ADM__SERVICE_REQUEST__PHASE__##name

/* How long a live move waits for runners that are still busy with the previous one. */
constexpr uint64_t SETTLE_NS = 10 * SEC_NS;

/* A change under construction.  A handler that wants it written describes it with announce(). */
struct change {
	struct conductor_request *r;
	struct service_args *args;
	struct group *g;
	struct service_record service;
	struct record_draft draft;
	struct volume *fenced[SERVICE_VOLUMES_MAX];
	struct holder revoked[SERVICE_VOLUMES_MAX]; /* without a token: all holders are fenced */
};

static const struct label_set *labels_of(const struct group *g)
{
	return replica_labels(group_replica(g));
}

PRINTF_LIKE(3, 4)
static int refuse(struct change *c, int rc, const char *fmt, ...)
{
	static const char *const verbs[] = {"find",
					    "report on",
					    "take",
					    "release",
					    "add",
					    "remove",
					    "move",
					    "stop",
					    "start",
					    "change the maintenance of",
					    "hand over",
					    "keep",
					    "cancel the move of"};
	char cause[REQUEST_TEXT_BYTES];
	va_list ap;

	va_start(ap, fmt);
	vsnprintf(cause, sizeof(cause), fmt, ap);
	va_end(ap);
	return request_fail(c->r, rc, "cannot %s service %s/%s: %s", verbs[c->args->action],
			    c->r->group, c->r->name, cause);
}

PRINTF_LIKE(2, 3)
static int announce(struct change *c, const char *fmt, ...)
{
	va_list ap;

	va_start(ap, fmt);
	vsnprintf(c->args->event, sizeof(c->args->event), fmt, ap);
	va_end(ap);
	return 0;
}

static bool has_only_service_holds(const struct volume *v)
{
	struct holder holder;

	for (uint32_t slot = 0; holders_next(labels_of(v->g), &v->uuid, &slot, &holder);)
		if (strcmp(holder.mode, SERVICE_HOLDER_MODE) != 0)
			return false;
	return holders_count(labels_of(v->g), &v->uuid) != 0;
}

static bool is_migrating(const struct service_record *s)
{
	return s->receiver[0] != '\0';
}

static void end_move(struct service_record *s)
{
	s->target[0] = s->receiver[0] = '\0';
	s->timeout_s = 0;
}

static void note_failure(struct change *c, const char *text)
{
	struct service_failure failure = {clock_wall(c->g->c->env->clock).v / SEC_NS};

	memcpy(failure.machine, c->service.owner, sizeof(failure.machine));
	snprintf(failure.text, sizeof(failure.text), "%s", text);
	service_failure_put(&c->draft.cursor, c->r->name, &failure);
}

/* Gives the service and its volumes to the runner, or with NULL to nobody. */
static int set_owner(struct change *c, const struct service_runner *runner)
{
	struct service_record *s = &c->service;
	struct holder holder;

	if (is_migrating(s)) {
		if (c->args->failure[0] == '\0')
			note_failure(c, "it lost the guest during a live move");
		end_move(s);
	}
	snprintf(s->owner, sizeof(s->owner), "%s", runner != NULL ? runner->machine : "");
	snprintf(s->instance, sizeof(s->instance), "%s", runner != NULL ? runner->instance : "");
	s->since_s = clock_wall(c->g->c->env->clock).v / SEC_NS;
	for (uint32_t i = 0; i < s->volumes.count; i++) {
		struct volume *v = service_volume(c->g, s, i);

		/* A holder that an administrator has added stays.  Ours then ends with the next takeover. */
		if (v == NULL || (runner == NULL && !has_only_service_holds(v)))
			continue;
		service_holder(s, SERVICE_OWNER, &holder);
		if (runner != NULL)
			holder_issue_token(v, &holder);
		fence_record_holder(&c->draft, v, runner != NULL ? &holder : NULL);
		c->fenced[i] = v;
	}
	return service_restart_clock(c->g, s, false);
}

static int take(struct change *c)
{
	struct service_record *s = &c->service;
	const struct service_runner *runner = &c->args->runner;
	char obstacle[FACT_TEXT_BYTES];
	uint64_t vacant_ms;

	if (service_names_find(&s->machines, runner->machine) < 0)
		return refuse(c, -ERR_INVALID, "%s is not one of its machines", runner->machine);
	if (s->stopped)
		return refuse(c, -ERR_IN_USE, "it is stopped");
	if (service_obstacle(c->g, s, obstacle))
		return refuse(c, -ERR_IN_USE, "%s", obstacle);
	if (s->generation != c->args->generation ||
	    !service_is_vacant(c->g, s, c->args->after_ms, &vacant_ms))
		return refuse(c, -ERR_IN_USE, "another machine has it");
	if (s->owner[0] != '\0')
		announce(c, "starts on %s; %s was silent, and is fenced", runner->machine,
			 s->owner);
	else
		announce(c, "starts on %s", runner->machine);
	s->generation++;
	s->after_ms = c->args->after_ms;
	s->target[0] = '\0';
	return set_owner(c, runner);
}

static int release(struct change *c)
{
	struct service_record *s = &c->service;

	if (!service_is_owner(s, &c->args->runner) || s->generation != c->args->generation)
		return 0;
	announce(c, "has stopped on %s", s->owner);
	if (c->args->restart && s->target[0] == '\0')
		memcpy(s->target, s->owner, sizeof(s->target));
	if (c->args->failure[0] != '\0') {
		note_failure(c, c->args->failure);
		s->failures += s->failures < UINT32_MAX;
		announce(c, "has failed on %s; 'twinshore service list' says why", s->owner);
	}
	return set_owner(c, NULL);
}

/* A move must not wait for its target, and surprise everybody when that returns. */
static int report(struct change *c)
{
	struct service_record *s = &c->service;
	const struct service_runner *target = service_live_runner(c->g, s, s->target);

	if (is_migrating(s))
		return 0; /* the owner watches the target */
	if (s->target[0] != '\0' && service_runners_are_known(c->g) && target == NULL) {
		announce(c, "does not move to %s, which is silent", s->target);
		s->target[0] = '\0';
	} else if (target != NULL && target->unfit && target->phase == PHASE(BACKOFF)) {
		announce(c, "does not move to %s, which has a fault", s->target);
		s->target[0] = '\0';
	} else if (c->args->stable && s->failures != 0 && service_is_owner(s, &c->args->runner)) {
		announce(c, "has recovered from its failures");
		s->failures = 0;
	}
	return 0;
}

static int check_volume(struct change *c, uint32_t index)
{
	const char *name = c->service.volumes.items[index];
	const struct volume *v = service_volume(c->g, &c->service, index);
	struct service_record other;
	struct label_range range;

	if (v == NULL)
		return refuse(c, -ERR_NOT_FOUND, "group %s has no volume %s", c->r->group, name);
	if (service_find_by_volume(c->g, name, &other))
		return refuse(c, -ERR_IN_USE, "volume %s belongs to service %s", name,
			      other.volumes.items[0]);
	range = label_set_range(labels_of(c->g), &v->uuid, "");
	for (uint32_t i = range.begin; i < range.end; i++)
		if (label_is_of_kubernetes(labels_of(c->g)->items[i]->key))
			return refuse(c, -ERR_IN_USE, "volume %s belongs to Kubernetes", name);
	return 0;
}

static int create(struct change *c)
{
	struct service_record *s = &c->service;
	char obstacle[FACT_TEXT_BYTES];
	int rc = 0;

	*s = (struct service_record){
		.group = c->g->uuid, .after_ms = c->args->after_ms, .volumes = c->args->volumes};
	for (uint32_t i = 0; rc == 0 && i < s->volumes.count; i++)
		rc = check_volume(c, i);
	if (rc < 0)
		return rc;
	if (service_obstacle(c->g, s, obstacle))
		return refuse(c, -ERR_IN_USE, "%s", obstacle);
	return service_restart_clock(c->g, s, true);
}

static int add(struct change *c)
{
	struct service_record *s = &c->service;
	const struct service_runner *runner = &c->args->runner;
	const struct service_runner *known = service_live_runner(c->g, s, runner->machine);

	if (memcmp(&s->volumes, &c->args->volumes, sizeof(s->volumes)) != 0) {
		c->r->hint =
			"Give each machine the same volumes, in the same order. 'twinshore service list --json' shows them.";
		return refuse(c, -ERR_EXISTS, "it has other volumes on its other machines");
	}
	if (known != NULL && strcmp(known->instance, runner->instance) != 0 &&
	    service_names_find(&s->machines, runner->machine) >= 0) {
		c->r->hint = "Choose another name with --machine.";
		return refuse(c, -ERR_EXISTS, "another machine is already named %s",
			      runner->machine);
	}
	if (service_names_find(&s->machines, runner->machine) >= 0)
		return 0;
	if (s->machines.count == SERVICE_MACHINES_MAX)
		return refuse(c, -ERR_INVALID, "the limit is %u machines", SERVICE_MACHINES_MAX);
	memcpy(s->machines.items[s->machines.count++], runner->machine, sizeof(runner->machine));
	return announce(c, "may run on %s", runner->machine);
}

static int remove_machine(struct change *c)
{
	struct service_record *s = &c->service;
	const char *machine = c->args->runner.machine;
	int at = service_names_find(&s->machines, machine);
	bool owns = strcmp(s->owner, machine) == 0;
	uint64_t vacant_ms;

	if (at < 0)
		return refuse(c, -ERR_NOT_FOUND, "%s is not one of its machines", machine);
	if (owns && !service_is_vacant(c->g, s, 0, &vacant_ms)) {
		c->r->hint =
			"Run 'twinshore service remove' on that machine, or move or stop the service first.";
		return refuse(c, -ERR_IN_USE, "it runs on %s", machine);
	}
	if (is_migrating(s) && strcmp(s->target, machine) == 0)
		return refuse(c, -ERR_IN_USE, "it is moving live to %s", machine);
	s->machines.count--;
	memmove(s->machines.items[at], s->machines.items[at + 1],
		(s->machines.count - (uint32_t)at) * sizeof(s->machines.items[0]));
	if (strcmp(s->target, machine) == 0)
		s->target[0] = '\0';
	announce(c, "may no longer run on %s", machine);
	return owns ? set_owner(c, NULL) : 0;
}

/* --- live moves --- */

/* A site that is down may be old too.  It would take the move for a cold one, which is safe. */
static const char *old_site(const struct group *g)
{
	for (uint32_t i = 0; i < g->view.site_count; i++) {
		const struct peer_site *peer = conductor_peer(g->c, g->view.site[i].id);

		if (g->view.site[i].id != g->c->o.site && peer != nullptr && peer->seen &&
		    !level_at_least(peer->level, LEVEL_LIVE_MOVE))
			return conductor_site_name(g->c, g->view.site[i].id);
	}
	return nullptr;
}

static int check_live(struct change *c, const struct service_runner *owner,
		      const struct service_runner *target)
{
	bool waits = clock_now(c->g->c->env->clock).v < request_state(c->r)->began.v + SETTLE_NS;
	struct holder holds[SERVICE_VOLUMES_MAX];
	char obstacle[FACT_TEXT_BYTES];

	c->r->hint = "With --cold, the guest shuts down and boots again.";
	if (!owner->live || !target->live)
		return refuse(
			c, -ERR_REFUSED,
			"%s has it without --live, or its runner is from " LEVEL_OLDEST_RELEASE,
			owner->live ? target->machine : owner->machine);
	if (old_site(c->g) != nullptr)
		return refuse(c, -ERR_REFUSED, "site %s runs " LEVEL_OLDEST_RELEASE,
			      old_site(c->g));
	if (service_obstacle(c->g, &c->service, obstacle))
		return refuse(c, -ERR_IN_USE, "%s", obstacle);
	for (uint32_t i = 0; i < c->service.volumes.count; i++)
		if (service_volume(c->g, &c->service, i)->options.exclusive == EXCLUSIVE_ON)
			return refuse(c, -ERR_REFUSED,
				      "volume %s has --exclusive on, which admits only one machine",
				      c->service.volumes.items[i]);
	if (owner->phase != PHASE(RUNNING) && owner->unfit)
		return refuse(c, -ERR_REFUSED, "it is failing on %s: %s", owner->machine,
			      owner->reason);
	if (owner->phase != PHASE(RUNNING) || c->service.target[0] != '\0' ||
	    !service_holds(c->g, &c->service, SERVICE_OWNER, holds))
		return refuse(c, waits && !owner->unfit ? -ERR_AGAIN : -ERR_REFUSED,
			      "the guest is not running on %s", owner->machine);
	if (target->phase != PHASE(STANDBY) && target->phase != PHASE(BACKOFF))
		return refuse(c, waits ? -ERR_AGAIN : -ERR_REFUSED, "%s is still stopping it",
			      target->machine);
	return 0;
}

static int invite(struct change *c, const struct service_runner *target)
{
	struct service_record *s = &c->service;
	struct holder holder;

	s->generation++;
	s->timeout_s =
		c->args->timeout_s != 0 ? c->args->timeout_s : SERVICE_MOVE_TIMEOUT_S_DEFAULT;
	memcpy(s->target, target->machine, sizeof(s->target));
	memcpy(s->receiver, target->instance, sizeof(s->receiver));
	service_holder(s, SERVICE_RECEIVER, &holder);
	for (uint32_t i = 0; i < s->volumes.count; i++) {
		struct volume *v = service_volume(c->g, s, i);

		assert(v != nullptr); /* the owner holds it */
		holder_issue_token(v, &holder);
		holders_put_add(&c->draft.cursor, labels_of(c->g), &v->uuid, &holder);
	}
	return announce(c, "is to move live to %s", s->target);
}

/* The other party keeps its tokens and its connections. */
static void end_holds(struct change *c, enum service_party party)
{
	const struct label_set *labels = labels_of(c->g);
	struct holder own;

	service_holder(&c->service, party, &own);
	for (uint32_t i = 0; i < c->service.volumes.count; i++) {
		struct volume *v = service_volume(c->g, &c->service, i);
		int slot = v != nullptr
				   ? holders_find_node(labels, &v->uuid, own.node, &c->revoked[i])
				   : -1;

		if (slot < 0)
			continue;
		if (holders_count(labels, &v->uuid) > 1)
			holders_put_remove(&c->draft.cursor, labels, &v->uuid, (uint32_t)slot);
		else
			fence_record_holder(&c->draft, v, nullptr);
		c->fenced[i] = v;
	}
}

/* A commit becomes a cancellation if an administrator has revoked the target's holds. */
static int settle(struct change *c)
{
	struct service_record *s = &c->service;
	struct holder holds[SERVICE_VOLUMES_MAX];
	bool commits = c->args->action == ACTION(COMMIT);

	if (!is_migrating(s) || !service_is_owner(s, &c->args->runner) ||
	    s->generation != c->args->generation)
		return 0;
	if (!commits || !service_holds(c->g, s, SERVICE_RECEIVER, holds)) {
		announce(c, "does not move to %s; 'twinshore service list' says why", s->target);
		note_failure(
			c,
			commits ? "the target of a live move lost its holds, so the guest boots again"
				: c->args->failure);
		end_holds(c, SERVICE_RECEIVER);
		end_move(s);
		return 0;
	}
	announce(c, "has moved live to %s", s->target);
	end_holds(c, SERVICE_OWNER);
	s->generation++;
	s->since_s = clock_wall(c->g->c->env->clock).v / SEC_NS;
	memcpy(s->owner, s->target, sizeof(s->owner));
	memcpy(s->instance, s->receiver, sizeof(s->instance));
	end_move(s);
	return service_restart_clock(c->g, s, false);
}

static int recall(struct change *c)
{
	if (c->service.timeout_s == 0)
		return 0;
	c->service.timeout_s = 0;
	return announce(c, "is to stay on %s", c->service.owner);
}

/* --- commands --- */

static int move(struct change *c)
{
	struct service_record *s = &c->service;
	const char *machine = c->args->runner.machine;
	const struct service_runner *runner = service_live_runner(c->g, s, machine);
	const char *target = runner != NULL && service_is_owner(s, runner) ? "" : machine;
	const struct service_runner *owner = service_live_runner(c->g, s, s->owner);
	int rc;

	c->r->hint = "See 'twinshore service list'.";
	if (service_names_find(&s->machines, machine) < 0)
		return refuse(c, -ERR_NOT_FOUND, "%s is not one of its machines", machine);
	if (s->stopped)
		return refuse(c, -ERR_INVALID,
			      "it is stopped; run 'twinshore service start' first");
	if (is_migrating(s) && strcmp(s->owner, machine) == 0)
		return recall(c);
	if (is_migrating(s) && (c->args->cold || strcmp(s->target, machine) != 0)) {
		c->r->hint = "To cancel that, move it to the machine on which it runs.";
		return refuse(c, -ERR_IN_USE, "it is moving live to %s", s->target);
	}
	if (is_migrating(s))
		return 0;
	if (runner == NULL)
		return refuse(c, service_runners_are_known(c->g) ? -ERR_FAILED : -ERR_AGAIN,
			      "%s is silent", machine);
	if (s->maintenance_due_s != 0)
		return refuse(c, -ERR_IN_USE, "it is in maintenance");
	if (runner->unfit && target[0] != '\0')
		return refuse(c, -ERR_FAILED, "%s is unfit: %s", machine, runner->reason);
	if (strcmp(s->target, target) == 0)
		return 0;
	/* A guest whose machine is silent can only boot elsewhere, but a new primary may just not have heard it yet. */
	if (!c->args->cold && target[0] != '\0' && s->owner[0] != '\0') {
		if (owner == nullptr && runner->live && !service_runners_are_known(c->g))
			return refuse(c, -ERR_AGAIN, "%s is silent", s->owner);
		if (owner != nullptr && service_is_owner(s, owner) &&
		    (owner->live || runner->live)) {
			rc = check_live(c, owner, runner);
			return rc < 0 ? rc : invite(c, runner);
		}
	}
	snprintf(s->target, sizeof(s->target), "%s", target);
	return announce(c, "is to run on %s", machine);
}

static int stop(struct change *c)
{
	struct service_record *s = &c->service;
	uint64_t vacant_ms;
	bool fences = s->owner[0] != '\0' && service_is_vacant(c->g, s, 0, &vacant_ms);

	if (s->stopped && !fences)
		return 0;
	s->stopped = true;
	if (!is_migrating(s)) /* or else the owner cancels the move first */
		end_move(s);
	if (!fences)
		return announce(c, "is to stop");
	announce(c, "is stopped; %s was silent, and is fenced", s->owner);
	return set_owner(c, NULL);
}

static int start(struct change *c)
{
	struct service_record *s = &c->service;
	bool was_stopped = s->stopped;

	if (!was_stopped && s->failures == 0)
		return 0;
	s->stopped = false;
	s->failures = 0;
	announce(c, "is to start");
	return was_stopped && s->owner[0] == '\0' ? service_restart_clock(c->g, s, true) : 0;
}

static int maintain(struct change *c)
{
	struct service_record *s = &c->service;
	int rc;

	if (c->args->maintenance_s == 0) {
		rc = s->maintenance_due_s != 0 ? announce(c, "leaves maintenance") : 0;
		s->maintenance_due_s = 0;
		return rc;
	}
	if (is_migrating(s))
		return refuse(c, -ERR_IN_USE, "it is moving live to %s", s->target);
	s->maintenance_due_s = clock_wall(c->g->c->env->clock).v / SEC_NS + c->args->maintenance_s;
	return announce(c, "is in maintenance");
}

static int check_caller(struct change *c)
{
	struct volume_client client = {0};

	memcpy(client.peer, c->r->peer, sizeof(client.peer));
	if (c->r->excluded && c->r->caller.role == ADMIN_ROLE_VIEWER) {
		c->r->hint = "Use another certificate, or the site's Unix socket.";
		return refuse(c, -ERR_PERMISSION,
			      "it requires the role operator, but '%s' has the role viewer",
			      c->r->caller.name);
	}
	if (c->r->excluded) {
		c->r->hint =
			"Admit it with 'twinshore allow add', or in the group's or the site's own list.";
		return refuse(c, -ERR_PERMISSION, "the certificate '%s' may not write to group %s",
			      c->r->caller.name, c->r->group);
	}
	/* An administrator may stop or move a service from a denied address. */
	if (fence_denies(c->g, &client) &&
	    (c->r->caller.role < ADMIN_ROLE_OPERATOR || c->args->runner.instance[0] != '\0'))
		return refuse(c, -ERR_PERMISSION, "this machine is in the deny list of group %s",
			      c->r->group);
	return 0;
}

static const struct {
	int (*run)(struct change *c);
} handlers[] = {
	[ACTION(REPORT)] = {report},
	[ACTION(TAKE)] = {take},
	[ACTION(RELEASE)] = {release},
	[ACTION(ADD)] = {add},
	[ACTION(REMOVE)] = {remove_machine},
	[ACTION(MOVE)] = {move},
	[ACTION(STOP)] = {stop},
	[ACTION(START)] = {start},
	[ACTION(MAINTAIN)] = {maintain},
	[ACTION(COMMIT)] = {settle},
	[ACTION(CANCEL)] = {settle},
	[ACTION(RECALL)] = {recall},
};

static int decide(struct change *c)
{
	Adm__ServiceRequest__Action action = c->args->action;
	int rc = check_caller(c);

	if (rc < 0 && action == ACTION(REPORT) &&
	    service_record_get(labels_of(c->g), &c->g->uuid, c->r->name, &c->service))
		service_exclude(c->g, &c->service, &c->args->runner);
	if (rc < 0 || action == ACTION(QUERY))
		return rc;
	if (!service_record_get(labels_of(c->g), &c->g->uuid, c->r->name, &c->service)) {
		if (action == ACTION(REPORT))
			return 0; /* the reply says so */
		rc = action == ACTION(ADD) ? create(c)
					   : refuse(c, -ERR_NOT_FOUND, "there is no such service");
		if (rc < 0)
			return rc;
	}
	memcpy(c->args->from, c->service.owner, sizeof(c->args->from));
	return handlers[action].run(c);
}

static int submit(struct conductor_request *r, struct group *g)
{
	struct change c = {r, service_args(r), g};
	int rc;

	c.args->event[0] = '\0';
	draft_begin(&c.draft, RECORD_LABEL, OBJECT_GROUP, NULL);
	rc = decide(&c);
	if (rc < 0 || c.args->event[0] == '\0')
		return rc;
	memcpy(c.args->to, c.service.owner, sizeof(c.args->to));
	service_record_put(&c.draft.cursor, &c.service);
	rc = draft_finish(r, g, &c.draft, REQ_WRITTEN);
	for (uint32_t i = 0; i < SERVICE_VOLUMES_MAX && request_state(r)->phase == REQ_WRITTEN; i++)
		if (c.fenced[i] != NULL && c.revoked[i].token[0] != '\0')
			fence_holder(c.fenced[i], c.revoked[i].token);
		else if (c.fenced[i] != NULL)
			fence_volume(c.fenced[i]);
	return rc;
}

static bool is_from_runner(const struct service_args *a)
{
	return (a->action >= ACTION(REPORT) && a->action <= ACTION(RELEASE)) ||
	       a->action == ACTION(COMMIT) || a->action == ACTION(CANCEL);
}

/*
 * From these the runner sees that its application waits for the storage.  Overwrites can pass a write that waits for
 * space, and reads can pass any write, so neither counts as progress then.
 */
static void add_activity(const struct volume *v, Adm__ServiceReply *m)
{
	const struct group_io *io = &v->g->io;
	bool only_reads = io->waiting_count == 0 && list_empty(&io->queued.entries) &&
			  list_empty(&io->flights) && list_empty(&io->unstable);

	LIST_FOR_EACH(link, &v->clients) {
		const struct volume_client *client = container_of(link, struct volume_client, link);

		m->io_pending |= client->in_flight != 0 || client->awaits_server;
		if (io->waiting_count == 0)
			m->written_bytes += client->done[VOLUME_WRITE].bytes;
		if (only_reads)
			m->written_bytes += client->done[VOLUME_READ].bytes;
	}
}

static void grant_lease(const struct group *g, const struct service_record *s,
			struct service_args *a)
{
	struct holder holds[SERVICE_VOLUMES_MAX];
	Adm__ServiceReply *m = &a->reply;

	if (!service_holds(g, s, m->owner ? SERVICE_OWNER : SERVICE_RECEIVER, holds))
		return;
	m->lease_ms = s->after_ms;
	for (uint32_t i = 0; i < s->volumes.count; i++) {
		memcpy(a->tokens[i], holds[i].token, sizeof(a->tokens[i]));
		add_activity(service_volume(g, s, i), m);
		m->silent_ms = max_u64(m->silent_ms,
				       silence_ns(service_volume(g, s, i), holds[i].token) / MS_NS);
	}
	m->n_tokens = s->volumes.count;
}

/* The reply is sent in a later step, so it gets its facts in this one, which renews the lease. */
static int conclude(struct conductor_request *r, struct group *g)
{
	struct service_args *a = service_args(r);
	Adm__ServiceReply *m = &a->reply;
	char obstacle[FACT_TEXT_BYTES];
	struct service_record s;

	adm__service_reply__init(m);
	m->epoch = g->open_epoch;
	m->allows_live = old_site(g) == nullptr;
	uuid_format(&g->uuid, a->group_uuid);
	if (!service_record_get(labels_of(g), &g->uuid, r->name, &s) || !is_from_runner(a))
		return 0;
	m->generation = s.generation;
	m->member = service_names_find(&s.machines, a->runner.machine) >= 0;
	m->owner = service_is_owner(&s, &a->runner);
	m->available = service_is_vacant(g, &s, a->after_ms, &m->available_ms) && !s.stopped &&
		       !service_obstacle(g, &s, obstacle);
	m->distant = service_is_distant(g, &a->runner);
	m->yields = service_yields(g, &s, &a->runner);
	if (m->owner || service_is_receiver(&s, &a->runner))
		grant_lease(g, &s, a);
	return service_hear(g, &s, &a->runner);
}

/* No record is in flight, so the labels are the newest that any site has. */
static bool is_settled(const struct group *g)
{
	return g->catalog.volumes_at.v == UINT64_MAX && group_is_current(g);
}

static int request_service(struct conductor_request *r)
{
	struct service_args *a = service_args(r);
	struct group *g = request_group(r);
	int rc;

	if (request_state(r)->phase != REQ_WRITTEN) {
		rc = request_group_refusal(r, g, r->group);
		if (rc == 0)
			rc = is_settled(g) ? submit(r, g) : -ERR_AGAIN;
		return rc == 0 ? conclude(r, g) : rc;
	}
	rc = request_committed(r, g, "twinshore service list");
	if (rc == 0 && a->event[0] != '\0') {
		conductor_event(r->c, EVENT_SERVICE, g, a->from, a->to, 0, 0, "service %s %s",
				r->name, a->event);
		a->event[0] = '\0';
	}
	if (rc == 0)
		rc = fence_progress(g) || !is_settled(g) ? -ERR_AGAIN : conclude(r, g);
	return rc;
}

static void reply_service(struct conductor_request *r, struct reply *reply)
{
	struct service_args *a = service_args(r);
	const struct group *g = request_group(r);
	char *tokens[SERVICE_VOLUMES_MAX];
	Adm__ServiceReply m = a->reply;
	struct service_report report;

	if (g != NULL && group_replica(g) != NULL &&
	    service_record_get(labels_of(g), &g->uuid, r->name, &report.record)) {
		service_report_fill(g, &report);
		m.service = &report.message;
	}
	for (size_t i = 0; i < m.n_tokens; i++)
		tokens[i] = a->tokens[i];
	m.tokens = tokens;
	m.group_uuid = a->group_uuid;
	reply->send(reply, ADM__RESPONSE__BODY_SERVICE, &m.base);
}

REQUEST_KIND(REQUEST_SERVICE, "service_args", request_service, .reply = reply_service,
	     .writes_record = true);

static bool take_runner(struct conductor_request *r, const Adm__ServiceRequest *m)
{
	struct service_args *a = service_args(r);

	snprintf(a->runner.instance, sizeof(a->runner.instance), "%s", m->instance);
	a->runner.phase = m->phase;
	a->runner.unfit = m->unfit;
	a->runner.in_maintenance = m->in_maintenance;
	a->runner.off_site = m->off_site;
	a->runner.live = m->live;
	a->runner.sent_percent = (uint8_t)min_u64(m->sent_percent, 100);
	snprintf(a->runner.reason, sizeof(a->runner.reason), "%s", m->reason);
	snprintf(a->runner.options, sizeof(a->runner.options), "%s", m->options);
	a->after_ms = m->after_ms;
	return request_require(r,
			       label_value_is_valid(a->runner.reason) &&
				       label_value_is_valid(a->runner.options),
			       "invalid reason or options: expected one line of text") &&
	       request_require(r,
			       strlen(m->instance) == SERVICE_INSTANCE_BYTES &&
				       strspn(m->instance, "0123456789abcdef") ==
					       SERVICE_INSTANCE_BYTES,
			       "invalid instance: expected 12 hexadecimal digits") &&
	       request_require(r,
			       m->after_ms >= SERVICE_AFTER_MS_MIN &&
				       m->after_ms <= SERVICE_AFTER_MS_MAX,
			       "invalid time before a takeover: expected 5s to 1h") &&
	       request_take_site(r, m->near, a->runner.near);
}

static bool take_volumes(struct conductor_request *r, const Adm__ServiceRequest *m)
{
	struct service_names *volumes = &service_args(r)->volumes;

	if (!request_require(r, m->n_volumes < SERVICE_VOLUMES_MAX,
			     "a service has at most 4 volumes"))
		return false;
	snprintf(volumes->items[volumes->count++], sizeof(volumes->items[0]), "%s", r->name);
	for (size_t i = 0; i < m->n_volumes; i++)
		if (!request_require(r, service_names_find(volumes, m->volumes[i]) < 0,
				     "a volume of the service is named twice") ||
		    !request_take_name(r, "volume", m->volumes[i],
				       volumes->items[volumes->count++]))
			return false;
	return true;
}

bool command_service_change(struct conductor_request *r, const Adm__ServiceRequest *m)
{
	struct service_args *a = service_args(request_of_kind(r, REQUEST_SERVICE));
	bool has_machine = m->action != ACTION(QUERY) && m->action < ACTION(STOP);

	a->action = m->action;
	a->generation = m->generation;
	a->restart = m->restart;
	a->stable = m->stable;
	a->maintenance_s = m->maintenance_s;
	a->cold = m->cold;
	a->timeout_s = m->timeout_s;
	snprintf(a->failure, sizeof(a->failure), "%s", m->failure);
	return request_require(r, (uint32_t)m->action <= ACTION(RECALL),
			       "this action on a service is not available in this version") &&
	       request_require(r,
			       strlen(m->failure) <= SERVICE_FAILURE_BYTES_MAX &&
				       label_value_is_valid(m->failure),
			       "invalid failure: use at most 255 bytes of text") &&
	       request_take_name(r, "volume", m->volume, r->name) && take_volumes(r, m) &&
	       (!(has_machine || is_from_runner(a)) ||
		request_take_name(r, "machine", m->machine, a->runner.machine)) &&
	       (!(is_from_runner(a) || m->action == ACTION(ADD)) || take_runner(r, m));
}

/* These are too frequent for the audit log, which must have all others. */
bool command_service_report(struct conductor_request *r, const Adm__ServiceRequest *m)
{
	return command_service_change(r, m) &&
	       request_require(r, m->action <= ACTION(REPORT),
			       "this action on a service needs the request service_change");
}
