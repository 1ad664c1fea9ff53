/* SPDX-License-Identifier: Apache-2.0 */
/* Reloading the configuration of a site or a witness; see reload.c.  For the main thread. */
#ifndef TS_NODE_RELOAD_H
#define TS_NODE_RELOAD_H

#include "engine/config/config_table.h"
#include "engine/shard/diagnosis/diagnosis.h"

#define RELOAD_FAILED "cannot reload"
#define RELOAD_PENDING "a restart is needed to apply"

#define RELOAD_TEXT_BYTES 400u
#define RELOAD_LINES_MAX 6u
#define RELOAD_NEEDS_RESTART 1

struct log;

struct reload_step {
	const struct config *running; /* what is in effect */
	const struct config *next;    /* the same, with this handler's keys changed */
	const struct config *file;    /* everything that was read */
	char cause[RELOAD_TEXT_BYTES];
	char pending[RELOAD_TEXT_BYTES]; /* a part of the change that waits for a restart, or "" */
};

struct reload_handler {
	/* Returns 0, RELOAD_NEEDS_RESTART, or an error with step->cause.  NULL: it needs a restart. */
	int (*apply)(void *owner, struct reload_step *step);
	bool always; /* also if its keys are unchanged */
};

/* Names separated by commas, in lines that fit a warning. */
struct reload_names {
	char lines[RELOAD_LINES_MAX][RELOAD_TEXT_BYTES];
	uint32_t count;
};

struct reload {
	const char *path;
	struct log *log;
	const struct reload_handler *handlers;		  /* by enum config_reload */
	void (*adjust)(void *owner, struct config *file); /* before the comparison; may be NULL */
	void *owner;
	struct config running;
	struct reload_names pending;
	/* The errors of the last reload, by handler; at CONFIG_RELOAD_RESTART, that of reading the file. */
	char errors[CONFIG_RELOAD_COUNT][RELOAD_TEXT_BYTES + 112];
};

/* Reads the file, applies it, and reports to the log and to a waiting `--reload`. */
void reload_run(struct reload *r);
/* Runs only the handler of the tls section, for files that have changed.  False if it failed. */
bool reload_certificates(struct reload *r);
/* What has failed or waits for a restart.  False at the end, with *index reduced by their number. */
bool reload_warning(const struct reload *r, uint32_t *index, char *text, size_t bytes,
		    enum cause *ret_cause);

#endif
