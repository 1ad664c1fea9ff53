/* SPDX-License-Identifier: Apache-2.0 */
/* The options of engine/shard/option/options.tbl on a command line.  Point ctl->settings at them before ctl_parse. */
#ifndef TS_CTL_SETTINGS_H
#define TS_CTL_SETTINGS_H

#include "engine/shard/option/message.h"
#include "tools/lib/cli/ctl.h"

struct settings {
	const struct option_table *table;
	void *values;
	bool switches_are_flags; /* --reserve instead of --reserve on */
	uint64_t given;
	const char *text[OPTION_ROWS_MAX]; /* as typed, or NULL */
	bool flag[OPTION_ROWS_MAX];
	uint64_t memory[OPTION_ROWS_MAX * 32]; /* for settings_put */
	size_t used;
};

/* For ctl_parse: convert the texts to values.  0 or an exit code. */
int settings_parse(const struct ctl *ctl, struct settings *s);
/* Write the given options to `m`, and make it the request's message.  False if it got none. */
bool settings_put(struct settings *s, Adm__Request *request, ProtobufCMessage *m);

#endif
