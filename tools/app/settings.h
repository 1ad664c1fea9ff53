/* SPDX-License-Identifier: Apache-2.0 */
/* How an application is protected: the annotations of its Namespace. */
#ifndef TS_APP_SETTINGS_H
#define TS_APP_SETTINGS_H

#include "tools/app/object.h"

struct settings {
	const char *selector, *exclude, *standby;  /* "": none */
	int64_t snapshot_every_s, auto_failover_s; /* 0: never */
	uint64_t keep;
};

MUST_CHECK int settings_parse(const json_t *namespace, struct settings *ret);
/* "" and "off" leave the result alone. */
MUST_CHECK int seconds_parse(const char *name, const char *text, int64_t min_s, int64_t *ret_s);

#endif
