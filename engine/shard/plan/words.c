/* SPDX-License-Identifier: Apache-2.0 */
/* The decisions of this module as text for status, events and errors. */
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "engine/base/attr.h"
#include "engine/base/size.h"
#include "engine/quorum/rules/move.h"
#include "engine/shard/plan/plan.h"

PRINTF_LIKE(3, 4)
static void append(char *text, size_t bytes, const char *format, ...)
{
	size_t used = strlen(text);
	va_list ap;

	va_start(ap, format);
	vsnprintf(text + used, bytes - used, format, ap);
	va_end(ap);
}

const char *site_mode_word(enum site_mode mode)
{
	static const char *const words[SITE_MODES] = {"normal", "maintenance", "drain"};

	return words[mode];
}

const char *plan_relocation_word(enum vg_relocation_kind kind)
{
	static const char *const words[VG_RELOCATION_KINDS] = {
		[VG_RELOCATION_NONE] = "",
		[VG_RELOCATION_REBUILD] = "rebuild",
		[VG_RELOCATION_MOVE] = "move",
		[VG_RELOCATION_DRAIN] = "drain",
		[VG_RELOCATION_REBALANCE] = "rebalance",
		[VG_RELOCATION_ROLE] = "switchover",
		[VG_RELOCATION_REVERT] = "revert",
	};

	return words[kind];
}

const char *plan_release_text(enum plan_release release)
{
	static const char *const texts[PLAN_RELEASES] = {
		[PLAN_RELEASE_OK] = "it is being deleted",
		[PLAN_RELEASE_UNCONFIRMED] =
			"the primary has not confirmed yet that it is redundant",
		[PLAN_RELEASE_LACKS_COPIES] = "the group does not have all its copies yet",
		[PLAN_RELEASE_FORKED] = "it may have acknowledged writes that the primary lacks",
		[PLAN_RELEASE_SNAPSHOT] = "it has a snapshot that the primary lacks",
		[PLAN_RELEASE_BRANCH] = "it has a branch",
		[PLAN_RELEASE_CLONE] = "a clone at this site depends on it",
		[PLAN_RELEASE_READERS] = "a client is reading one of its snapshots",
	};

	return texts[release];
}

void plan_describe_refusal(const struct plan_cluster *c, const struct plan_need *need, char *text,
			   size_t bytes)
{
	static const char *const texts[] = {
		[PLAN_ELIGIBLE] = "is eligible",
		[PLAN_HAS_REPLICA] = "holds another copy",
		[PLAN_NOT_IN_QUORUM] = "is not in the quorum",
		[PLAN_MARKED_ASYNC] = "is marked async",
		[PLAN_UNREACHABLE] = "is unreachable",
		[PLAN_NO_REPORT] = "has not reported its space",
		[PLAN_IN_MAINTENANCE] = "is in maintenance",
		[PLAN_DRAINING] = "is being drained",
		[PLAN_NO_STORE] = "has no working store with room for another group",
		[PLAN_DECLINED] = "has declined the copy or is unreliable (see its status)",
	};
	char has[SIZE_TEXT_BYTES], needed[SIZE_TEXT_BYTES];
	const char *separator = "";

	size_format_short(need->bytes, needed);
	for (const struct plan_site *s = c->sites; s < c->sites + c->site_count; s++) {
		enum plan_verdict verdict = plan_judge(c, need, s);

		if (verdict == PLAN_NOT_WANTED)
			continue;
		size_format_short(
			s->writable_bytes + (need->may_not_purge ? 0 : s->reclaimable_bytes), has);
		append(text, bytes, "%s%s ", separator, s->name);
		if (verdict == PLAN_SAME_ZONE)
			append(text, bytes, "is in zone %s with %s", s->zone,
			       plan_site_name(c, need->partner));
		else if (verdict == PLAN_HAS_REPLICA && s->id == need->replaces)
			append(text, bytes, "is being replaced");
		else if (verdict == PLAN_NOT_IN_QUORUM && !s->connected)
			append(text, bytes, "%s and is unreachable", texts[verdict]);
		else if (verdict == PLAN_NO_SPACE)
			append(text, bytes, "has %s free of the %s needed", has, needed);
		else
			append(text, bytes, "%s", texts[verdict]);
		separator = ", ";
	}
}

void plan_describe_full(const struct plan_cluster *c, const struct vg_view *v, char *text,
			size_t bytes)
{
	uint32_t site = 0;

	for (uint32_t i = 0; i < v->site_count && site == 0; i++)
		if (v->site[i].mode != VG_SITE_SYNC && v->site[i].id != v->config.relocation.from)
			site = v->site[i].id;
	append(text, bytes,
	       "it has %u replicas, the most that a group can have; run 'twinshore group set %s "
	       "--remove %s', and add that replica again afterwards",
	       v->site_count, v->name, plan_site_name(c, site));
}

/* "the rebuild of the copy at west", "the move from west to north" */
static void describe_relocation(const struct plan_cluster *c, const struct vg_relocation *r,
				char *text, size_t bytes)
{
	const char *from = plan_site_name(c, r->from), *to = plan_site_name(c, r->to);

	if (r->kind == VG_RELOCATION_REBUILD)
		snprintf(text, bytes, "the rebuild%s%s%s%s", r->to != 0 ? " at " : "", to,
			 r->from != 0 ? " of the copy from " : " of the second copy", from);
	else if (r->kind == VG_RELOCATION_REVERT)
		snprintf(text, bytes, "the return from %s to %s", from, to);
	else if (r->kind != VG_RELOCATION_NONE)
		snprintf(text, bytes, "the move from %s%s%s", from, r->to != 0 ? " to " : "", to);
	else
		snprintf(text, bytes, "the next step");
}

/* The reasons why a lost copy is not replaced.  False for any other reason. */
static bool describe_loss(const struct vg_view *v, const struct plan_step *step, const char *site,
			  char *text, size_t bytes)
{
	uint64_t seconds = (step->wait_ms + 999) / 1000;
	char left[SIZE_TEXT_BYTES];

	duration_format((seconds > 120 ? (seconds + 59) / 60 * 60 : seconds) * SEC_NS, left);
	if (step->reason == PLAN_DELAY)
		append(text, bytes, "the copy at %s will be replaced in %s unless it returns", site,
		       left);
	else if (step->reason == PLAN_MAINTENANCE)
		append(text, bytes, "waiting for the maintenance of %s to end", site);
	else if (step->reason == PLAN_REBUILD_OFF)
		append(text, bytes, "the copy at %s is lost, and automatic rebuilds are off", site);
	else if (step->reason == PLAN_MASS_LOSS)
		append(text, bytes,
		       "the copy at %s is not rebuilt, because several sites were lost at once",
		       site);
	else
		return false;
	if (step->reason == PLAN_REBUILD_OFF || step->reason == PLAN_MASS_LOSS)
		append(text, bytes, "; to replace it, run 'twinshore group move %s --from %s'",
		       v->name, site);
	return true;
}

void plan_describe_step(const struct plan_cluster *c, const struct vg_view *v,
			const struct plan_step *step, char *text, size_t bytes)
{
	const char *site = plan_site_name(c, step->site);
	char what[128];

	text[0] = '\0';
	describe_relocation(c, &step->relocation, what, sizeof(what));
	if (step->relocation.kind == VG_RELOCATION_REBUILD && step->relocation.to == v->primary &&
	    step->relocation.from != 0 && step->reason == PLAN_COPYING)
		snprintf(what, sizeof(what), "the copy of the snapshots from %s",
			 plan_site_name(c, step->relocation.from));
	if (step->reason == PLAN_IDLE || describe_loss(v, step, site, text, bytes))
		return;
	if (step->reason == PLAN_LEFT_ALONE) {
		append(text, bytes,
		       "rebuilds and moves are suspended while the group is demoted, "
		       "force-promoted or served by a former asynchronous replica");
	} else if (step->reason == PLAN_NO_TARGET) {
		append(text, bytes, "%s has no target: ", what);
		if (v->site_count >= vg_sites_max(&v->config) && plan_place(c, &step->need) != 0)
			plan_describe_full(c, v, text, bytes);
		else
			plan_describe_refusal(c, &step->need, text, bytes);
	} else if (step->reason == PLAN_STALLED) {
		append(text, bytes,
		       "%s makes no progress; check the space, disk and link of %s, or ", what,
		       site);
		if (step->relocation.kind == VG_RELOCATION_MOVE)
			append(text, bytes, "run 'twinshore group move %s --cancel'", v->name);
		else
			append(text, bytes, "add a site");
	} else if (step->reason == PLAN_SWITCHING || step->reason == PLAN_FOLLOWING) {
		append(text, bytes, "the primary role is moving to %s", site);
	} else if (step->reason == PLAN_AWAITS_PEER || step->reason == PLAN_AWAITS_TARGET) {
		append(text, bytes, "%s is waiting for %s to %s", what, site,
		       step->reason == PLAN_AWAITS_PEER ? "be in sync" : "return or to have space");
	} else if (step->reason == PLAN_ABANDONED && plan_site(c, step->site) != NULL &&
		   !plan_site(c, step->site)->connected) {
		append(text, bytes, "%s is abandoned, because %s is unreachable", what, site);
	} else if (step->reason == PLAN_RETURNED) {
		append(text, bytes, "%s has caught up first and keeps its replica", site);
	} else {
		append(text, bytes, "%s %s", what,
		       step->reason == PLAN_NO_QUORUM	? "is waiting for the quorum"
		       : step->reason == PLAN_QUEUED	? "is queued"
		       : step->reason == PLAN_COPYING	? "is in progress"
		       : step->reason == PLAN_ABANDONED ? "is abandoned"
							: "is complete");
	}
}

const char *plan_missing_copy_text(const struct plan_placement *p)
{
	return p->primary == 0 ? "the primary"
	       : p->peer == 0  ? "the second copy"
			       : "the third copy";
}

/* The only synchronous copy of a group that 'group move' refuses. */
static void describe_immovable(const struct plan_cluster *c, const struct vg_view *v, uint32_t site,
			       char *text, size_t bytes)
{
	append(text, bytes, "it has no other synchronous replica; ");
	if (v->site_count < 2 || vg_is_demoted(v))
		append(text, bytes, "see 'twinshore explain %s'", v->name);
	else
		append(text, bytes, "run 'twinshore switchover %s --to %s --on %s'", v->name,
		       plan_site_name(c, v->site[v->site[0].id == site].id),
		       plan_site_name(c, site));
}

void plan_describe_stop(const struct plan_cluster *c, const struct vg_view *v, uint32_t site,
			enum plan_stop stop, char *text, size_t bytes)
{
	const struct vg_peers peers = vg_peers(v, site);
	bool either = vg_in_isr(v, peers.ids[1]);
	char peer[2 * SITE_NAME_BYTES_MAX + 8] = "";

	append(peer, sizeof(peer), "%s%s%s", plan_site_name(c, peers.ids[0]), either ? " or " : "",
	       either ? plan_site_name(c, peers.ids[1]) : "");
	text[0] = '\0';
	if (stop == PLAN_STOP_FAILS_OVER)
		append(text, bytes, "it will fail over to %s", peer);
	else if (stop == PLAN_STOP_ONLY_COPY && vg_sync_count(v) > 1)
		append(text, bytes, "%s is not in sync; wait for it", peer);
	else if (stop == PLAN_STOP_ONLY_COPY && plan_is_left_alone(v))
		describe_immovable(c, v, site, text, bytes);
	else if (stop == PLAN_STOP_ONLY_COPY)
		append(text, bytes,
		       "it has no other synchronous replica; add one, or run 'twinshore group move %s'",
		       v->name);
	else if (stop == PLAN_STOP_REQUIRES_PEER && peers.count > 1 && !either)
		append(text, bytes, "%s is not in sync; wait for it",
		       plan_site_name(c, peers.ids[1]));
	else if (stop == PLAN_STOP_REQUIRES_PEER && either)
		append(text, bytes,
		       "its policy requires all three sites; set '--min-isr 2 --on-peer-loss continue'");
	else if (stop == PLAN_STOP_REQUIRES_PEER)
		append(text, bytes,
		       "its policy requires two sites; run 'twinshore group move %s --from %s', or "
		       "set '--min-isr 1 --on-peer-loss continue'",
		       v->name, plan_site_name(c, site));
	else if (stop == PLAN_STOP_PEER_UNREACHABLE)
		append(text, bytes, "its other in-sync site, %s, is unreachable", peer);
	else if (stop == PLAN_STOP_ONLY_SNAPSHOTS)
		append(text, bytes, "%s does not have all snapshots yet; wait for it", peer);
	else if (stop == PLAN_STOP_LEAVES_LOST_DATA)
		append(text, bytes, "%s has lost data that %s has; see 'twinshore status --on %s'",
		       peer, plan_site_name(c, site), plan_site_name(c, peers.ids[0]));
	else if (stop == PLAN_STOP_NO_MAJORITY)
		append(text, bytes,
		       "the quorum would have no majority; see 'twinshore quorum status'");
	else if (stop == PLAN_STOP_MEMBER_CUT_OFF)
		append(text, bytes,
		       "%s would not reach a majority of the quorum; see 'twinshore quorum status "
		       "--on %s'",
		       peer, plan_site_name(c, peers.ids[0]));
	else if (stop == PLAN_STOP_MEMBERS_DISCONNECTED)
		append(text, bytes, "its in-sync sites are not all connected to each other");
	else if (stop == PLAN_STOP_LOSES_COPY)
		append(text, bytes,
		       "a store file of %s has been deleted, and its copies will be lost when the "
		       "daemon stops; see 'twinshore status --on %s'",
		       plan_site_name(c, site), plan_site_name(c, site));
	else if (stop == PLAN_STOP_LEAVES_DELETED_STORE)
		append(text, bytes,
		       "a store file of %s has been deleted, so new writes may have no lasting copy; "
		       "repair that site first",
		       peer);
}
