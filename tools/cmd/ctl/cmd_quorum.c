/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tools/cmd/ctl/cmd_quorum.c
 * Purpose.     The commands that change the members of the quorum.
 */
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "engine/base/size.h"
#include "engine/os/posix/address_input.h"
#include "tools/lib/cli/client.h"
#include "tools/cmd/ctl/cmd_cluster.h"
#include "tools/cmd/ctl/commands.h"
#include "tools/lib/cli/ctl.h"
#include "tools/lib/cli/json.h"

#define RECOVER_TIMEOUT_MS 600000U /* each call to a dead machine takes seconds */
#define QUIET_MS 5000U
#define POLL_US 200000U

static int members_change(struct ctl *ctl, int argc, char **argv, const char *verb,
			  uint32_t args_min, uint32_t args_max)
{
	const char *args[2] = {NULL, NULL};
	char address[128] = "";
	int rc = ctl_parse(ctl, argc, argv, NULL, args_min, args_max, args);

	if (rc != 0)
		return rc;
	if (!site_name_is_valid(args[0]))
		return ctl_usage(ctl,
				 "invalid member name '%.80s': use 1 to 32 lowercase letters, "
				 "digits or '-'",
				 args[0]);
	if (args[1] != NULL && address_complete(args[1], PORT_QUORUM, false, address) < 0)
		return ctl_invalid(ctl, "address", args[1], 0, "expected HOST or HOST:PORT");
	return client_change(ctl,
			     REQUEST_OF(QUORUM_CHANGE, quorum_change, .what = (char *)verb,
					.name = (char *)args[0], .address = address),
			     "member", args[0]);
}

int cmd_quorum_add(struct ctl *ctl, int argc, char **argv)
{
	return members_change(ctl, argc, argv, "add", 2, 2);
}

int cmd_quorum_remove(struct ctl *ctl, int argc, char **argv)
{
	return members_change(ctl, argc, argv, "remove", 1, 1);
}

int cmd_quorum_replace(struct ctl *ctl, int argc, char **argv)
{
	return members_change(ctl, argc, argv, "replace", 1, 2);
}

int cmd_quorum_voters(struct ctl *ctl, int argc, char **argv)
{
	const char *text = NULL;
	uint64_t count;
	int rc = ctl_parse(ctl, argc, argv, NULL, 1, 1, &text);

	if (rc != 0)
		return rc;
	if (number_parse(text, &count) < 0 || (count != 3 && count != 5))
		return ctl_invalid(ctl, "number of voters", text, 0, "expected 3 or 5");
	return client_change(ctl,
			     REQUEST_OF(QUORUM_CHANGE, quorum_change, .what = (char *)"voters",
					.voters = (uint32_t)count),
			     "voters", text);
}

static size_t count_waiting(const Adm__ClusterReply *cluster)
{
	size_t count = 0;

	for (size_t i = 0; i < cluster->n_groups; i++)
		count += cluster->groups[i]->awaits_recovery != 0;
	return count;
}

/* After a recovery the sites register their groups.  Watch for as long as more of them resume. */
static int await_groups(const struct ctl *ctl, const Adm__ClusterReply **ret)
{
	uint64_t until_ms = 0;

	for (size_t fewest = SIZE_MAX;; usleep(POLL_US)) {
		int rc;

		client_forget();
		rc = cluster_query(ctl, REQUEST_OF(CLUSTER, cluster, .check_health = true), ret);
		if (rc != 0)
			return rc;
		if (count_waiting(*ret) < fewest) {
			fewest = count_waiting(*ret);
			until_ms = ctl_now_ms() + QUIET_MS;
		}
		if (fewest == 0 || ctl_now_ms() >= until_ms)
			return 0;
	}
}

static int report(const struct ctl *ctl, const Adm__ClusterReply *cluster)
{
	size_t waiting = count_waiting(cluster);
	struct json j;

	if (ctl->json) {
		json_document(&j, stdout);
		json_text(&j, "result", waiting == 0 ? "done" : "incomplete");
		json_number(&j, "resumed", cluster->n_groups - waiting);
		json_array(&j, "waiting");
	} else {
		printf("the quorum is working; %zu of %zu known groups have resumed\n",
		       cluster->n_groups - waiting, cluster->n_groups);
	}
	for (size_t i = 0; i < cluster->n_groups; i++) {
		const Adm__ClusterGroup *g = cluster->groups[i];

		if (g->awaits_recovery && ctl->json)
			cluster_group_json(&j, g);
		else if (g->awaits_recovery)
			printf("%s: %s\n", g->name, g->note);
		else if (g->unavailable && g->problem != NULL)
			ctl_note("group %s has its primary again, but is not served yet: %s", g->name,
				 g->problem->text);
	}
	if (ctl->json)
		json_end(&j);
	return waiting == 0 ? CTL_DONE : CTL_REFUSED;
}

int cmd_quorum_recover(struct ctl *ctl, int argc, char **argv)
{
	const char *name = NULL, *loss = NULL;
	bool force = false;
	const struct opt opts[] = {{"--fenced", &name, NULL},
				   {"--accept-loss", &loss, NULL},
				   {"--force", NULL, &force},
				   {NULL, NULL, NULL}};
	const Adm__ClusterReply *cluster;
	char *fenced[CTL_VALUES_MAX];
	size_t count = 0;
	int rc = ctl_parse(ctl, argc, argv, opts, 0, 0, NULL);

	for (int at = 0; rc == 0 && (name = ctl_next(ctl, "--fenced", &at)) != NULL;)
		rc = ctl_site(ctl, name, &fenced[count++]);
	if (rc != 0)
		return rc;
	if (loss != NULL && strcmp(loss, "unknown") != 0)
		return ctl_invalid(ctl, "--accept-loss", loss, 0,
				   "expected 'unknown', because a fenced site cannot be asked");
	if (!ctl->timeout_given)
		ctl->timeout_ms = RECOVER_TIMEOUT_MS;
	rc = client_call(ctl, REQUEST_OF(QUORUM_CHANGE, quorum_change, .what = (char *)"recover",
					 .fenced = fenced, .n_fenced = count,
					 .accept_loss = loss != NULL, .force = force));
	if (rc == 0)
		rc = await_groups(ctl, &cluster);
	return rc != 0 ? rc : report(ctl, cluster);
}
