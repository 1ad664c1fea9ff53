/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A node's heartbeat for fast failover.
 *
 * The node plugin renews a Lease every second while a volume is staged, and deletes it when none is.  The
 * supervisor must not do this, because its restart already silences the node at the storage.  Each controller
 * renews a Lease too, to learn that the API server accepts renewals.  A Lease is owned by the pod that writes
 * it, so Kubernetes deletes it with the node or the release.
 */
#include "tools/cmd/csi/node_lease.h"

#include <stdlib.h>
#include <time.h>

#include "tools/cmd/csi/failover_holds.h"

#define API_PATIENCE_MS 2000U
#define NAME_DIGITS 20U

struct heartbeat {
	struct leases leases;
	const struct csi_config *config;
	const char *node;
};

struct kube *failover_client(void)
{
	struct kube *k = kube_open(NULL, NULL);

	if (k == NULL)
		failover_log(failure.message);
	else
		k->patience_ms = API_PATIENCE_MS;
	return k;
}

/* The name of a node can be as long as that of a Lease. */
static const char *path_of(const struct leases *l, const char *role, const char *holder)
{
	return format(LEASES_FORMAT "/twinshore-%s-%s", l->namespace, role,
		      digest_of(format("%s/%s", l->driver, holder), NAME_DIGITS));
}

const char *node_lease_path(const struct leases *l, const char *node)
{
	return path_of(l, "node", node);
}

int64_t lease_renewed_ms(const json_t *lease)
{
	const char *text = text_at(lease, "spec.renewTime"), *dot = strchr(text, '.');

	return 1000 * utc_parse(text) + (dot != NULL ? (int64_t)(1000 * strtod(dot, NULL)) : 0);
}

static int renew(const struct leases *l, const char *path, const char *holder, json_t *labels)
{
	const char *pod = getenv("POD_NAME"), *uid = getenv("POD_UID");
	json_t *lease = PACK("{s{ss sO} s{ss}}", "metadata", "name", strrchr(path, '/') + 1,
			     "labels", labels, "spec", "holderIdentity", holder);
	json_t *call = kube_call("PATCH", path, lease);
	struct timespec now;

	clock_gettime(CLOCK_REALTIME, &now);
	set_text(lease, "spec.renewTime",
		 format("%.19s.%06ldZ", time_of(now.tv_sec), now.tv_nsec / 1000));
	if (is_set(pod) && is_set(uid))
		json_object_set(at(lease, "metadata"), "ownerReferences",
				PACK("[{ss ss ss ss}]", "apiVersion", "v1", "kind", "Pod", "name",
				     pod, "uid", uid));
	if (kube_run(l->kube, PACK("[O]", call)) < 0)
		return -1;
	if (number_at(call, "status") != HTTP_NOT_FOUND)
		return kube_succeeded(call) ? 0 : kube_fail(call);
	return kube_request(l->kube, "POST", format(LEASES_FORMAT, l->namespace), lease) != NULL
		       ? 0
		       : -1;
}

int controller_lease_renew(const struct leases *l)
{
	const char *pod = or_else(getenv("POD_NAME"), "controller");

	return renew(l, path_of(l, "controller", pod), pod, PACK("{}"));
}

static int update(const struct heartbeat *h, bool wanted)
{
	SCOPE;
	const struct leases *l = &h->leases;
	const char *path = node_lease_path(l, h->node);

	if (wanted)
		return renew(l, path, h->node, PACK("{ss}", NODE_LEASE_LABEL, l->driver));
	return kube_request(l->kube, "DELETE", path, NULL) != NULL || failed_with("not_found") ? 0
											       : -1;
}

static void *run(void *arg)
{
	const struct heartbeat *h = arg;
	bool may_exist = true, failed = false;

	for (;;) {
		uint64_t next_ns = deadline_after(LEASE_RENEWAL_MS), now_ns;
		bool wanted = failover_node_has_volumes(h->config);
		int rc = wanted || may_exist ? update(h, wanted) : 0;

		if (rc < 0 && !failed)
			failover_log(failure.message);
		failed = rc < 0;
		may_exist = wanted || failed;
		failover_note_round(!failed);
		now_ns = monotonic_ns();
		if (now_ns < next_ns)
			sleep_ns(next_ns - now_ns);
	}
	return NULL;
}

bool node_lease_start(const struct csi_config *config, const char *driver, const char *namespace,
		      const char *node)
{
	static struct heartbeat heartbeat;

	heartbeat = (struct heartbeat){{failover_client(), driver, namespace}, config, node};
	return heartbeat.leases.kube != NULL && failover_spawn(run, &heartbeat);
}
