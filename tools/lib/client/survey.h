/* SPDX-License-Identifier: Apache-2.0 */
/* Which of the sites that answer still belong to the cluster; see survey.c.  Private to the library. */
#ifndef TS_CLIENT_SURVEY_H
#define TS_CLIENT_SURVEY_H

#include "tools/lib/client/sites.h"

/* How long a survey waits for silent sites.  It never exceeds the handle's patience. */
enum tsi_survey_wait {
	TSI_SURVEY_BRIEF,   /* until shortly after the first answer */
	TSI_SURVEY_LISTING, /* a little longer, but not for a site that has been silent before */
	TSI_SURVEY_QUORUM,  /* until shortly after the first answer of a site with a quorum */
	TSI_SURVEY_PATIENT, /* whoever answers */
};

/* Asks one site.  False, with the cause in `info`, if it does not answer or turns out to be revoked. */
bool tsi_survey_site(struct tsi_site *s);
/* Asks all sites that have not answered yet, and those that they list. */
void tsi_survey(struct tsi_sites *t, enum tsi_survey_wait wait);

bool tsi_site_has_answered(const struct tsi_site *s);
/* A site according to which `s`, which has answered, is not a member; or NULL. */
const struct tsi_site *tsi_site_disowner(const struct tsi_site *s);

#endif
