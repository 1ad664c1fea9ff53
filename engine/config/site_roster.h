/* SPDX-License-Identifier: Apache-2.0 */
/* The daemon's list of sites, from its configuration file and the roster; see site_roster.c. */
#ifndef TS_CONFIG_SITE_ROSTER_H
#define TS_CONFIG_SITE_ROSTER_H

#include "engine/config/site_files.h"
#include "engine/quorum/fsm/roster_change.h"

struct site_roster {
	struct roster_seed seed;
	uint32_t self; /* this site's id; 0: it has not joined yet */
	char etcd_prefix[CONFIG_PREFIX_BYTES];
	char path[CONFIG_PATH_BYTES + 16];
};

/* Read the saved roster, if there is one.  -ERR_CORRUPT, -ERR_IO, -ERR_PERMISSION. */
MUST_CHECK int site_roster_load(struct site_roster *r, const char *path, const struct config *file);
/* Take the sites of a configuration file. */
void site_roster_configure(struct site_roster *r, const struct config *file);
/* Make a newer roster the saved one, in memory even if the file cannot be written. */
MUST_CHECK int site_roster_save(struct site_roster *r, const struct roster *roster);

/* Replace the sites of `config` with those in effect. */
void site_roster_overlay(const struct site_roster *r, struct config *config);
/* Keep the default etcd prefix that the cluster had when its roster was recorded. */
void site_roster_keep_prefix(const struct site_roster *r, struct config *config);
/* A site of the file that cannot be added, because its position stands for a used id; or NULL. */
const char *site_roster_unplaced(const struct site_roster *r);
/* For tools: mark the file's entries for removed sites as retired, if the saved roster is readable. */
void site_roster_retire_removed(struct config *file);

#endif
