/* SPDX-License-Identifier: Apache-2.0 */
/*
 * One run of a snapshot policy.
 *
 * A snapshot is named after its slot, and the slot is recorded only after the post hook.  Both are
 * in the group's journal.  If the primary fails in between, its successor finds the slot still due
 * and the snapshot present, so it runs the post hook and records the slot without a second snapshot.
 *
 * Retention counts snapshots in the order of the group's history (history.c).  While the target is
 * down, it also keeps the snapshots that the target would retain, until space gets short.
 */
#include "tools/cmd/protect/policy.h"

#include "proto/protect.h"

int64_t policy_claim_run(const json_t *labels, const struct policy *p, int64_t now_s,
			 struct outcome *o)
{
	int64_t request_s = label_number(labels, PROTECT_REQUEST, p->name);
	int64_t slot_s = ledger_due(&o->ledger, &p->schedule, now_s);

	if (slot_s != 0)
		ledger_add(&o->ledger, &p->schedule, slot_s);
	else if (request_s != o->request_s)
		slot_s = request_s;
	o->request_s = request_s;
	return slot_s;
}

/* False if the policy has made no backup to its present target. */
static bool last_upload(const json_t *labels, const struct policy *p, struct outcome *ret)
{
	outcome_load(labels, PROTECT_UPLOAD, p->name, ret);
	return strcmp(ret->target, p->backup) == 0;
}

/* Without the upload's epoch, a higher LSN or a later time each show a later snapshot. */
static bool follows(const struct site_snapshot *s, const struct outcome *upload)
{
	if (strcmp(s->name, upload->snapshot) == 0)
		return false;
	if (s->epoch != 0 && upload->epoch != 0 && (int64_t)s->epoch != upload->epoch)
		return (int64_t)s->epoch > upload->epoch;
	return (int64_t)s->lsn > upload->lsn ||
	       (upload->epoch == 0 && upload->point_s != 0 && s->time_s > upload->point_s);
}

bool policy_upload_is_due(const json_t *labels, const struct policy *p)
{
	struct outcome taken, upload;
	struct site_snapshot s;

	outcome_load(labels, PROTECT_SNAPSHOT, p->name, &taken);
	s = (struct site_snapshot){.lsn = (uint64_t)taken.lsn,
				   .epoch = (uint64_t)taken.epoch,
				   .time_s = taken.point_s};
	COPY(s.name, taken.snapshot);
	return p->backup[0] != '\0' && taken.success_s != 0 &&
	       (!last_upload(labels, p, &upload) || follows(&s, &upload));
}

/* The snapshots from this index on await their backup. */
static size_t first_pending(const json_t *labels, const struct policy *p,
			    const struct site_snapshots *own)
{
	size_t first = own->count;
	struct outcome upload;

	if (p->backup[0] == '\0')
		return own->count;
	if (!last_upload(labels, p, &upload))
		return 0;
	while (first > 0 && follows(&own->items[first - 1], &upload) &&
	       (own->items[first - 1].epoch != 0 || upload.epoch == 0))
		first--;
	return first;
}

const struct site_snapshot *policy_next_upload(const json_t *labels, const struct policy *p,
					       const struct site_snapshots *own)
{
	for (size_t i = first_pending(labels, p, own); i < own->count; i++)
		if (own->items[i].readable)
			return &own->items[i];
	return NULL;
}

/* Whether the next manual backup at some site starts from the snapshot. */
static bool is_manual_base(const json_t *labels, const struct site_snapshot *s)
{
	for (const char *name = NULL;
	     (name = label_next((json_t *)labels, PROTECT_SITE, name)) != NULL;) {
		struct outcome manual;

		if (strstr(name, "/backup.") == NULL)
			continue;
		outcome_load(labels, PROTECT_SITE, name, &manual);
		if (strcmp(manual.snapshot, s->name) == 0)
			return true;
	}
	return false;
}

/*
 * The LSN of the next backup's base, or -1.  In snapshot mode, this site lacks what another primary
 * has uploaded, and continues from its own last snapshot before that.
 */
static int64_t base_lsn(const json_t *labels, const struct policy *p,
			const struct site_snapshots *own)
{
	size_t pending = first_pending(labels, p, own);
	const struct site_snapshot *last;
	struct outcome upload;

	if (p->backup[0] == '\0' || !last_upload(labels, p, &upload))
		return -1;
	if (pending == 0 || site_snapshot_find(own, upload.snapshot) != NULL)
		return upload.lsn;
	last = &own->items[pending - 1];
	return !last->discarded && (int64_t)last->epoch < upload.epoch ? (int64_t)last->lsn
								       : upload.lsn;
}

/* The caller frees the result. */
static struct retention_item *apply_rule(const struct retention_rule *rule,
					 const struct site_snapshots *own)
{
	struct retention_item *items = allocate(own->count * sizeof(*items));

	for (size_t i = 0; i < own->count; i++)
		items[i] = (struct retention_item){own->items[i].time_s,
						   .last_copy = own->items[i].last_copy,
						   .deleted_at_s = own->items[i].deleted_at_s};
	retention_select(rule, items, own->count, 0);
	return items;
}

/* Those that stay whatever becomes of the policy's backups.  The caller frees the result. */
static struct retention_item *select_kept(const json_t *labels, const struct policy *p,
					  const struct site_snapshots *own)
{
	struct retention_rule rule = {p->keep,
				      .deleted_s = p->backup[0] == '\0' ? p->keep_deleted_s : 0};
	struct retention_item *items;
	struct outcome taken;

	memcpy(rule.periods, p->keep_periods, sizeof(rule.periods));
	items = apply_rule(&rule, own);
	outcome_load(labels, PROTECT_SNAPSHOT, p->name, &taken);
	for (size_t i = 0; i < own->count; i++)
		items[i].keep = items[i].keep || own->items[i].in_use ||
				strcmp(own->items[i].name, taken.snapshot) == 0 ||
				is_manual_base(labels, &own->items[i]);
	return items;
}

void policy_select_expired(const json_t *labels, const struct policy *p,
			   const struct site_snapshots *own, bool backlog, bool *ret)
{
	const struct site_snapshot *uploading = policy_next_upload(labels, p, own);
	struct retention_rule rule = policy_backup_rule(p);
	struct retention_item *kept = select_kept(labels, p, own), *wanted = apply_rule(&rule, own);
	size_t pending = first_pending(labels, p, own), waiting = 0;
	int64_t base = base_lsn(labels, p, own);

	for (size_t i = own->count; i-- > 0;) {
		const struct site_snapshot *s = &own->items[i];
		bool waits =
			backlog && i >= pending && wanted[i].keep && waiting++ < POLICY_BACKLOG_MAX;

		ret[i] = !kept[i].keep && !waits && s != uploading && (int64_t)s->lsn != base;
	}
	free(kept);
	free(wanted);
}

uint64_t policy_horizon(const struct policy *p, const struct site_snapshots *own,
			int64_t *ret_until_s)
{
	struct retention_item *items = allocate((own->count + 1) * sizeof(*items));
	struct retention_rule rule = {p->keep};
	uint64_t epoch = UINT64_MAX;

	/* The first item stands for any older snapshot. */
	memcpy(rule.periods, p->keep_periods, sizeof(rule.periods));
	for (size_t i = 0; i < own->count; i++)
		items[i + 1].time_s = own->items[i].time_s;
	retention_select(&rule, items, own->count + 1, 0);
	*ret_until_s = 0;
	for (size_t i = 0; i < own->count; i++) {
		if (!items[i + 1].keep || own->items[i].epoch >= epoch)
			continue;
		epoch = own->items[i].epoch;
		if (p->backup[0] == '\0' && p->keep_deleted_s != 0)
			*ret_until_s = own->items[i].time_s + p->keep_deleted_s;
	}
	epoch = items[0].keep ? 0 : epoch;
	free(items);
	return epoch;
}

/* Space is short below a third of the store if snapshots hold more than is free, and always below an eighth. */
enum policy_pressure policy_pressure(uint64_t store_bytes, uint64_t free_bytes,
				     uint64_t snapshot_bytes, bool backup_is_failing)
{
	if (free_bytes < store_bytes / 8)
		return backup_is_failing ? PRESSURE_BASE : PRESSURE_UPLOAD;
	if (free_bytes >= store_bytes / 3 || free_bytes >= snapshot_bytes)
		return PRESSURE_NONE;
	if (!backup_is_failing)
		return PRESSURE_BACKLOG;
	return free_bytes < store_bytes / 4 ? PRESSURE_BASE : PRESSURE_UPLOAD;
}

const struct site_snapshot *policy_expendable(const json_t *labels, const struct policy *p,
					      const struct site_snapshots *own,
					      enum policy_pressure pressure,
					      enum policy_pressure *ret_level)
{
	const struct site_snapshot *uploading = policy_next_upload(labels, p, own), *found = NULL;
	struct retention_item *kept = select_kept(labels, p, own);
	size_t pending = first_pending(labels, p, own);
	int64_t base = base_lsn(labels, p, own);

	for (size_t i = 0; i < own->count; i++) {
		const struct site_snapshot *s = &own->items[i];
		enum policy_pressure level = s == uploading ? PRESSURE_UPLOAD
					     : i >= pending ? PRESSURE_BACKLOG
							    : PRESSURE_BASE;

		if (kept[i].keep || level > pressure ||
		    (level == PRESSURE_BASE && (int64_t)s->lsn != base) ||
		    (found != NULL && level >= *ret_level))
			continue;
		found = s;
		*ret_level = level;
	}
	free(kept);
	return found;
}

/* This precedes the deletions, because one of those snapshots may date a last copy. */
static int mark_last_copies(struct policy_host *h, const struct site_snapshots *own,
			    struct ts_error *error)
{
	struct retention_item *items = select_kept(h->labels, h->policy, own);
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < own->count; i++)
		if (items[i].keep && items[i].until_s != own->items[i].last_copy_until_s)
			rc = h->mark(h, own->items[i].name, &items[i], error);
	free(items);
	return rc < 0 && ts_error_is(error, "full") ? 0 : rc;
}

static int retain(struct policy_host *h, bool backlog, struct ts_error *error)
{
	struct site_snapshots own = {0};
	int rc = h->list(h, &own, error);
	size_t pending = first_pending(h->labels, h->policy, &own);
	bool *expired = allocate(own.count);

	policy_select_expired(h->labels, h->policy, &own, backlog, expired);
	if (rc == 0)
		rc = mark_last_copies(h, &own, error);
	for (size_t i = 0; rc == 0 && i < own.count; i++) {
		if (!expired[i])
			continue;
		/* The daemon refuses while a reader, a clone, a hold or a replica needs it. */
		if (h->remove(h, own.items[i].name, error) < 0)
			rc = ts_error_is(error, "in_use") ? 0 : -1;
		else if (i >= pending)
			h->skipped(h, own.items[i].name);
	}
	free(expired);
	free(own.items);
	return rc;
}

int policy_retain(struct policy_host *h, struct ts_error *error)
{
	return retain(h, true, error);
}

/*
 * A snapshot with the run's name is that of an interrupted attempt only if it follows the last run.
 * One from a discarded branch must not pass for the present state, so we borrow a later second.
 */
static void name_run(const struct policy *p, const struct site_snapshots *own, int64_t slot_s,
		     struct outcome *o)
{
	const struct outcome last = *o;
	const struct site_snapshot *s;
	char stamp[UTC_BYTES];

	do {
		FORMAT(o->snapshot, "%s-%s", p->name, utc_format(slot_s++, true, stamp));
		s = site_snapshot_find(own, o->snapshot);
	} while (s != NULL && (s->discarded || !follows(s, &last)));
}

static int take(struct policy_host *h, struct site_snapshots *own, int64_t slot_s,
		struct outcome *o, struct ts_error *error)
{
	const struct site_snapshot *s;
	int rc;

	if (h->list(h, own, error) < 0)
		return -1;
	name_run(h->policy, own, slot_s, o);
	h->snapshot.name = o->snapshot;
	h->snapshot.exists = site_snapshot_find(own, o->snapshot) != NULL;
	h->snapshot.despite_pre_hook = h->policy->despite_hook;
	rc = hooked_snapshot_take(&h->snapshot, error);
	/* A hook failure that does not prevent the snapshot is left in the outcome. */
	o->owes_post_hook = h->snapshot.post_failed;
	outcome_set_error(o, h->snapshot.hook_error.message);
	if (rc < 0 || h->list(h, own, error) < 0)
		return -1;
	s = site_snapshot_find(own, o->snapshot);
	if (s == NULL)
		return FAIL(error, "not_found", "snapshot %s was deleted right after its creation",
			    o->snapshot);
	o->lsn = (int64_t)s->lsn;
	o->epoch = (int64_t)s->epoch;
	o->point_s = s->time_s;
	return h->record(h, PROTECT_SNAPSHOT, o, error);
}

int policy_run(struct policy_host *h, int64_t now_s, struct ts_error *error)
{
	struct site_snapshots own = {0};
	struct outcome o;
	int64_t slot_s;
	int rc;

	policy_outcome(h->labels, h->policy, &o);
	slot_s = policy_claim_run(h->labels, h->policy, now_s, &o);
	if (slot_s == 0)
		return 0;
	o.success_s = now_s;
	rc = take(h, &own, slot_s, &o, error);
	free(own.items);
	if (rc < 0 && ts_error_is(error, "full")) {
		struct ts_error
			ignored; /* lowering --keep must free space without a new snapshot */

		(void)!retain(h, false, &ignored);
	}
	if (rc < 0 || policy_retain(h, error) == 0)
		return rc;
	outcome_set_error(&o, error->message);
	return h->record(h, PROTECT_SNAPSHOT, &o, error);
}
