/* SPDX-License-Identifier: Apache-2.0 */
/*
 * `twinshore site add` and `site remove`.
 *
 * Both ask the site that receives the command to change the quorum's roster, which every daemon follows.
 */
#include <stdio.h>

#include "engine/base/size.h"
#include "engine/os/posix/address_input.h"
#include "tools/cmd/ctl/commands.h"
#include "tools/lib/cli/client.h"
#include "tools/lib/cli/ctl.h"

static int check_name(const struct ctl *ctl, const char *what, const char *name)
{
	if (site_name_is_valid(name))
		return 0;
	return ctl_invalid(ctl, what, name, 0, "use 1 to 32 lowercase letters, digits or '-'");
}

/* `full` has ADDRESS_BYTES_MAX + 1 bytes. */
static int read_address(const struct ctl *ctl, const char *what, const char *text, uint16_t port,
			char *full, struct address *ret)
{
	if (address_of_peer(text, port, full, ret))
		return 0;
	return ctl_invalid(ctl, what, text, 0,
			   "expected HOST or HOST:PORT, as the other sites can reach it");
}

int cmd_site_add(struct ctl *ctl, int argc, char **argv)
{
	const char *args[2], *zone = NULL, *quorum_text = NULL;
	char replication[ADDRESS_BYTES_MAX + 1], quorum[ADDRESS_BYTES_MAX + 1];
	bool async = false, update = false;
	const struct opt opts[] = {{"--quorum-address", &quorum_text, NULL},
				   {"--zone", &zone, NULL},
				   {"--async", NULL, &async},
				   {"--update", NULL, &update},
				   {NULL, NULL, NULL}};
	struct address address, quorum_address;
	int rc = ctl_parse(ctl, argc, argv, opts, 2, 2, args);

	if (rc == 0)
		rc = check_name(ctl, "site name", args[0]);
	if (rc == 0 && zone != NULL)
		rc = check_name(ctl, "--zone", zone);
	if (rc == 0)
		rc = read_address(ctl, "address", args[1], PORT_REPLICATION, replication, &address);
	if (rc == 0)
		rc = read_address(ctl, "--quorum-address",
				  quorum_text != NULL ? quorum_text : address.host,
				  (uint16_t)(address.port + PORT_QUORUM - PORT_REPLICATION), quorum,
				  &quorum_address);
	if (rc == 0)
		rc = client_call(ctl, REQUEST_OF(SITE_ADD, site_add, .name = (char *)args[0],
						 .address = replication, .quorum_address = quorum,
						 .zone = (char *)(zone != NULL ? zone : ""),
						 .async = async, .update = update));
	if (rc != 0 || ctl->json)
		return rc != 0 ? rc : ctl_done(ctl, "site", args[0]);
	printf("recorded site %s at %s; 'twinshore status --cluster' shows whether it has connected\n",
	       args[0], replication);
	return CTL_DONE;
}

/* If the daemon cannot describe the site, the removal itself reports why. */
static int check_unique_data(const struct ctl *ctl, const char *name)
{
	const Adm__Response *r = NULL;
	struct client c;
	int rc = client_open(&c, ctl);

	if (rc == 0)
		r = client_try(&c, REQUEST_OF(CLUSTER, cluster, .drain_site = (char *)name),
			       ADM__RESPONSE__BODY_CLUSTER);
	client_close(&c);
	for (size_t i = 0; r != NULL && i < r->cluster->n_groups; i++) {
		const Adm__ClusterGroup *g = r->cluster->groups[i];

		if (g->primary[0] == '\0')
			return ctl_fail(ctl, CTL_FAILED, "in_use",
					"'twinshore site drain SITE --dry-run' lists such data. "
					"Use --force to give it up.",
					"cannot remove site %s: group %s: %s", name, g->name,
					g->note);
	}
	return rc;
}

int cmd_site_remove(struct ctl *ctl, int argc, char **argv)
{
	bool force = false;
	const struct opt opts[] = {{"--force", NULL, &force}, {NULL}};
	const char *name;
	int rc = ctl_parse(ctl, argc, argv, opts, 1, 1, &name);

	if (rc == 0)
		rc = check_name(ctl, "site name", name);
	if (rc == 0 && !force)
		rc = check_unique_data(ctl, name);
	if (rc == 0)
		rc = client_call(ctl, REQUEST_OF(SITE_REMOVE, site_remove, .name = (char *)name));
	if (rc != 0 || ctl->json)
		return rc != 0 ? rc : ctl_done(ctl, "site", name);
	printf("removed site %s from the cluster; its store was not erased\n"
	       "its certificate stays valid until you run 'twinshore machine remove DIR %s'\n",
	       name, name);
	return CTL_DONE;
}
