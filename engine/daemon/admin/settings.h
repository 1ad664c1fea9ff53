/* SPDX-License-Identifier: Apache-2.0 */
/* How the admin server reaches the cluster's settings.  All callbacks are for the site's thread. */
#ifndef TS_ADMIN_SETTINGS_H
#define TS_ADMIN_SETTINGS_H

#include "engine/base/types.h"
#include "proto/admin.pb-c.h"

#define SETTINGS_CAUSE_BYTES 320U

struct settings_port {
	/* Stores and applies a change: 0, 1 if it was stored already, or an error with its cause. */
	int (*change)(struct settings_port *p, const Adm__SettingChange *m,
		      char cause[SETTINGS_CAUSE_BYTES]);
	/* With the secrets.  The result is valid until the caller returns to its loop. */
	const Adm__Settings *(*get)(struct settings_port *p);
	/* This site and then the others; 0 if no store is available to tell. */
	uint32_t (*sites)(struct settings_port *p, Adm__SettingsSite ret[CLUSTER_SITES_MAX]);
	const char *allow; /* the site's list for groups without their own; it changes in place */
};

struct admin_server;
/* The cluster's --keep-deleted, or KEEP_DELETED_UNSET.  The site's thread must be the caller, or wait for it. */
uint32_t settings_keep_deleted_s(const struct admin_server *server);

#endif
