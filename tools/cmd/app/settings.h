/* SPDX-License-Identifier: Apache-2.0 */
/* How an application is protected: the annotations of its Namespace. */
#ifndef TS_APP_SETTINGS_H
#define TS_APP_SETTINGS_H

#include "tools/cmd/app/group.h"
#include "tools/cmd/app/object.h"

struct settings {
	const char *selector, *exclude, *standby;  /* "": none */
	int64_t snapshot_every_s, auto_failover_s; /* 0: never */
	uint64_t keep;
	struct ts_error *problem; /* the first setting that was ignored, or NULL */
};

/* Invalid settings get harmless values.  The result lives in the current scope. */
struct settings settings_read(const json_t *namespace);
/* Turn off what the group's replicas cannot provide.  Fails only if the group has no status. */
MUST_CHECK int settings_fit(struct settings *s, struct app_group *g);
/* Fails if a setting was ignored. */
MUST_CHECK int settings_check(const struct settings *s);
/* settings_read and settings_check. */
MUST_CHECK int settings_parse(const json_t *namespace, struct settings *ret);
/* "" and "off" leave the result alone. */
MUST_CHECK int seconds_parse(const char *name, const char *text, int64_t min_s, int64_t *ret_s);

#endif
