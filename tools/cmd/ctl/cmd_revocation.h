/* SPDX-License-Identifier: Apache-2.0 */
/* `pki publish`, which `pki revoke` shares. */
#ifndef TS_CTL_CMD_REVOCATION_H
#define TS_CTL_CMD_REVOCATION_H

#include "tools/lib/cli/ctl.h"

struct publication {
	bool force, yes, no_ssh;
	bool needs_witness; /* otherwise one that cannot be reached gives only a warning */
	const char *name;   /* that has just been revoked, or NULL */
};

/* `given` is a CA's directory or a list.  Prints the result, and returns the exit code. */
int revocations_publish(struct ctl *ctl, const char *given, const struct publication *how);

#endif
