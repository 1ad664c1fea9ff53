/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reloading the configuration.
 *
 * Each row of config.tbl names the handler that applies its key.  We keep the configuration that is in effect,
 * and call the handlers in order, each with that configuration plus its own changed keys.  A key takes its new
 * value there only if the handler succeeds.  Every other key that differs from the file has either failed or
 * waits for a restart, and remains a warning until a later reload finds no difference.
 */
#include "engine/daemon/node/reload.h"

#include <stdlib.h>
#include <string.h>

#include "engine/base/log.h"
#include "engine/config/config_diff.h"
#include "engine/daemon/node/reload_reply.h"

struct attempt {
	struct config file, next;
	struct reload_names applied;
};

static void names_add(struct reload_names *n, const char *name, size_t bytes)
{
	char *line = n->lines[n->count != 0 ? n->count - 1 : 0];
	size_t at = n->count != 0 ? strlen(line) : 0;

	if (n->count == 0 || (at + bytes + 3 > RELOAD_TEXT_BYTES && n->count < RELOAD_LINES_MAX)) {
		line = n->lines[n->count++];
		at = 0;
	}
	snprintf(line + at, RELOAD_TEXT_BYTES - at, "%s%.*s", at != 0 ? ", " : "", (int)bytes,
		 name);
}

/* The keys of a list's entries are named once, as the list. */
static void name_changes(struct reload_names *names, enum config_reload handler,
			 const struct config *a, const struct config *b)
{
	const struct config_row *row;
	const char *last = "";

	for (uint32_t i = 0; (row = config_row_at(i)) != NULL; i++) {
		size_t bytes = strcspn(row->path, "[");

		if (row->reload != handler || !config_key_differs(row, a, b) ||
		    strncmp(last, row->path, bytes + 1) == 0)
			continue;
		names_add(names, row->path, bytes);
		last = row->path;
	}
}

static void run_handler(struct reload *r, enum config_reload which, struct attempt *a)
{
	const struct reload_handler *h = &r->handlers[which];
	struct reload_step step = {.running = &r->running, .next = &a->next, .file = &a->file};
	struct reload_names changed = {0};
	const struct config_row *row;
	int rc;

	a->next = r->running;
	for (uint32_t i = 0; (row = config_row_at(i)) != NULL; i++)
		if (row->reload == which && (row->who & a->file.kind) != 0)
			config_key_copy(row, &a->next, &a->file);
	name_changes(&changed, which, &r->running, &a->next);
	if (changed.count == 0 && !h->always)
		return;
	rc = h->apply != NULL ? h->apply(r->owner, &step) : RELOAD_NEEDS_RESTART;
	if (rc < 0)
		snprintf(r->errors[which], sizeof(r->errors[which]), RELOAD_FAILED " %.90s: %s",
			 changed.count != 0	      ? changed.lines[0]
			 : which == CONFIG_RELOAD_TLS ? "the certificates"
						      : "the configuration",
			 step.cause);
	else
		name_changes(rc == 0 ? &a->applied : &r->pending, which, &r->running, &a->next);
	if (step.pending[0] != '\0')
		names_add(&r->pending, step.pending, strlen(step.pending));
	if (rc == 0)
		r->running = a->next;
}

static void tell(struct reload *r, int waiter, enum log_level level, const char *phrase,
		 const char *text)
{
	if (level == LOG_ERROR)
		log_error(r->log, "node", "%s%s", phrase, text);
	else if (level == LOG_WARN)
		log_warn(r->log, "node", "%s%s", phrase, text);
	else
		log_info(r->log, "node", "%s%s", phrase, text);
	reload_reply_add(waiter, phrase, text);
}

/* The line that begins with "reloaded" comes last, and is missing if nothing worked. */
static void report(struct reload *r, const struct reload_names *applied)
{
	int waiter = reload_reply_open();
	bool failed = false;

	for (uint32_t i = 0; i < CONFIG_RELOAD_COUNT; i++) {
		if (r->errors[i][0] != '\0')
			tell(r, waiter, LOG_ERROR, "", r->errors[i]);
		failed |= r->errors[i][0] != '\0';
	}
	for (uint32_t i = 0; i < r->pending.count; i++)
		tell(r, waiter, LOG_WARN, RELOAD_PENDING " ", r->pending.lines[i]);
	for (uint32_t i = 0; i < applied->count; i++)
		tell(r, waiter, LOG_INFO, "reloaded ", applied->lines[i]);
	if (applied->count == 0 && !failed)
		tell(r, waiter, LOG_INFO, "reloaded the configuration; ",
		     r->pending.count != 0 ? "the changes take effect after a restart"
					   : "no key has changed");
	reload_reply_close(waiter, !failed);
}

void reload_run(struct reload *r)
{
	struct attempt *a = calloc(1, sizeof(*a));
	struct config_error error = {"out of memory"};

	if (a == NULL || config_load(r->path, r->running.kind, &a->file, &error) < 0) {
		snprintf(r->errors[CONFIG_RELOAD_RESTART], sizeof(r->errors[0]),
			 RELOAD_FAILED " the configuration: %.450s; keeping the old one",
			 error.text);
	} else {
		if (r->adjust != NULL)
			r->adjust(r->owner, &a->file);
		memset(r->errors, 0, sizeof(r->errors));
		r->pending.count = 0;
		for (enum config_reload which = 0; which < CONFIG_RELOAD_COUNT; which++)
			run_handler(r, which, a);
	}
	report(r, a != NULL ? &a->applied : &(struct reload_names){0});
	free(a);
}

bool reload_certificates(struct reload *r)
{
	struct reload_step step = {&r->running, &r->running, &r->running};
	char *error = r->errors[CONFIG_RELOAD_TLS];

	if (r->handlers[CONFIG_RELOAD_TLS].apply(r->owner, &step) >= 0) {
		error[0] = '\0';
		return true;
	}
	if (strstr(error, step.cause) == NULL) {
		snprintf(error, sizeof(r->errors[0]), RELOAD_FAILED " the certificates: %s",
			 step.cause);
		log_error(r->log, "node", "%s", error);
	}
	return false;
}

bool reload_warning(const struct reload *r, uint32_t *index, char *text, size_t bytes,
		    enum cause *ret_cause)
{
	*ret_cause = CAUSE_CONFIG_REJECTED;
	for (uint32_t i = 0; i < CONFIG_RELOAD_COUNT; i++)
		if (r->errors[i][0] != '\0' && (*index)-- == 0)
			return snprintf(text, bytes, "%s", r->errors[i]) > 0;
	*ret_cause = CAUSE_CONFIG_PENDING;
	for (uint32_t i = 0; i < r->pending.count; i++)
		if ((*index)-- == 0)
			return snprintf(text, bytes, RELOAD_PENDING " %s", r->pending.lines[i]) > 0;
	return false;
}
