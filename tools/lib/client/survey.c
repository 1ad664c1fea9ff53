/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Which of the sites that answer still belong to the cluster.
 *
 * A site that was revoked or removed may keep running, and does not know it.  So we ask the others for
 * their revocation lists and their quorum, and compare the lists of sites in their Hellos.  The lists
 * are applied first, so nothing else that a revoked site says is believed.
 *
 * A site that another one does not list is either removed or new.  We assume that it is removed, unless
 * it has a quorum and the other one has none.  An error costs little, because a new site is not needed
 * while an older one answers.
 */
#include "tools/lib/client/survey.h"

#include "proto/settings.h"
#include "tools/lib/client/request.h"

/* The responses belong to the sites. */
struct survey {
	enum tsi_survey_wait wait;
	const Adm__Settings *lists[TSI_SITES_MAX];
};

bool tsi_site_has_answered(const struct tsi_site *s)
{
	return s->link.hello != NULL && !s->info.failed;
}

static void ask_site(struct tsi_site *s, void *arg)
{
	struct survey *survey = arg;
	const Adm__Response *r = tsi_site_try(s, REQUEST_OF(QUORUM, quorum));
	enum ts_quorum_state state = r != NULL && r->body_case == ADM__RESPONSE__BODY_QUORUM
					     ? ts_quorum_state(r->quorum->quorum)
					     : TS_QUORUM_UNKNOWN;

	s->has_quorum = state == TS_QUORUM_OK || state == TS_QUORUM_ALONE;
	r = !s->info.failed && s->table->options.tls_ca != NULL
		    ? tsi_site_try(s, REQUEST_OF(SETTING_LIST, setting_list,
						 .name = (char *)SETTING_CRL))
		    : NULL;
	if (r != NULL && r->body_case == ADM__RESPONSE__BODY_SETTINGS)
		survey->lists[s - s->table->sites] = r->settings;
	s->surveyed = !s->info.failed;
	if (s->surveyed && survey->wait == TSI_SURVEY_BRIEF)
		tsi_sites_hurry(s->table, s->has_quorum ? TSI_BRIEF_MS : TSI_PATIENCE_MS);
	else if (s->surveyed && (survey->wait == TSI_SURVEY_LISTING ||
				 (survey->wait == TSI_SURVEY_QUORUM && s->has_quorum)))
		tsi_sites_hurry(s->table, TSI_PATIENCE_MS);
}

static void drop_revoked(struct tsi_sites *t)
{
	struct ts_error error;

	FOR_EACH_SITE(s, t)
		for (size_t i = 0; i < t->revocations.count; i++)
			if (tsi_is_revoked_by(&s->link, t->revocations.lists[i].text)) {
				tsi_fail_revoked(&s->link, &t->options, &error);
				tsi_site_fail(s, &error, tsi_now_ms());
			}
}

/* The same list can be published again after a withdrawal. */
static bool is_superseded(const struct tsi_sites *t, const struct survey *survey,
			  const Adm__Setting *setting)
{
	for (uint32_t i = 0; i < t->count; i++) {
		const Adm__Setting *other = survey->lists[i] != NULL && !t->sites[i].info.failed
						    ? setting_find(survey->lists[i], setting->name)
						    : NULL;

		if (other != NULL && other->version > setting->version)
			return true;
	}
	return false;
}

static void apply_lists(struct tsi_sites *t, const struct survey *survey)
{
	const char *ca = t->options.tls_ca;
	bool changed = false;

	for (uint32_t i = 0; i < t->count; i++)
		if (survey->lists[i] != NULL)
			changed |= tsi_revocations_add(&t->revocations, ca, survey->lists[i]);
	if (changed)
		drop_revoked(t);
	for (uint32_t i = 0; i < t->count; i++) {
		const Adm__Settings *lists = t->sites[i].info.failed ? NULL : survey->lists[i];

		for (size_t k = 0; lists != NULL && k < lists->n_settings; k++)
			changed |= !is_superseded(t, survey, lists->settings[k]) &&
				   tsi_revocations_withdraw(&t->revocations, lists->settings[k]);
	}
	if (changed) /* without a writable directory, they last as long as the handle */
		(void)tsi_revocations_save(&t->revocations, ca);
}

bool tsi_survey_site(struct tsi_site *s)
{
	struct survey survey = {TSI_SURVEY_PATIENT};

	ask_site(s, &survey);
	apply_lists(s->table, &survey);
	return !s->info.failed;
}

static bool is_reached_as_given(struct tsi_site *listed)
{
	const struct tsi_sites *t = listed->table;

	for (uint32_t i = 0; i < t->given; i++)
		if (strcmp(t->sites[i].link.text, listed->listed.admin) == 0)
			return true;
	return !tsi_site_is_distinct(listed);
}

static bool is_brief(enum tsi_survey_wait wait)
{
	return wait == TSI_SURVEY_BRIEF || wait == TSI_SURVEY_LISTING;
}

static bool is_due(struct tsi_site *s, enum tsi_survey_wait wait)
{
	if (s->info.failed ? !s->hurried || is_brief(wait) : s->surveyed)
		return false;
	return tsi_site_is_given(s) ||
	       (!s->table->given_only && s->listed.admin[0] != '\0' && !is_reached_as_given(s));
}

void tsi_survey(struct tsi_sites *t, enum tsi_survey_wait wait)
{
	const uint32_t answer_ms = t->answer_ms;
	bool asked[TSI_SITES_MAX] = {false}, more = true;
	struct survey survey = {wait};

	t->answer_ms = t->patience_ms;
	while (more) {
		bool due[TSI_SITES_MAX] = {false}, answered = false, has_quorum = false;

		more = false;
		for (uint32_t i = 0; i < t->count; i++) {
			struct tsi_site *s = &t->sites[i];

			due[i] = !asked[i] && is_due(s, wait);
			asked[i] |= due[i];
			more |= due[i];
			answered |= tsi_site_has_answered(s);
			has_quorum |= tsi_site_has_answered(s) && s->has_quorum;
			s->info.failed &= !due[i];
		}
		tsi_sites_run(t, due,
			      (is_brief(wait) && answered) ||
					      (wait == TSI_SURVEY_QUORUM && has_quorum)
				      ? TSI_PATIENCE_MS
				      : 0,
			      ask_site, &survey);
		apply_lists(t, &survey);
		FOR_EACH_SITE(s, t)
			if (!s->link.hello_is_learned) {
				tsi_sites_learn(s, false);
				more |= tsi_site_has_answered(s);
			}
	}
	t->answer_ms = answer_ms;
}

static bool is_standalone(const struct tsi_site *s)
{
	return s->link.hello != NULL && s->link.hello->n_sites == 1;
}

const struct tsi_site *tsi_site_disowner(const struct tsi_site *s)
{
	const struct tsi_site *found = NULL;

	FOR_EACH_SITE(other, s->table)
		if (tsi_site_has_answered(other) && other->link.hello->n_sites != 0 &&
		    !(is_standalone(other) && is_standalone(s)) &&
		    !tsi_hello_lists(other->link.hello, s->link.site) &&
		    (other->has_quorum || (!s->has_quorum && found == NULL)))
			found = other;
	return found;
}
