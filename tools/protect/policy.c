/* SPDX-License-Identifier: Apache-2.0 */
/*
 * One run of a snapshot policy.
 *
 * A snapshot is named after its slot, and the slot is recorded only after the post hook.  Both are
 * in the group's journal.  If the primary fails in between, its successor finds the slot still due
 * and the snapshot present, so it runs the post hook and records the slot without a second snapshot.
 *
 * Retention counts snapshots in journal order and never looks at a clock.  While the target is
 * down, it also keeps the snapshots that the target would retain, unless the store is full.
 */
#include "tools/protect/policy.h"

#include <sys/param.h>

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

static int64_t uploaded_lsn(const json_t *labels, const struct policy *p)
{
	struct outcome upload;

	outcome_load(labels, PROTECT_UPLOAD, p->name, &upload);
	return strcmp(upload.target, p->backup) == 0 ? upload.lsn : -1;
}

bool policy_upload_is_due(const json_t *labels, const struct policy *p)
{
	struct outcome taken;

	outcome_load(labels, PROTECT_SNAPSHOT, p->name, &taken);
	return p->backup[0] != '\0' && taken.success_s != 0 && taken.lsn > uploaded_lsn(labels, p);
}

const struct site_snapshot *policy_next_upload(const json_t *labels, const struct policy *p,
					       const struct site_snapshots *own)
{
	int64_t lsn = uploaded_lsn(labels, p);

	for (size_t i = 0; p->backup[0] != '\0' && i < own->count; i++)
		if ((int64_t)own->items[i].lsn > lsn && own->items[i].readable)
			return &own->items[i];
	return NULL;
}

/* Whether the policy's next backup, or the next manual one at any site, starts from the snapshot. */
static bool is_backup_base(const struct policy_host *h, const struct site_snapshot *s)
{
	for (const char *name = NULL; (name = label_next(h->labels, PROTECT_SITE, name)) != NULL;) {
		struct outcome manual;

		outcome_load(h->labels, PROTECT_SITE, name, &manual);
		if (strstr(name, "/backup.") != NULL && strcmp(manual.snapshot, s->name) == 0)
			return true;
	}
	return h->policy->backup[0] != '\0' &&
	       (int64_t)s->lsn == uploaded_lsn(h->labels, h->policy);
}

/* The newest `backlog` snapshots stay until they are backed up. */
static int retain(struct policy_host *h, uint32_t backlog, struct ts_error *error)
{
	struct site_snapshots own = {0};
	int rc = h->list(h, &own, error);
	const struct site_snapshot *uploading = policy_next_upload(h->labels, h->policy, &own);

	for (size_t i = 0; rc == 0 && i + h->policy->keep < own.count; i++) {
		const struct site_snapshot *s = &own.items[i];
		bool pending = h->policy->backup[0] != '\0' &&
			       (int64_t)s->lsn > uploaded_lsn(h->labels, h->policy);

		if (s == uploading || (pending && i + backlog >= own.count) || s->in_use ||
		    is_backup_base(h, s))
			continue;
		/* The daemon refuses while a reader, a clone, a hold or a replica needs it. */
		if (h->remove(h, s->name, error) < 0)
			rc = ts_error_is(error, "in_use") ? 0 : -1;
		else if (pending)
			h->skipped(h, s->name);
	}
	free(own.items);
	return rc;
}

int policy_retain(struct policy_host *h, struct ts_error *error)
{
	return retain(h, MIN(h->policy->keep_backups, POLICY_BACKLOG_MAX), error);
}

/* A hook failure that does not prevent the snapshot is left in the outcome. */
static int take_with_hooks(struct policy_host *h, bool exists, struct outcome *o,
			   struct ts_error *error)
{
	int rc = exists ? 0 : h->pre_hook(h, o->snapshot, error);
	struct ts_error post;

	outcome_set_error(o, rc < 0 ? error->message : "");
	if (!exists && (rc == 0 || h->policy->despite_hook))
		rc = h->create(h, o->snapshot, error);
	if (h->post_hook(h, o->snapshot, rc == 0, &post) < 0)
		outcome_set_error(o, post.message);
	return rc;
}

static int take(struct policy_host *h, struct site_snapshots *own, struct outcome *o,
		struct ts_error *error)
{
	const struct site_snapshot *s;

	if (h->list(h, own, error) < 0 ||
	    take_with_hooks(h, site_snapshot_find(own, o->snapshot) != NULL, o, error) < 0 ||
	    h->list(h, own, error) < 0)
		return -1;
	s = site_snapshot_find(own, o->snapshot);
	if (s == NULL)
		return FAIL(error, "not_found", "snapshot %s was deleted right after its creation",
			    o->snapshot);
	o->lsn = (int64_t)s->lsn;
	o->point_s = s->time_s;
	return h->record(h, PROTECT_SNAPSHOT, o, error);
}

int policy_run(struct policy_host *h, int64_t now_s, struct ts_error *error)
{
	struct site_snapshots own = {0};
	char stamp[UTC_BYTES];
	struct outcome o;
	int64_t slot_s;
	int rc;

	policy_outcome(h->labels, h->policy, &o);
	slot_s = policy_claim_run(h->labels, h->policy, now_s, &o);
	if (slot_s == 0)
		return 0;
	FORMAT(o.snapshot, "%s-%s", h->policy->name, utc_format(slot_s, true, stamp));
	o.success_s = now_s;
	rc = take(h, &own, &o, error);
	free(own.items);
	if (rc < 0 && ts_error_is(error, "full")) {
		struct ts_error
			ignored; /* lowering --keep must free space without a new snapshot */

		(void)!retain(h, 0, &ignored);
	}
	if (rc < 0 || policy_retain(h, error) == 0)
		return rc;
	outcome_set_error(&o, error->message);
	return h->record(h, PROTECT_SNAPSHOT, &o, error);
}
