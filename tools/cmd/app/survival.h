/* SPDX-License-Identifier: Apache-2.0 */
/* Which copy of an application survives the loss of its cluster.  Nothing here does I/O. */
#ifndef TS_APP_SURVIVAL_H
#define TS_APP_SURVIVAL_H

#include "tools/lib/backup/standby.h"
#include "tools/lib/common/csi_config.h"
#include "tools/lib/kube/scope.h"

struct survival_facts {
	const Adm__Group *status;
	const char *site;	 /* that has reported the status */
	const struct pool *pool; /* as the asking cluster configures it */
	bool is_owner;		 /* the asking cluster runs the application */
	struct standby_state pairing;
	const char *paired_target; /* through which the pool pairs all groups, or "" */
	int64_t without_objects_s; /* backups until this time contain no captured objects */
	bool is_hosted;		   /* the listed sites are pods of the asking cluster */
};

struct survival {
	const char *copy; /* "replica", "standby", "backup" or "none" */
	const char
		*state; /* "unprotected" or "pending" if the pairing's promise is not kept, or "" */
	const char *remark; /* what the user should know about it, or "" */
};

struct survival survival_of(const struct survival_facts *f);

#endif
