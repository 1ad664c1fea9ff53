/* SPDX-License-Identifier: Apache-2.0 */
/* How a backup command names and opens its repository, and what such commands print. */
#ifndef TS_PROTECT_REPOSITORY_H
#define TS_PROTECT_REPOSITORY_H

#include "tools/cmd/protect/command.h"
#include "tools/lib/backup/reader.h"

/* Start with zeroes. */
struct target_options {
	const char *name, *bandwidth, *jobs;
	const char *location, *key_file, *endpoint, *region, *credentials, *profile, *ca_file;
	bool continues;	      /* --continue of a restore */
	bool offers_location; /* the command works without a daemon, which its hints should say */
	struct backup_target target;
};

#define TARGET_OPTIONS(o)                                         \
	{"--target", &(o).name}, {"--bandwidth", &(o).bandwidth}, \
	{                                                         \
		"--jobs", &(o).jobs                               \
	}

/* For commands that also work without a daemon. */
#define LOCATION_OPTIONS(o)                                                       \
	{"--location", &(o).location}, {"--key-file", &(o).key_file},             \
		{"--endpoint", &(o).endpoint}, {"--region", &(o).region},         \
		{"--credentials", &(o).credentials}, {"--profile", &(o).profile}, \
	{                                                                         \
		"--ca-file", &(o).ca_file                                         \
	}

/* Fill in o->target.  Connects to the site unless --location was given. */
bool repository_select(struct invocation *v, struct target_options *o);
bool repository_open(struct invocation *v, struct target_options *o); /* selects it too */
/* Open the backup v->group@v->snapshot.  NULL on failure. */
struct backup_reader *repository_open_reader(struct invocation *v, struct target_options *o,
					     bool random_access);
/* Make a path absolute; the text may be NULL. */
bool command_path(struct invocation *v, const char *text, char ret[PATH_BYTES]);
/* Split the first argument, GROUP[/VOLUME][@SNAPSHOT], into `group`, `ret` and `snapshot`. */
bool command_volume_subject(struct invocation *v, char ret[NAME_BYTES]);

json_t *point_document(const struct backup_point *p);
/* Print the summary, or the document, which it takes.  Returns 0. */
int print_transfer(struct invocation *v, const struct backup_result *r, const char *direction,
		   const char *summary, json_t *document);
/* Record what the target holds now, so that status and `assess` count no lost or damaged backup.
 * With `reread`, no cached metadata is used. */
void review_target(struct invocation *v, const char *target, bool reread);

int run_backup_key_change(struct invocation *v);
int run_backup_serve(struct invocation *v);
int run_mount(struct invocation *v);

#endif
