/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Pairing all groups of a target, as the setting standby.TARGET asks.
 *
 * A group that a policy backs up to the target becomes an owner.  For each group that another cluster
 * owns and has backed up there, any site creates an empty group, and the site that the cluster has chosen
 * as its primary makes it a standby.  A group whose pairing was disabled is left alone.
 */
#include <sys/param.h>

#include "tools/cmd/protect/drill.h"
#include "tools/cmd/protect/shared_target.h"
#include "tools/cmd/protect/standby_jobs.h"

struct discovery {
	const struct context *context;
	struct backup_repo *repo;
	struct standby_state wanted;
	char copies[24];
};

static void note_backup(void *found, const struct backup_point *point)
{
	*(bool *)found = true;
}

static int create_group(const struct discovery *d, char *name, struct ts_error *error)
{
	Adm__Option copies = ADM__OPTION__INIT, *options = &copies;
	struct ownership record;
	bool has_backup = false;

	if (ADMIN_CALL(d->context->client, error, GROUP_ABSENT, group_absent, .group = name,
		       .registered = true) < 0)
		return ts_error_is(error, "exists") || ts_error_is(error, "unsupported") ? 0 : -1;
	if (ownership_read(d->repo, name, &record, error) < 0)
		return -1;
	if (strcmp(record.cluster, d->wanted.cluster) == 0)
		return 0; /* it was deleted here */
	if (backup_list(d->repo, name, note_backup, &has_backup, error) < 0 && !has_backup)
		return -1;
	copies.name = (char *)"copies";
	copies.value = (char *)d->copies;
	return has_backup ? ADMIN_CALL(d->context->client, error, GROUP_CREATE_OPTIONS,
				       group_create_options, .name = name, .options = &options,
				       .n_options = 1)
			  : 0;
}

static int pair_group(struct discovery *d, const struct group_view *g, bool has_record,
		      struct ts_error *error)
{
	struct standby s = standby_of(d->context, g);
	struct ownership record;
	struct policy p;

	if (!g->current || s.state.target[0] != '\0' || protect_is_drill_copy(g->name))
		return 0;
	if (has_record && ownership_read(d->repo, g->name, &record, error) < 0)
		return -1;
	d->wanted.role = has_record && (strcmp(record.cluster, d->wanted.cluster) != 0 ||
					member_text(g->labels, STANDBY_FOLLOW)[0] != '\0')
				 ? STANDBY_FOLLOWER
				 : STANDBY_OWNER;
	if (d->wanted.role == STANDBY_OWNER && !standby_policy(g, d->wanted.target, &p))
		return 0;
	return standby_pair(&s, &d->wanted, error);
}

/* One group that fails does not keep the others from being paired. */
static int discover(struct discovery *d, const struct group_views *views, json_t *recorded,
		    struct ts_error *error)
{
	struct ts_error failure;
	int rc = 0;

	for (const struct group_view *g = views->items; g < views->items + views->count; g++)
		if (pair_group(d, g, json_object_del(recorded, g->name) == 0, &failure) < 0)
			rc = FAIL(error, failure.code, "%s", failure.message);
	for (const char *name = NULL; (name = label_next(recorded, "", name)) != NULL;)
		if (create_group(d, (char *)name, &failure) < 0)
			rc = FAIL(error, failure.code, "cannot create a standby of %s: %s", name,
				  failure.message);
	return rc;
}

static int discovery_job(const struct context *c, const struct job *job, struct ts_error *error)
{
	struct discovery d = {c, .wanted.interval_s =
					 member_number(job->document, "interval_seconds")};
	json_t *recorded = json_object();
	int rc = -1;

	COPY(d.wanted.target, job->target);
	COPY(d.wanted.cluster, member_text(job->document, "cluster"));
	FORMAT(d.copies, "%lld", (long long)member_number(job->document, "copies"));
	if (context_open_target(c, job->target, &d.repo, error) == 0 &&
	    ownership_list(d.repo, recorded, error) == 0)
		rc = discover(&d, job->group_data, recorded, error);
	backup_close(d.repo);
	json_decref(recorded);
	if (rc < 0 && strcmp(error->message, job->job_data) != 0)
		context_event(c, job->target, "pairing", true, "%s", error->message);
	return rc;
}

struct pass {
	struct jobs *jobs;
	const struct group_views *views;
};

static int offer_settings(void *arg, const Adm__Response *response, struct ts_error *error)
{
	const struct pass *pass = arg;

	for (size_t i = 0; i < response->settings->n_settings; i++) {
		const Adm__Setting *s = response->settings->settings[i];
		const char *target = s->name + strlen(STANDBY_SETTING);
		json_t *document = setting_document(s);
		uint64_t interval_s = (uint64_t)MAX(1, member_number(document, "interval_seconds"));

		if (member_text(document, "cluster")[0] != '\0')
			jobs_offer(pass->jobs,
				   &(struct job){QUEUE_OWNERSHIP, "pairing", "", target,
						 monotonic_ns() / SEC_NS / interval_s,
						 discovery_job, pass->views,
						 jobs_error(pass->jobs, "pairing", "", target),
						 document, .target = target});
		json_decref(document);
	}
	return 0;
}

void standby_offer_discovery(struct jobs *j, const struct group_views *views)
{
	struct ts_error ignored; /* the next round asks again */

	(void)!site_stream(j->context->client,
			   REQUEST_OF(SETTING_LIST, setting_list, .name = (char *)STANDBY_SETTING),
			   ADM__RESPONSE__BODY_SETTINGS, offer_settings, &(struct pass){j, views},
			   &ignored);
}
