/* SPDX-License-Identifier: Apache-2.0 */
/*
 * An administrator who does only what he is advised.
 *
 * A pair with default settings has two groups.  Each has a database, which writes all the time, and a volume that is
 * rewritten in bulk.  A storm draws copies into scratch volumes that fill the stores, their interruption and deletion,
 * first audits, cut links, hangs and reboots.  One site may also lose a map page or its disk.
 *
 * Then the faults stop, and the administrator applies the remedies of each site's findings.  He deletes only scratch
 * volumes and branches, and grows a store only if the other volumes do not fit.  Within a bound, every writer must
 * write, and no site may report anything but low space.  The clients' oracles then check both copies.
 */
#include "tests/sim/obedient.h"

#include <stdio.h>

#include "engine/base/err.h"
#include "engine/base/saturate.h"
#include "engine/shard/diagnosis/group.h"
#include "engine/store/admission.h"
#include "engine/store/audit.h"
#include "proto/deleted.h"
#include "tests/sim/cluster_run.h"
#include "tests/sim/lasting_fault.h"

constexpr uint32_t GROUPS = 2;
constexpr uint32_t SCRATCH_MAX = 8;
constexpr uint32_t EVENTS = 14;
constexpr uint32_t COMMANDS_MAX = 40;
constexpr uint64_t MIB = 1 << 20;
constexpr uint64_t STORE_BYTES = 96 * MIB;
constexpr uint64_t DATABASE_BYTES = 4 * MIB;
constexpr uint64_t STEADY_NS = 5 * SEC_NS; /* the engine's own remedies come first */
constexpr uint64_t PATIENCE_NS =
	150 * SEC_NS; /* after a command; a full replica retries once a minute */

enum {
	INTERRUPTED,
	KEPT,
	AUDITS,
	CUTS,
	LOST_PAGES,
	DEAD_DISKS,
	DELETED,
	DISCONNECTED,
	GROWN,
	IN_PLACE,
	REPLACED,
	SWITCHED,
	KINDS
};
static_assert(KINDS == OBEDIENT_KINDS);

struct writer {
	struct run_group *group;
	char volume[8];
	struct client *client;
	bool is_deleted;
};

struct scene {
	struct cluster_run *r;
	struct pool *p;
	struct lasting_faults faults;
	struct runner_kind *kinds;
	struct writer bulk[GROUPS], scratch[SCRATCH_MAX];
	uint32_t scratch_count;
	uint64_t room_bytes, live_bytes; /* of an empty store; of the volumes that must stay */
	struct pool_node *damaged;	 /* has lost a page or its disk, so the other must stay */
	/* By site and group: since when the same remedy has been the first that he may apply. */
	struct standing {
		enum remedy remedy;
		uint64_t since;
	} standing[2][GROUPS];
};

#define FOR_EACH_SCRATCH(w, s) \
	for (struct writer * (w) = (s)->scratch; (w) < (s)->scratch + (s)->scratch_count; (w)++)

void obedient_name_kinds(struct runner_kind *kinds)
{
	static const char *const names[KINDS] = {
		"interrupted copies", "kept volumes",	     "first audits",
		"cut links",	      "lost pages",	     "dead disks",
		"advised deletions",  "advised disconnects", "advised growths",
		"advised resyncs",    "advised new disks",   "advised switchovers"};

	for (uint32_t i = 0; i < KINDS; i++)
		kinds[i] = (struct runner_kind){names[i], 0, true};
}

static struct conductor_request *begin(struct scene *s, const struct request_kind *kind,
				       const char *group, const char *name)
{
	struct conductor_request *q = pool_request(s->p, kind, group);

	(void)snprintf(q->name, sizeof(q->name), "%s", name);
	q->from_client = true;
	q->cluster_keep_deleted_s = KEEP_DELETED_UNSET;
	return q;
}

static int submit_at_primary(struct scene *s, const struct run_group *g)
{
	return pool_submit(run_primary(s->r, g));
}

static bool run_for(struct scene *s, uint64_t ns)
{
	for (const struct writer *w = s->bulk; w < s->bulk + GROUPS; w++)
		if (client_violation(w->client) != nullptr)
			pool_fail(s->p, "%s", client_violation(w->client));
	return faults_run(&s->faults, ns);
}

/* --- clients --- */

/* Some give up on a request soon, and others wait.  The first group's follow it, as helpers do. */
static bool start_writer(struct scene *s, struct writer *w, uint64_t bytes, bool copies)
{
	struct client_opts o = {.address_count = 2,
				.bytes = bytes,
				.depth = copies ? 16 : 2,
				.think_ns = copies ? 10 * MS_NS : 200 * MS_NS,
				.timeout_ns = (run_draw(s->r, 3) == 0 ? 3 : 40) * SEC_NS,
				.seed = run_draw(s->r, UINT32_MAX),
				.read_percent = 30,
				.align = BLOCK_BYTES,
				.max_bytes = copies ? 128U << 10 : 8U << 10,
				.names_session = w->group == s->r->groups,
				.copies = copies};

	*volume_args(begin(s, REQUEST_VOLUME_CREATE, w->group->name, w->volume)) =
		(struct volume_args){bytes, BLOCK_BYTES};
	if (submit_at_primary(s, w->group) < 0)
		return false;
	for (uint32_t i = 0; i < 2; i++)
		(void)snprintf(o.address[i], sizeof(o.address[i]), "%s", s->p->nodes[i].nbd);
	(void)snprintf(o.name, sizeof(o.name), "%.7s-%s", w->group->name, w->volume);
	(void)snprintf(o.export, sizeof(o.export), "%s/%s", w->group->name, w->volume);
	w->client = client_new(s->p->w, &o);
	client_start(w->client);
	return true;
}

static uint64_t share_of_room(const struct scene *s, uint32_t percent)
{
	return s->room_bytes * percent / 100 / MIB * MIB;
}

static void set_up(struct scene *s)
{
	struct cluster_run *r = s->r;
	uint32_t percent = seed_kind(s->p->w->seed, 6) == 0 ? 110 : 35 + run_draw(r, 35);
	uint32_t large = run_draw(r, GROUPS);

	for (struct run_group *g = r->groups; g < r->groups + GROUPS; g++) {
		(void)snprintf(g->name, sizeof(g->name), "g%u", r->group_count++);
		group_args(begin(s, REQUEST_GROUP_CREATE, g->name, ""))->config =
			(struct vg_config){.copies = 2, .min_isr = 1};
		run_must(&s->p->nodes[run_draw(r, 2)]);
	}
	if (!run_await(r, run_has_copies, "the new groups are in sync"))
		return;
	s->room_bytes = store_writable_bytes(site_store(s->p->nodes->site));
	for (uint32_t i = 0; i < GROUPS; i++) {
		struct writer database = {&r->groups[i], "v"};
		uint64_t bytes = i == large ? share_of_room(s, percent) : DATABASE_BYTES;

		s->bulk[i] = (struct writer){&r->groups[i], "bulk"};
		s->live_bytes += bytes + DATABASE_BYTES;
		if (!start_writer(s, &database, DATABASE_BYTES, false) ||
		    !start_writer(s, &s->bulk[i], bytes, true))
			pool_fail(s->p, "cannot create a volume: %s", s->p->request.text);
		r->groups[i].client = database.client;
		if (!s->p->failed && i == large && run_draw(r, 2) == 0)
			client_quiesce(s->bulk[i].client); /* until the storm */
	}
}

/* --- the storm --- */

static void start_copy(struct scene *s, struct run_group *g)
{
	struct writer *w = &s->scratch[s->scratch_count];

	if (s->scratch_count == SCRATCH_MAX)
		return;
	*w = (struct writer){g};
	(void)snprintf(w->volume, sizeof(w->volume), "s%u", s->scratch_count % SCRATCH_MAX);
	if (start_writer(s, w, share_of_room(s, 20 + run_draw(s->r, 100)), true))
		s->scratch_count++;
}

static int delete_scratch(struct scene *s, struct writer *w)
{
	int rc;

	begin(s, REQUEST_VOLUME_DELETE, w->group->name, w->volume);
	rc = submit_at_primary(s, w->group);
	w->is_deleted = rc == 0 || rc == -ERR_NOT_FOUND;
	if (w->is_deleted)
		client_interrupt(w->client);
	return rc;
}

static void end_copy(struct scene *s, struct writer *w, bool deletes)
{
	if (w->is_deleted)
		return;
	s->kinds[INTERRUPTED].count += !client_has_copied(w->client);
	client_interrupt(w->client);
	if (deletes && run_for(s, 2 * SEC_NS))
		s->kinds[KEPT].count += delete_scratch(s, w) == 0;
}

static bool is_whole(struct scene *s)
{
	FOR_EACH_NODE(n, s->r)
		if (fault_of(&s->faults, n) != FAULT_NONE)
			return false;
	FOR_EACH_GROUP(g, s->r)
		if (!run_has_copies(s->r, g))
			return false;
	return s->damaged == nullptr && !s->p->w->links[0][1].cut;
}

/* Every version of the first leaf of every map; see proto/store.md. */
static void lose_pages(struct scene *s, struct pool_node *n)
{
	static const uint8_t leaf[] = {'T', 'P', 'G', '1', 7, 0}, number[8] = {1};
	uint8_t head[56];

	pool_crash(n, WORLD_CRASH_KILL, 0);
	for (uint64_t off = 0; off < n->disk->disk.bytes; off += BLOCK_BYTES) {
		sim_disk_peek(n->disk, off, head, sizeof(head));
		if (memcmp(head, leaf, sizeof(leaf)) == 0 && memcmp(head + 48, number, 8) == 0)
			sim_disk_flip(n->disk, off + 200, 1);
	}
	n->unaudited = true;
	pool_boot(n);
}

static void damage(struct scene *s, struct pool_node *n, bool whole_disk)
{
	if (!is_whole(s))
		return;
	pool_say(s->p, "%s loses %s", n->name, whole_disk ? "its disk" : "map pages");
	s->damaged = n;
	s->kinds[whole_disk ? DEAD_DISKS : LOST_PAGES].count++;
	if (whole_disk) {
		n->disk->faults.fail_nth = 1;
		n->disk->faults.fail_count = UINT32_MAX;
		n->disk->faults.fail_rc = -ERR_IO;
		return;
	}
	lose_pages(s, n);
	FOR_EACH_GROUP(g, s->r) {
		/* Before the site knows of it. */
		for (uint32_t i = 0; i < 50 && !run_has_copies(s->r, g); i++)
			run_for(s, 100 * MS_NS);
		memcpy(role_args(begin(s, REQUEST_SWITCHOVER, g->name, ""))->site, n->name,
		       sizeof(n->name));
		if (run_draw(s->r, 3) != 0)
			(void)submit_at_primary(s, g);
	}
}

static bool has_dead_disk(const struct pool_node *n)
{
	return n->disk->faults.fail_count != 0;
}

/* A reboot, during which scratch data goes and other data takes its place. */
static void miss_a_deletion(struct scene *s, struct pool_node *n)
{
	fault_set(&s->faults, n, FAULT_DEAD);
	run_for(s, 3 * SEC_NS);
	FOR_EACH_SCRATCH(w, s)
	end_copy(s, w, true);
	for (uint32_t i = 0; i < GROUPS; i++)
		client_resume(s->bulk[i].client);
	run_for(s, 10 * SEC_NS);
	fault_set(&s->faults, n, FAULT_NONE);
}

/* A damaged site that went on alone would have the only copy of some writes, and lack others. */
static void disturb(struct scene *s, struct pool_node *n, uint32_t event)
{
	static const enum fault_kind kinds[] = {FAULT_DEAD, FAULT_ISOLATED, FAULT_HUNG_DISK,
						FAULT_FLAPPING_LINK};

	if (s->damaged != nullptr)
		return;
	if (fault_of(&s->faults, n) != FAULT_NONE) {
		fault_set(&s->faults, n, FAULT_NONE);
	} else if (event == 0) {
		miss_a_deletion(s, n);
	} else if (event == 1) {
		s->kinds[AUDITS].count++;
		pool_crash(n, WORLD_CRASH_KILL, 0);
		n->unaudited = true;
		n->disk->slow = 1 + run_draw(s->r, 100);
		pool_boot(n);
	} else if (event == 2) {
		s->kinds[CUTS].count++;
		run_cut(s->p->nodes, s->p->nodes + 1, !s->p->w->links[0][1].cut);
	} else {
		fault_set(&s->faults, n, kinds[run_draw(s->r, ARRAY_COUNT(kinds))]);
	}
}

static void storm(struct scene *s)
{
	struct cluster_run *r = s->r;
	uint32_t damage_kind = seed_kind(s->p->w->seed, 5), damage_from = run_draw(r, EVENTS / 2);

	for (uint32_t i = 0; i < EVENTS && run_for(s, (500 + run_draw(r, 5000)) * MS_NS); i++) {
		struct pool_node *n = &s->p->nodes[run_draw(r, 2)];
		uint32_t event = run_draw(r, 10), group = run_draw(r, GROUPS);

		if (damage_kind < 2 && i >= damage_from)
			damage(s, n, damage_kind == 0);
		if (event < 4)
			disturb(s, n, event);
		else if (event < 7 || s->scratch_count == 0)
			start_copy(s, &r->groups[group]);
		else if (event < 9)
			end_copy(s, &s->scratch[run_draw(r, s->scratch_count)], event == 7);
		else
			client_resume(s->bulk[group].client);
	}
	FOR_EACH_SCRATCH(w, s)
	end_copy(s, w, false);
	FOR_EACH_SITE(n, r) {
		fault_set(&s->faults, n, FAULT_NONE);
		n->disk->slow = 1;
	}
	run_mend(r);
	for (uint32_t i = 0; i < GROUPS; i++)
		client_resume(s->bulk[i].client);
	pool_say(s->p, "the faults have stopped");
}

/* --- the administrator --- */

static const char *site_name(const void *pool, uint32_t id)
{
	return id != 0 ? ((const struct pool *)pool)->nodes[id - 1].name : "";
}

static bool diagnose(const struct pool_node *n, const struct run_group *g, struct diagnosis *ret)
{
	struct conductor *c = pool_conductor(n);
	struct group_status status;

	diagnosis_init(ret);
	if (c == nullptr || !conductor_group_status(c, conductor_group_index(c, g->name), &status))
		return false;
	diagnose_group(&(struct group_facts){&status, authority_status(site_authority(n->site)),
					     authority_has_quorum(site_authority(n->site)), n->name,
					     site_name, n->pool},
		       ret);
	return true;
}

static struct pool_node *site_of(struct scene *s, const struct remedies *offered)
{
	return &s->p->nodes[strcmp(offered->site, s->p->nodes->name) != 0];
}

static bool has_scratch(const struct scene *s)
{
	for (uint32_t i = 0; i < s->scratch_count; i++)
		if (!s->scratch[i].is_deleted)
			return true;
	return false;
}

/* capacity.md says to leave an eighth free. */
static bool live_data_fits(const struct scene *s, const struct pool_node *n)
{
	return s->live_bytes + n->disk->disk.bytes / 8 <=
	       s->room_bytes + (n->disk->disk.bytes - STORE_BYTES) * 7 / 8;
}

/* The first that his rules allow, or 0.  Deletions and growth are left to the findings that have them. */
static enum remedy choose(struct scene *s, const struct remedies *offered)
{
	unsigned allowed = offered->set & ~(unsigned)REMEDY_READMIT; /* lockout.c does that */

	if (!has_scratch(s))
		allowed &= ~(unsigned)REMEDY_DELETE_DATA;
	if (live_data_fits(s, site_of(s, offered)))
		allowed &= ~(unsigned)REMEDY_GROW_STORE;
	return (enum remedy)(allowed & -allowed);
}

static void disconnect_clients(struct scene *s, const struct writer *w)
{
	for (uint32_t release = 0; release < 2; release++) {
		struct conductor_request *q = begin(s, REQUEST_HOLDER, w->group->name, w->volume);

		q->object = OBJECT_VOLUME;
		q->force = release == 0;
		label_args(q)->release = release != 0;
		(void)snprintf(label_args(q)->holder.node, sizeof(label_args(q)->holder.node), "%s",
			       release == 0 ? "nobody" : "");
		run_must(run_primary(s->r, w->group));
	}
}

static int delete_data(struct scene *s)
{
	int rc = -ERR_NOT_FOUND;

	for (uint32_t i = 0, first = run_draw(s->r, SCRATCH_MAX); i < s->scratch_count && rc < 0;
	     i++) {
		struct writer *w = &s->scratch[(first + i) % s->scratch_count];
		const struct conductor_request *q = &s->p->request;

		if (w->is_deleted)
			continue;
		rc = delete_scratch(s, w);
		if (q->remedies != nullptr && strcmp(q->remedies, REMEDY_DISCONNECT_WORD) == 0) {
			s->kinds[DISCONNECTED].count++;
			disconnect_clients(s, w);
			rc = delete_scratch(s, w);
		}
	}
	return rc;
}

static int replace_disk(struct scene *s, struct pool_node *n)
{
	uint8_t **blank = nullptr;

	if (!has_dead_disk(n))
		return -ERR_INVALID; /* he would see that it works */
	world_crash(n->node, WORLD_CRASH_POWER);
	n->disk->faults = (struct sim_disk_faults){.torn_ppm = n->disk->faults.torn_ppm};
	sim_disk_load_take(n->disk, &blank);
	s->r->restored |= 1U << (n - s->p->nodes);
	world_boot(n->node);
	pool_format_store(n);
	pool_boot(n);
	return 0;
}

static int apply(struct scene *s, struct pool_node *at, const struct run_group *g,
		 const struct remedies *offered, enum remedy remedy)
{
	struct pool_node *n = site_of(s, offered);

	switch (remedy) {
	case REMEDY_DELETE_DATA:
		s->kinds[DELETED].count++;
		return delete_data(s);
	case REMEDY_GROW_STORE:
		s->kinds[GROWN].count++;
		n->disk->grow_max =
			n->disk->disk.bytes + max_u64(offered->missing_bytes / MIB + 1, 16) * MIB;
		grow_args(begin(s, REQUEST_STORE_GROW, "", ""))->bytes = n->disk->grow_max;
		return pool_submit(n);
	case REMEDY_RESYNC_IN_PLACE:
		s->kinds[IN_PLACE].count++;
		begin(s, REQUEST_RESYNC_IN_PLACE, g->name, "");
		return pool_submit(n);
	case REMEDY_REPLACE_STORE:
		s->kinds[REPLACED].count++;
		return replace_disk(s, n);
	case REMEDY_SWITCHOVER:
		s->kinds[SWITCHED].count++;
		memcpy(role_args(begin(s, REQUEST_SWITCHOVER, g->name, ""))->site, n->name,
		       sizeof(n->name));
		return pool_submit(at);
	case REMEDY_READMIT:
		break;
	}
	UNREACHABLE("choose returns no other");
}

/* Faults at both sites can leave one.  It has no acknowledged write, as the clients will verify. */
static bool delete_branch(struct scene *s, struct pool_node *at, const struct run_group *g,
			  const struct diagnosis *d)
{
	struct conductor *c = pool_conductor(at);
	struct group_status status;

	for (const struct finding *f = d->findings; f < d->findings + d->count; f++)
		if (f->cause == CAUSE_BRANCH_KEPT &&
		    conductor_group_status(c, conductor_group_index(c, g->name), &status)) {
			pool_say(s->p, "%s advises for %s: %s", at->name, g->name, f->last_resort);
			begin(s, REQUEST_SNAPSHOT_DELETE, g->name, status.outlook.branch);
			return pool_submit(at) == 0;
		}
	return false;
}

/* True if he has run a command that was accepted. */
static bool consult(struct scene *s, struct pool_node *at, const struct run_group *g)
{
	struct standing *standing = &s->standing[at - s->p->nodes][g - s->r->groups];
	const struct finding *f;
	enum remedy remedy = 0;
	struct diagnosis d;

	(void)diagnose(at, g, &d);
	for (f = d.findings; f < d.findings + d.count; f++)
		if ((remedy = choose(s, &f->remedies)) != 0)
			break;
	if (remedy != standing->remedy)
		*standing = (struct standing){remedy, s->p->w->now};
	if (remedy == 0)
		return delete_branch(s, at, g, &d);
	if (s->p->w->now < standing->since + STEADY_NS)
		return false;
	pool_say(s->p, "%s advises for %s: %s: %s", at->name, g->name, f->text, f->advice);
	standing->since = s->p->w->now;
	if (apply(s, at, g, &f->remedies, remedy) < 0)
		return false;
	memset(s->standing, 0, sizeof(s->standing));
	return true;
}

static bool is_healthy(struct scene *s)
{
	struct store_audit_status audit;
	struct diagnosis d;

	FOR_EACH_GROUP(g, s->r) {
		if (!run_has_copies(s->r, g) ||
		    !client_has_copied(s->bulk[g - s->r->groups].client) ||
		    client_stats(g->client)->last_write_ack + 3 * SEC_NS < s->p->w->now)
			return false;
		FOR_EACH_SITE(n, s->r) {
			if (!diagnose(n, g, &d) || d.count != 0)
				return false;
			store_audit_status(site_store(n->site), &audit);
			if (audit.is_running)
				return false;
		}
	}
	return true;
}

static void report_dead_end(struct scene *s)
{
	char text[sizeof(s->p->what)] = "";
	struct diagnosis d;

	FOR_EACH_GROUP(g, s->r)
		FOR_EACH_SITE(n, s->r) {
			(void)diagnose(n, g, &d);
			for (const struct finding *f = d.findings; f < d.findings + d.count; f++) {
				pool_say(s->p, "%s at %s: %s: %s", g->name, n->name, f->text,
					 f->advice);
				(void)snprintf(text + strlen(text), sizeof(text) - strlen(text),
					       " %.8s at %.8s: %.32s (%.80s);", g->name, n->name,
					       f->name, f->remedies.words);
			}
		}
	pool_fail(s->p, "the advice is a dead end:%s the last answer was: %s", text,
		  s->p->request.text);
}

static void obey(struct scene *s)
{
	uint64_t acted_at = s->p->w->now;
	uint32_t commands = 0;

	while (run_for(s, SEC_NS) && !is_healthy(s)) {
		FOR_EACH_GROUP(g, s->r)
			FOR_EACH_SITE(n, s->r)
				if (consult(s, n, g)) {
					acted_at = s->p->w->now;
					commands++;
				}
		if (commands > COMMANDS_MAX || s->p->w->now > acted_at + PATIENCE_NS)
			report_dead_end(s);
	}
}

/* --- the check --- */

static void read_back(struct scene *s, struct client *c)
{
	uint64_t end = s->p->w->now + PATIENCE_NS;

	client_verify(c);
	while (!client_verified(c) && run_for(s, 100 * MS_NS))
		if (s->p->w->now > end)
			pool_fail(s->p, "%s cannot read its volume", client_name(c));
	run_for(s, MS_NS);
}

static void check_copies(struct scene *s)
{
	FOR_EACH_GROUP(g, s->r)
		for (uint32_t copy = 0; copy < 2 && !s->p->failed; copy++) {
			read_back(s, g->client);
			read_back(s, s->bulk[g - s->r->groups].client);
			if (copy == 1 ||
			    !run_await(s->r, run_has_copies, "the groups stay in sync"))
				break;
			memcpy(role_args(begin(s, REQUEST_SWITCHOVER, g->name, ""))->site,
			       run_peer(s->r, g)->name, sizeof(s->p->nodes->name));
			run_must(run_primary(s->r, g));
		}
}

void obedient_run(uint64_t seed, uint32_t mutant, struct runner_kind *kinds,
		  struct runner_result *result)
{
	struct cluster_run *r = run_open_spec(
		seed, (struct pool_spec){POOL_RAFT, 2, .groups_max = 8, .large_bytes = STORE_BYTES},
		mutant);
	struct scene s = {r, &r->pool, {&r->pool}, kinds};

	set_up(&s);
	if (!r->pool.failed) {
		storm(&s);
		obey(&s);
		check_copies(&s);
	}
	pool_audit(&r->pool, false);
	result->failed = r->pool.failed;
	result->hash ^= r->pool.w->hash;
	result->sim_ns += r->pool.w->now;
	memcpy(result->what, r->pool.what, sizeof(result->what));
	for (uint32_t i = 0; i < GROUPS; i++)
		client_free(&s.bulk[i].client);
	FOR_EACH_SCRATCH(w, &s)
	client_free(&w->client);
	run_close(r);
}
