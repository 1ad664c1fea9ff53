/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What `twinshore init` generates for NBD clients, and the script that installs a whole cluster.
 *
 * A client's configuration has only the keys for `attach`, and its own certificate, which has no admin
 * role.  Its installer adds those keys to the machine's file, which an administrator may have already.
 */
#include "tools/cmd/ctl/init.h"
#include "tools/lib/attach/remote.h"

void init_print_nbd_config(FILE *out, const struct init_plan *plan, const struct init_machine *m)
{
	uint32_t sites = plan->role_count[INIT_SITE], distant = plan->role_count[INIT_ASYNC];

	fputs("# Created by 'twinshore init'. See CLIENT CONFIGURATION in twinshore(1).\n"
	      "nbd_certs: .\nnbd_sites: [",
	      out);
	/* A distant site keeps the last place in a list that is too long. */
	for (uint32_t i = 0; i < sites + distant && i < REMOTE_SITES_MAX; i++) {
		m = &plan->machines[i == REMOTE_SITES_MAX - 1 && i < sites && distant != 0 ? sites
											   : i];
		fputs(i > 0 ? ", " : "", out);
		init_print_address(out, m->address.host, PORT_NBD + m->port_offset);
	}
	fputs("]\n", out);
}

void init_print_cluster_installer(FILE *out, const struct init_plan *plan,
				  const struct init_machine *m)
{
	static const enum init_role order[] = {INIT_WITNESS, INIT_SITE, INIT_ASYNC};

	fputs("#!/bin/sh\n"
	      "# usage: install.sh [NAME...]\n"
	      "# Runs each server's install.sh at its machine, as root over SSH, except that the named\n"
	      "# directories, such as admin and client, are installed on this machine. It can be repeated.\n"
	      "set -eu\n"
	      "cd \"$(dirname \"$0\")\"\n"
	      "here=\" $* \"\n"
	      "for name; do\n"
	      "\tif [ \"$name\" != \"${name%/}\" ] || [ ! -f \"./$name/install.sh\" ]; then\n"
	      "\t\techo \"cannot install $name: expected the name of a directory in $PWD\" >&2\n"
	      "\t\texit 2\n"
	      "\tfi\n"
	      "done\n\n"
	      "server() {\n"
	      "\tcase $here in *\" $1 \"*) return ;; esac\n"
	      "\techo \"installing $1 at $2\"\n"
	      "\ttar -cf - \"$1\" | ssh \"root@$2\" 'dir=$(mktemp -d) && trap \"rm -r $dir\" EXIT &&\n"
	      "\t\ttar -xof - -C \"$dir\" && sh \"$dir\"/*/install.sh'\n"
	      "}\n\n",
	      out);
	for (size_t i = 0; i < ARRAY_COUNT(order); i++)
		for (m = plan->machines; m < plan->machines + plan->count; m++)
			if (m->role == order[i])
				fprintf(out, "server %s '%s'\n", m->name, m->address.host);
	fputs("for name; do\n"
	      "\techo \"installing $name on this machine\"\n"
	      "\tsh \"./$name/install.sh\"\n"
	      "done\n",
	      out);
}
