/* SPDX-License-Identifier: Apache-2.0 */
/* The cluster that `twinshore init` describes, and the text files generated from it. */
#ifndef TS_CTL_INIT_H
#define TS_CTL_INIT_H

#include <stdio.h>

#include "engine/base/types.h"
#include "engine/config/config.h"
#include "engine/os/posix/address_input.h"
#include "engine/tls/pki.h"

#define INIT_MACHINES_MAX (CLUSTER_SITES_MAX + 16u)
#define INIT_PATH_BYTES 512u
#define INIT_ADMIN_NAME "admin"		  /* the client that --cluster adds */
#define INIT_STORES_VARIABLE "\nstores='" /* in an install.sh, before the size and the path */

enum init_role { INIT_SITE, INIT_ASYNC, INIT_WITNESS, INIT_CLIENT, INIT_ROLES };

struct init_machine {
	enum init_role role;
	char name[SITE_NAME_BYTES_MAX + 1];
	struct address address; /* unused for a client */
	int port_offset;	/* added to each default port */
	char zone[SITE_NAME_BYTES_MAX + 1];
	bool votes;
	bool is_admin; /* of a client */
};

struct init_plan {
	struct init_machine machines[INIT_MACHINES_MAX]; /* ordered by role */
	uint32_t count, role_count[INIT_ROLES];
	char dir[INIT_PATH_BYTES / 2]; /* absolute */
	const char *store;
	uint64_t store_bytes; /* 0 for a block device */
	bool in_place;
	bool cluster_allow;	       /* the sites require the cluster's allow list */
	const char *crl;	       /* with --add: the revocation list of the CA, or NULL */
	bool remote_admin;	       /* the sites get admin_listen */
	const struct config *existing; /* with --add: that of a site in `dir`; otherwise NULL */
};

/* What `init --add` takes from the directory of a cluster. */
struct init_existing {
	struct config config;
	struct pki_pair ca;
};

/* Whether two machines on one host collide.  The replication and quorum ports are adjacent. */
static inline bool init_ports_overlap(int offset, int other_offset)
{
	return offset - other_offset >= -1 && offset - other_offset <= 1;
}

struct ctl;

/* Read plan->dir and complete the plan from it.  Returns 0 or an exit code. */
int init_add_read(const struct ctl *ctl, struct init_plan *plan, struct init_existing *ret);
/* Set `votes`.  With more sites than votes, this puts the voting ones first. */
void init_choose_voters(struct init_plan *plan);

const char *init_config_name(const struct init_machine *m);
const char *init_program_name(const struct init_machine *m);
void init_print_config(FILE *out, const struct init_plan *plan, const struct init_machine *m);
/* The command that admits the machine to a running cluster. */
void init_print_site_add(FILE *out, const struct init_machine *m);
void init_print_installer(FILE *out, const struct init_plan *plan, const struct init_machine *m);
void init_print_address(FILE *out, const char *host, int port);

void init_print_client_config(FILE *out, const struct init_plan *plan,
			      const struct init_machine *m);
void init_print_nbd_config(FILE *out, const struct init_plan *plan, const struct init_machine *m);
void init_print_cluster_installer(FILE *out, const struct init_plan *plan,
				  const struct init_machine *m);
/* Appends the added sites to admin/client.yaml.  False if it is missing or no longer ends with them. */
bool init_extend_client_config(const struct init_plan *plan);

#endif
