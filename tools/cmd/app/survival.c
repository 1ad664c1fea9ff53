/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What is left of an application when its cluster is lost.
 *
 * A cluster is lost together with the sites that it runs, or that its driver calls local.  A replica counts
 * if it is at another site and has been filled.  A backup counts if it contains the captured objects, and it
 * is called a standby if the other cluster follows it.  Pairing promises that applications can fail over, so
 * in a paired cluster, one that no schedule or replica carries away is not protected.
 */
#include "tools/cmd/app/survival.h"

/* As in the driver, a site that is not listed is local unless synchronous sites are also elsewhere. */
static bool is_local(const struct pool *pool, const char *name, bool synchronous)
{
	const struct site *listed = site_named(pool, name);
	bool local = synchronous && pool->marks_local && pool->n_sites > 1;

	for (size_t i = 0; i < pool->n_sites; i++)
		local = local && pool->sites[i]->local != pool->sites[i]->async;
	return listed != NULL ? listed->local : local;
}

/* Another cluster does not know the owner's local sites, so it relies only on its own. */
static bool site_survives(const struct survival_facts *f, const char *site, bool synchronous)
{
	if (f->is_hosted && site_named(f->pool, site) != NULL)
		return !f->is_owner;
	if (f->is_owner)
		return !is_local(f->pool, site, synchronous);
	return f->pool->marks_local ? is_local(f->pool, site, synchronous) : f->status->n_peers > 0;
}

static bool is_filled(const Adm__Group *status, const Adm__Peer *peer)
{
	if (ts_peer_mode(peer) == TS_MODE_SNAPSHOT)
		return is_set(peer->shipped_name) || peer->recovery_time_ns != 0;
	return ts_group_has_in_sync(status, peer->site) || peer->durable_known ||
	       peer->recovery_time_ns != 0;
}

static bool has_replica(const struct survival_facts *f)
{
	if (site_survives(f, f->site, true))
		return true;
	for (size_t i = 0; i < f->status->n_peers; i++) {
		const Adm__Peer *peer = f->status->peers[i];

		if (is_filled(f->status, peer) &&
		    site_survives(f, peer->site, ts_peer_mode(peer) == TS_MODE_SYNC))
			return true;
	}
	return false;
}

struct backups {
	bool usable, scheduled; /* in any target */
	bool followed;		/* a usable one is in the target of the group's pairing */
	bool renewed;		/* a schedule has made a usable one */
};

static struct backups backups_of(const struct survival_facts *f)
{
	/* A pairing stays with the name under which it began. */
	bool renamed = is_set(f->pairing.group) && !equal(f->pairing.group, f->status->name);
	struct backups b = {0};

	for (size_t i = 0; i < f->status->n_tasks; i++) {
		const Adm__ProtectTask *t = f->status->tasks[i];
		bool usable = t->point_s > f->without_objects_s;
		bool scheduled = is_set(t->policy) && !t->paused;

		if (!equal(t->kind, "backup"))
			continue;
		b.usable |= usable;
		b.scheduled |= scheduled;
		b.renewed |= usable && scheduled;
		b.followed |= usable && !renamed && f->pairing.role != STANDBY_UNPAIRED &&
			      f->pairing.generation != 0 && equal(t->target, f->pairing.target);
	}
	return b;
}

struct survival survival_of(const struct survival_facts *f)
{
	const char *target =
		f->pairing.role != STANDBY_UNPAIRED ? f->pairing.target : f->paired_target;
	struct backups b = backups_of(f);
	struct survival s = {b.followed ? "standby" : b.usable ? "backup" : "none", "", ""};

	if (f->pairing.role == STANDBY_FOLLOWER && is_set(f->pairing.snapshot))
		return (struct survival){"standby", "", ""};
	if (f->pairing.role != STANDBY_FOLLOWER && has_replica(f))
		return (struct survival){"replica", "", ""};
	if (!is_set(target))
		return s;
	if (!b.scheduled) {
		s.state = "unprotected";
		s.remark = format(
			"its changes do not leave this cluster, because no running schedule backs up group %s to target %s; add a schedule whose selector matches the group",
			f->status->name, target);
	} else if (!b.renewed) {
		s.state = "pending";
		s.remark = "no scheduled backup contains its objects yet";
	} else if (!b.followed) {
		s.remark = format(
			"warning: no standby follows it through target %s, so it can be restored but cannot fail over",
			target);
	}
	return s;
}
