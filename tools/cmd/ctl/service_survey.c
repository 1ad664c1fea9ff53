/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The services of the cluster, for commands that affect them.
 *
 * Only a group's primary hears the verdicts of the runners, so we ask all sites.  A machine that has no admin
 * certificate can still ask about its own services, as their runners do.
 */
#include "tools/cmd/ctl/service_survey.h"

#include <poll.h>

#include "tools/cmd/ctl/cluster_listing.h"
#include "tools/cmd/ctl/service_session.h"

#define LIST_CALL_MS 3000U

static bool is_known(const struct snapshot *all, const struct service_definition *d)
{
	for (size_t i = 0; i < all->group_count; i++)
		for (size_t k = 0; k < all->groups[i]->n_services; k++)
			if (strcmp(all->groups[i]->name, d->group) == 0 &&
			    strcmp(all->groups[i]->services[k]->name, d->volumes.items[0]) == 0)
				return strcmp(all->groups[i]->services[k]->state, "unknown") != 0;
	return false;
}

static bool is_local(const char *group, const char *volume)
{
	struct service_definition d;
	struct ts_error ignored;

	return service_definition_load(group, volume, &d, &ignored) == 0;
}

static void add_local(const struct service_visitor *v, const struct service_definition *d)
{
	struct service_session s = {v->ctl, *d};
	struct site_cache known;
	Adm__ServiceRequest query = ADM__SERVICE_REQUEST__INIT;
	Adm__Service unknown = ADM__SERVICE__INIT;
	const char *name = SERVICE_NAME(d);

	service_sites_load(d, &known);
	if (service_session_open_local(&s, &known) < 0 ||
	    service_session_call(&s, &query,
				 v->ctl->timeout_given ? v->ctl->timeout_ms : LIST_CALL_MS) < 0)
		ctl_note("the state of %s is unknown: %s", name, s.error.message);
	else if (s.service == NULL)
		ctl_note("group %s no longer has the service %s; add it again, or remove it",
			 d->group, name);
	unknown.name = (char *)d->volumes.items[0];
	unknown.state = (char *)"unknown";
	v->visit(v->arg, d->group, s.service != NULL ? s.service : &unknown);
	service_session_close(&s);
}

void services_visit(const struct service_visitor *v, const struct snapshot *all, const char *group,
		    bool has_local)
{
	struct service_definition d;

	for (size_t k = 0; k < all->group_count; k++) {
		const Adm__Group *g = all->groups[k];

		for (size_t i = 0; i < g->n_services; i++)
			if (!has_local || strcmp(g->services[i]->state, "unknown") != 0 ||
			    !is_local(g->name, g->services[i]->name))
				v->visit(v->arg, g->name, g->services[i]);
	}
	for (size_t at = 0; has_local && service_definition_next(&at, &d);)
		if ((group[0] == '\0' || strcmp(group, d.group) == 0) && !is_known(all, &d))
			add_local(v, &d);
}

static void survey(const struct service_visitor *v)
{
	struct ctl quiet = *v->ctl;
	struct snapshot all;

	quiet.quiet = true;
	(void)cluster_snapshot(&quiet, &all);
	services_visit(v, &all, "",
		       v->ctl->admin[0] == '/' ||
			       strncmp(v->ctl->admin, "unix:", strlen("unix:")) == 0 ||
			       !service_has_admin_options(v->ctl));
}

struct site_question {
	const char *site;
	struct name_list *needing;
	bool by_name, found;
};

static bool has_state(const Adm__ServiceMachine *m, const char *state)
{
	return strcmp(m->state, state) == 0;
}

/* Without a report that names its site, a machine is recognized by its name. */
static void note_need(void *question, const char *group, const Adm__Service *s)
{
	struct site_question *q = question;
	bool is_used = false, owns = false, has_other = false;
	char text[SERVICE_TEXT_BYTES];

	for (size_t i = 0; i < s->n_machines; i++) {
		const Adm__ServiceMachine *m = s->machines[i];
		bool is_fit = has_state(m, "standby") || has_state(m, "starting") ||
			      has_state(m, "running") || has_state(m, "maintenance") ||
			      has_state(m, "receiving");

		if (strcmp(m->site[0] != '\0' && !q->by_name ? m->site : m->name, q->site) != 0) {
			has_other |= is_fit;
			continue;
		}
		q->found = true;
		owns |= strcmp(m->name, s->machine) == 0 && !has_state(m, "silent");
		is_used |= owns || is_fit || has_state(m, "unknown");
	}
	if (!is_used || s->stopped || (has_other && !(owns && s->maintenance_due_ns != 0)))
		return;
	FORMAT(text, "%s/%s (%s)", group, s->name,
	       has_other			  ? "it is in maintenance there"
	       : strcmp(s->state, "unknown") == 0 ? "its state is unknown"
						  : "no other machine is fit");
	name_list_add(q->needing, text);
}

void services_needing_site(const struct ctl *ctl, const char *site, struct name_list *ret)
{
	*ret = (struct name_list){0};
	survey(&(struct service_visitor){ctl, note_need, &(struct site_question){site, ret}});
}

bool services_needing_machine(const struct ctl *ctl, const char *machine, struct name_list *ret)
{
	struct site_question q = {machine, ret, .by_name = true};

	*ret = (struct name_list){0};
	survey(&(struct service_visitor){ctl, note_need, &q});
	return q.found;
}

static void note_existence(void *exists, const char *group, const Adm__Service *s)
{
	*(bool *)exists = true;
}

static void warn_if_excluded(void *unused, const char *group, const Adm__Service *s)
{
	for (size_t i = 0; i < s->n_machines; i++)
		if (has_state(s->machines[i], "excluded"))
			ctl_note(
				"warning: the list excludes %s, which can no longer run service %s/%s",
				s->machines[i]->name, group, s->name);
}

/* A standby has no NBD connection, so the primary learns this only from its next report. */
void warn_of_excluded_machines(const struct ctl *ctl)
{
	bool exists = false;

	survey(&(struct service_visitor){ctl, note_existence, &exists});
	if (!exists)
		return;
	(void)poll(NULL, 0, SERVICE_REPORTED_MS);
	survey(&(struct service_visitor){ctl, warn_if_excluded});
}
