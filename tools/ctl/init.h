/* SPDX-License-Identifier: Apache-2.0 */
/* The cluster that `twinshore init` describes, and the text files generated from it. */
#ifndef TS_CTL_INIT_H
#define TS_CTL_INIT_H

#include <stdio.h>

#include "engine/base/types.h"
#include "engine/uring/address_input.h"

#define INIT_MACHINES_MAX 12u
#define INIT_PATH_BYTES 512u

enum init_role { INIT_SITE, INIT_ASYNC, INIT_WITNESS, INIT_CLIENT, INIT_ROLES };

struct init_machine {
	enum init_role role;
	char name[SITE_NAME_BYTES_MAX + 1];
	struct address address; /* unused for a client */
	int port_offset;	/* added to each default port */
};

struct init_plan {
	struct init_machine machines[INIT_MACHINES_MAX]; /* ordered by role */
	uint32_t count, role_count[INIT_ROLES];
	char dir[INIT_PATH_BYTES / 2]; /* absolute */
	const char *store;
	uint64_t store_bytes; /* 0 for a block device */
	bool in_place;
};

const char *init_config_name(const struct init_machine *m);
const char *init_program_name(const struct init_machine *m);
void init_print_config(FILE *out, const struct init_plan *plan, const struct init_machine *m);
void init_print_installer(FILE *out, const struct init_plan *plan, const struct init_machine *m);

#endif
