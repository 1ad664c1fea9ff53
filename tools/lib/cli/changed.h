/* SPDX-License-Identifier: Apache-2.0 */
/* The member `changed` in the JSON result of every command that is not a query. */
#ifndef TS_CLI_CHANGED_H
#define TS_CLI_CHANGED_H

struct json_t;

/* From ctl_parse. */
void changed_begin(const char *command, bool dry_run);
/* For a command that also acts outside the daemons: whether it has changed anything there. */
void changed_locally(bool changed);
/* False for a query. */
bool changed_get(bool *ret);
/* Add the member to a result that is written with Jansson, unless it has one.  json_end does so itself. */
void changed_add(struct json_t *document);

#endif
