/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A process beside the daemon, which follows the files that kubelet updates in the pod.
 *
 * It copies the site's entry of the roster to the site's directory, so that the disks alone can bring the pool
 * back (admission.c).  When another site has moved, it makes the daemon reload.  When this one has, it stops the
 * daemon, and kubelet starts it at the new address.  In a new pool, it gives the cluster its allow list.
 * The companion ends with the container.
 */
#include <signal.h>
#include <unistd.h>

#include "tools/cmd/operator/site_pod.h"

#define IDENTITY_FILE DATA_DIRECTORY "/" IDENTITY_NAME
#define INTERVAL_NS (2 * SEC_NS)

json_t *companion_identity(const char *site)
{
	json_t *roster = scoped(document_load(CONFIG_DIRECTORY "/" ROSTER_KEY, &failure));

	FOR_ITEMS(entry, at(roster, "sites"))
	if (equal(text_at(entry, "name"), site))
		return PACK("{sO sO}", "site", entry, "founders", at(roster, "founders"));
	return NULL;
}

static void save_identity(const char *site)
{
	static bool failing;
	json_t *identity = companion_identity(site),
	       *saved = scoped(document_load(IDENTITY_FILE, &failure));
	bool reported = failing;

	if (identity == NULL || json_equal(at(identity, "site"), at(saved, "site")))
		return;
	set_at(identity, "time", json_integer(wall_s()));
	failing = document_save(IDENTITY_FILE, json_incref(identity), &failure) < 0;
	if (failing && !reported)
		operator_log("%s", failure.message);
}

/* The admin socket needs no role, whereas the operator's certificate may lack the one that settings need. */
static void admit_first_clients(void)
{
	static bool is_done;
	const json_t *clients = scoped(document_load(CONFIG_DIRECTORY "/" CLIENTS_KEY, &failure));

	if (is_done || json_array_size(clients) != 2 || !path_exists(ADMIN_SOCKET))
		return;
	is_done = startup_command((const char *[]){"twinshore", "--timeout=5s", "allow", "add",
						   text_of(json_array_get(clients, 0)),
						   text_of(json_array_get(clients, 1)), NULL}) == 0;
	if (!is_done)
		operator_log("the pool's allow list is not yet at every site: %s", failure.message);
}

static bool differs(const json_t *a, const json_t *b, const char *key)
{
	return at(a, key) != at(b, key) && !json_equal(at(a, key), at(b, key));
}

static void follow(pid_t daemon, json_t *applied)
{
	SCOPE;
	json_t *config = yaml_file(CONFIG_FILE);

	save_identity(text_at(applied, "site"));
	admit_first_clients();
	if (config == NULL)
		return;
	if (differs(config, applied, "admin_listen")) {
		operator_log("restarting, because the node has a new address");
		kill(daemon, SIGTERM);
	} else if (differs(config, applied, "moved_sites") && path_exists(ADMIN_SOCKET)) {
		kill(daemon, SIGHUP);
	} else {
		return;
	}
	json_object_clear(applied);
	json_object_update(applied, config);
}

int companion_start(const json_t *config)
{
	json_t *applied = copy_of(config);
	pid_t daemon = getpid(), child;

	save_identity(text_at(config, "site"));
	child = fork();
	if (child != 0)
		return child > 0 ? 0 : FAIL_ERRNO(&failure, "start", "a process");
	while (getppid() == daemon) {
		sleep_ns(INTERVAL_NS);
		follow(daemon, applied);
	}
	_exit(0);
}
