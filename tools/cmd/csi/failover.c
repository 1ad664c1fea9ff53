/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Moving pods off a failed node, and restarting those whose attachment has failed.
 *
 * Each round looks for nodes that are not Ready or deleted, or that have an attachment whose hold is silent or gone.
 * failover_rules.c decides for each of their pods.  A move has three steps: revoke the node's holds, delete
 * the pod without a grace period, and remove its volumes from the node's `volumesInUse`, so that Kubernetes
 * detaches them at once.  On a Ready node, the pod gets its grace period and the VolumeAttachment is deleted.
 *
 * Each step is due because of what the earlier ones have left behind, and has a precondition.  The loop can
 * therefore be killed at any point, and every replica of the controller runs it.  The backoff of restarts
 * is an annotation of the PersistentVolume, so the replicas share it.
 *
 * With fast failover, a second thread takes the same steps for nodes whose Lease has expired, so that they do
 * not wait for a survey of the sites.  Its first step is a taint whose value is a digest of the node's Leases.
 * While that matches, every loop treats the node as not Ready, and afterwards any loop removes the taint.  Were
 * a hold revoked first, another loop would find it on a Ready node, and wait for a dead kubelet to stop the pod.
 */
#include <inttypes.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <unistd.h>

#include "tools/cmd/csi/failover_holds.h"
#include "tools/cmd/csi/failover_leases.h"
#include "tools/cmd/csi/failover_pods.h"
#include "tools/lib/kube/event.h"

#define ATTACHMENTS "/apis/storage.k8s.io/v1/volumeattachments"
#define CACHED "?resourceVersion=0"
#define ROUND_S 2U
#define URGENT_ROUND_MS 250U
#define URGENT_MS 5000U	      /* after the expiry of a Lease, its holds are about to fall silent */
#define FAST_EXAMINE_MS 3000U /* a dead site costs half of this, which outlasts one lost SYN */
#define FINALIZER_WAIT_S 10
#define RESTARTS "twinshore/restarts" /* "COUNT TIME", of the latest one */
#define RESTART_DELAY_S 30
#define RESTART_DOUBLINGS_MAX 6
#define RESTARTS_FORGOTTEN_S 7200

struct loop {
	struct holds holds;
	struct kube *kube;
	struct leases leases; /* without a namespace unless fast failover is on */
	/* Of the fast loop. */
	json_t *seen; /* see leases_observe */
	uint64_t urgent_until_ns;
};

static atomic_bool fast_round_failed;

struct suspect {
	struct loop *loop;
	const char *name;
	bool is_ready; /* and not tainted */
	json_t *node;  /* NULL if it was deleted */
	json_t *volumes; /* PersistentVolume: {volume, attachment, handle, state, detail, restarting} */
	json_t *pods; /* as from failover_pods, and "deleted" once that is done */
};

static bool is_attached(const json_t *attachment)
{
	return json_is_true(at(attachment, "status.attached")) && !is_terminating(attachment);
}

static void record(struct suspect *s, struct kube_event event)
{
	event.component = "twinshore-csi";
	event.warning = true;
	if (!kube_event_is_due(&event))
		return;
	failover_log(format("%s %s/%s: %s", event.kind, text_at(event.object, "metadata.namespace"),
			    text_at(event.object, "metadata.name"), event.message));
	if (kube_event_record(s->loop->kube, &event) < 0)
		failover_log(format("cannot record an event: %s", failure.message));
}

static void tell_pod(struct suspect *s, const json_t *entry, const char *reason,
		     const char *message)
{
	record(s, (struct kube_event){.kind = "Pod", reason, message, at(entry, "pod")});
}

static void tell_skipped(struct suspect *s, const json_t *entry, const char *cause)
{
	tell_pod(s, entry, "FailoverSkipped", format("the pod stays on %s: %s", s->name, cause));
}

/* Returns as run_conditional does. */
static int change(struct suspect *s, const char *method, const char *path, json_t *body)
{
	return run_conditional(s->loop->kube, kube_call(method, path, body));
}

static json_t *deletion_of(const json_t *object)
{
	return PACK("{s{ss}}", "preconditions", "uid", text_at(object, "metadata.uid"));
}

/* --- the holds --- */

static unsigned state_of(const struct suspect *s, const char *volume)
{
	const json_t *known = json_object_get(s->volumes, volume);

	return known != NULL ? (unsigned)number_at(known, "state") : HOLD_UNATTACHED;
}

static void set_state(json_t *volume, unsigned state)
{
	set_at(volume, "state", json_integer(state));
}

/* The attachment is read again afterwards: an ordinary detachment also revokes its hold. */
static int examine(struct suspect *s, json_t *attachment)
{
	struct loop *l = s->loop;
	const char *name = text_at(attachment, "spec.source.persistentVolumeName"), *handle;
	enum hold_state state;
	json_t *volume, *now;

	if (get_optional(l->kube, format("/api/v1/persistentvolumes/%s", url_escape(name)),
			 &volume) < 0)
		return -1;
	if (volume == NULL) /* its finalizers were removed by hand */
		return 0;
	handle = text_at(volume, "spec.csi.volumeHandle");
	state = holds_examine(&l->holds, handle, s->name);
	if (get_optional(l->kube, format(ATTACHMENTS "/%s", text_at(attachment, "metadata.name")),
			 &now) < 0)
		return -1;
	if (is_attached(now) && equal(attachment_token(now), attachment_token(attachment)))
		json_object_set(s->volumes, name,
				PACK("{sO sO ss si so}", "volume", volume, "attachment", now,
				     "handle", handle, "state", (int)state, "detail",
				     json_string_nocheck(l->holds.detail)));
	return 0;
}

static const char *own_obstacle(const struct suspect *s, const json_t *entry)
{
	return or_else(text_at(entry, "fixed"), s->is_ready ? "" : text_at(entry, "obstacle"));
}

static bool share_a_volume(const json_t *a, const json_t *b)
{
	FOR_KEYS(volume, at(a, "volumes"))
	if (has_key(at(b, "volumes"), volume))
		return true;
	return false;
}

/* Fencing one pod fences all that share a volume with it, so they are decided together. */
static json_t *pods_fenced_with(const struct suspect *s, json_t *entry)
{
	json_t *found = PACK("[O]", entry);

	FOR_ITEMS(member, found)
	FOR_ITEMS(other, s->is_ready ? NULL : s->pods)
	if (share_a_volume(member, other) && !has_item(found, other))
		json_array_append(found, other);
	return found;
}

/* *ret_reason is set for HOLD_IMMOVABLE and HOLD_UNKNOWN. */
static unsigned holds_of(const struct suspect *s, json_t *entry, const char **ret_reason)
{
	json_t *pods = pods_fenced_with(s, entry);
	unsigned holds = 0;

	*ret_reason = own_obstacle(s, entry);
	FOR_ITEMS(other, pods)
	{
		if (is_set(own_obstacle(s, other))) {
			holds |= HOLD_IMMOVABLE;
			*ret_reason = or_else(
				*ret_reason,
				format("it shares a volume with the pod %s, which must stay",
				       text_at(other, "pod.metadata.name")));
		}
		FOR_KEYS(volume, at(other, "volumes"))
		{
			holds |= state_of(s, volume);
			if ((state_of(s, volume) & (HOLD_IMMOVABLE | HOLD_UNKNOWN)) != 0)
				*ret_reason = or_else(
					*ret_reason,
					text_at(json_object_get(s->volumes, volume), "detail"));
		}
	}
	return holds;
}

/* Once one hold is gone, the pod cannot work any more, so the others go unconditionally. */
static bool fence(struct suspect *s, const json_t *entry, bool only_if_silent)
{
	FOR_KEYS(name, at(entry, "volumes"))
	{
		json_t *volume = json_object_get(s->volumes, name);

		if (volume == NULL || state_of(s, name) == HOLD_REVOKED)
			continue;
		if (!holds_release(&s->loop->holds, text_at(volume, "handle"), s->name,
				   only_if_silent)) {
			failover_log(s->loop->holds.detail);
			tell_skipped(s, entry,
				     "the storage has not confirmed that the node is fenced");
			return false;
		}
		set_state(volume, HOLD_REVOKED);
		only_if_silent = false;
	}
	return true;
}

/* --- the pods --- */

/* Kubernetes detaches nothing while the object of a running pod exists. */
static void tell_finalizers(struct suspect *s, const json_t *entry)
{
	const json_t *pod = at(entry, "pod"), *finalizers = at(pod, "metadata.finalizers");

	if (is_terminating(pod) && json_array_size(finalizers) > 0 &&
	    wall_s() > utc_parse(text_at(pod, "metadata.deletionTimestamp")) + FINALIZER_WAIT_S)
		tell_skipped(s, entry,
			     format("it is fenced and deleted, but still has the finalizers %s",
				    summarize(finalizers)));
}

static int delete_pod(struct suspect *s, json_t *entry, const char *reason, const char *message)
{
	const json_t *pod = at(entry, "pod");
	const char *name = text_at(pod, "metadata.name");
	json_t *options = deletion_of(pod);
	int rc;

	tell_pod(s, entry, reason, message);
	tell_finalizers(s, entry);
	FOR_KEYS(volume, at(entry, "volumes"))
	record(s, (struct kube_event){.kind = "PersistentVolumeClaim",
				      reason,
				      format("pod %s: %s", name, message),
				      json_object_get(at(entry, "volumes"), volume),
				      .occasion = text_at(pod, "metadata.uid")});
	if (!s->is_ready)
		set_at(options, "gracePeriodSeconds", json_integer(0));
	rc = change(
		s, "DELETE",
		format("/api/v1/namespaces/%s/pods/%s", text_at(pod, "metadata.namespace"), name),
		options);
	if (rc > 0 && !json_equal(at(pod, "metadata.deletionGracePeriodSeconds"), PACK("i", 0)))
		failover_count(s->is_ready);
	if (rc >= 0)
		set_at(entry, "deleted", json_true());
	return rc;
}

/* The delay doubles while restarts do not help.  Returns as `change` does. */
static int claim_restart(struct suspect *s, const json_t *entry, const json_t *volume)
{
	const char *last = text_of(json_object_get(at(volume, "metadata.annotations"), RESTARTS));
	char *rest;
	int64_t count = strtoll(last, &rest, 10), last_s = strtoll(rest, NULL, 10),
		now_s = wall_s();
	int64_t due_s = 0;

	if (count < 1 || count > INT32_MAX || last_s < now_s - RESTARTS_FORGOTTEN_S ||
	    last_s > now_s + RESTARTS_FORGOTTEN_S)
		count = 0;
	else
		due_s = last_s + (RESTART_DELAY_S << MIN(count - 1, RESTART_DOUBLINGS_MAX));
	if (now_s < due_s) {
		tell_skipped(s, entry,
			     format("an attachment has failed, and the next restart is due at %s",
				    time_of(due_s)));
		return 0;
	}
	return change(s, "PATCH",
		      format("/api/v1/persistentvolumes/%s",
			     url_escape(text_at(volume, "metadata.name"))),
		      PACK("{s{sO s{ss}}}", "metadata", "resourceVersion",
			   at(volume, "metadata.resourceVersion"), "annotations", RESTARTS,
			   format("%" PRId64 " %" PRId64, count + 1, now_s)));
}

/* All pods of a failed volume restart in one round, because its attachment can go only when none is left. */
static int restart_pod(struct suspect *s, json_t *entry, unsigned holds)
{
	json_t *failed = NULL;
	int rc;

	FOR_KEYS(name, at(entry, "volumes"))
	if (failover_decide(true, state_of(s, name)) == POD_RESTART &&
	    !has_key(failed, "restarting"))
		failed = json_object_get(s->volumes, name);
	rc = has_key(failed, "restarting") ? 1 : claim_restart(s, entry, at(failed, "volume"));
	if (rc <= 0)
		return rc;
	FOR_KEYS(name, at(entry, "volumes"))
	if (has_key(s->volumes, name))
		set_at(json_object_get(s->volumes, name), "restarting", json_true());
	return delete_pod(
		s, entry, "AttachmentFailed",
		(holds & HOLD_REVOKED) != 0
			? "restarting the pod, because the node's hold on a volume was revoked"
			: "restarting the pod, because a failover or rollback has discarded writes to a volume");
}

static int handle_pod(struct suspect *s, json_t *entry)
{
	const char *reason;
	unsigned holds = holds_of(s, entry, &reason);
	enum pod_action action = failover_decide(s->is_ready, holds);

	if (s->is_ready && is_terminating(at(entry, "pod"))) {
		set_at(entry, "deleted", json_true());
		return 0;
	}
	/* On a node that is only tainted, a pod without an obstacle is about to move. */
	if (action == POD_EXPLAIN && (is_set(reason) || s->is_ready == is_ready(s->node)))
		tell_skipped(s, entry, or_else(reason, failover_reason(s->is_ready, holds)));
	if (action == POD_RESTART)
		return restart_pod(s, entry, holds);
	if ((action == POD_FENCE || action == POD_FENCE_IF_SILENT) &&
	    fence(s, entry, action == POD_FENCE_IF_SILENT))
		return delete_pod(
			s, entry, "NodeFailover",
			format("moving the pod off %s, which %s and has been fenced at the storage",
			       s->name,
			       is_ready(s->node) ? "has stopped renewing its Lease"
						 : "is not Ready"));
	return 0;
}

/* --- the attachments --- */

static bool is_used(const struct suspect *s, const char *volume)
{
	FOR_ITEMS(entry, s->pods)
	if (has_key(at(entry, "volumes"), volume) && !has_key(entry, "deleted"))
		return true;
	return false;
}

/* A pod that has left a failed node in another way would otherwise keep its volume there for six minutes. */
static void fence_unused(struct suspect *s)
{
	FOR_KEYS(name, s->volumes)
	{
		json_t *volume = json_object_get(s->volumes, name);

		if (!is_used(s, name) &&
		    failover_decide(false, state_of(s, name)) == POD_FENCE_IF_SILENT &&
		    holds_release(&s->loop->holds, text_at(volume, "handle"), s->name, true))
			set_state(volume, HOLD_REVOKED);
	}
}

static int free_volumes(struct suspect *s)
{
	const json_t *in_use = at(s->node, "status.volumesInUse");
	json_t *freed = PACK("[]"), *kept = PACK("[]");

	FOR_KEYS(name, s->volumes)
	if (state_of(s, name) == HOLD_REVOKED && !is_used(s, name))
		append_text(freed, format("kubernetes.io/csi/%s^%s", s->loop->holds.driver,
					  text_at(json_object_get(s->volumes, name), "handle")));
	FOR_ITEMS(volume, in_use)
	if (!has_item(freed, volume))
		json_array_append(kept, volume);
	if (json_array_size(kept) == json_array_size(in_use))
		return 0;
	return change(s, "PATCH", format("/api/v1/nodes/%s/status", url_escape(s->name)),
		      PACK("{s{sO} s{sO}}", "metadata", "resourceVersion",
			   at(s->node, "metadata.resourceVersion"), "status", "volumesInUse",
			   kept));
}

/*
 * The next pod on a Ready node must not get the token that has failed.  A deleted Node has no `volumesInUse` to
 * prune, but Kubernetes notices within a minute that an attachment is gone.
 */
static int delete_failed_attachments(struct suspect *s)
{
	FOR_KEYS(name, s->volumes)
	{
		const json_t *attachment = at(json_object_get(s->volumes, name), "attachment");
		bool failed = s->is_ready ? failover_decide(true, state_of(s, name)) == POD_RESTART
					  : state_of(s, name) == HOLD_REVOKED;

		if (failed && !is_used(s, name) &&
		    change(s, "DELETE",
			   format(ATTACHMENTS "/%s", text_at(attachment, "metadata.name")),
			   deletion_of(attachment)) < 0)
			return -1;
	}
	return 0;
}

/* --- the taint --- */

/* 1 if the node has our taint and has shown no sign of life since, 0 if not, or -1. */
static int is_tainted(const struct loop *l, const json_t *node)
{
	const json_t *taint = node_taint_of(node, l->holds.driver);
	const char *digest;

	if (taint == NULL || l->leases.namespace == NULL)
		return 0;
	digest = leases_digest(&l->leases, text_at(node, "metadata.name"));
	return digest != NULL ? equal(digest, text_at(taint, "value")) : -1;
}

static int remove_outdated_taint(const struct loop *l, const json_t *node)
{
	int rc = is_tainted(l, node);

	if (rc != 0 || node_taint_of(node, l->holds.driver) == NULL)
		return rc;
	rc = run_conditional(l->kube, node_taint_call(node, l->holds.driver, NULL));
	if (rc > 0)
		failover_log(format("removed the taint of %s", text_at(node, "metadata.name")));
	return rc;
}

/* The next attachment must wait neither for an attacher nor for a site on the lost node. */
static int bypass(struct loop *l, const json_t *node)
{
	FOR_ITEMS(address, at(node, "status.addresses"))
	holds_skip_host(&l->holds, text_at(address, "address"));
	return leases_depose_attacher(&l->leases, node);
}

static bool is_silent_with_a_pod_to_move(const struct suspect *s)
{
	unsigned all = 0;
	const char *unused;

	FOR_KEYS(name, s->volumes)
	all |= state_of(s, name);
	if ((all & HOLD_HEARD) != 0 || (all & (HOLD_SILENT | HOLD_OUTDATED)) == 0)
		return false;
	FOR_ITEMS(entry, s->pods)
	if (failover_decide(false, holds_of(s, entry, &unused)) != POD_EXPLAIN)
		return true;
	return false;
}

/* For a node whose Lease has expired.  Returns as is_tainted does. */
static int taint_if_lost(struct suspect *s, const json_t *attached)
{
	struct loop *l = s->loop;
	const char *objection, *digest;
	json_t *call;
	int rc;

	if (s->node == NULL || !is_silent_with_a_pod_to_move(s))
		return 0;
	objection = leases_objection(&l->leases, l->seen, attached, s->name, &digest);
	if (objection == NULL)
		return -1;
	if (is_set(objection)) {
		FOR_ITEMS(entry, is_ready(s->node) ? s->pods : NULL)
		tell_skipped(s, entry, format("its node's Lease has expired, but %s", objection));
		return 0;
	}
	call = node_taint_call(s->node, l->holds.driver, digest);
	rc = run_conditional(l->kube, call);
	if (rc <= 0)
		return rc;
	s->node = at(call, "reply");
	failover_log(format("tainted %s, which is lost", s->name));
	(void)bypass(l, s->node); /* the next round repeats this, and reports an error */
	return 1;
}

/* --- a round --- */

/* One pod's error, such as a policy that forbids its deletion, must not hold up the others. */
static int handle_pods(struct suspect *s)
{
	int rc = 0;

	FOR_ITEMS(entry, s->pods)
	if (handle_pod(s, entry) < 0) {
		tell_skipped(s, entry, failure.message);
		rc = -1;
	}
	return rc;
}

/* The node is read last, so that it is not older than the silence.  Returns as run_round does. */
static int handle_node(struct loop *l, const char *name, const json_t *by_node)
{
	SCOPE;
	struct suspect s = {l, name, .volumes = PACK("{}")};
	int rc;

	FOR_ITEMS(attachment, json_object_get(by_node, name))
	if (examine(&s, attachment) < 0)
		return -1;
	s.pods = failover_pods(l->kube, l->holds.driver, name);
	if (s.pods == NULL ||
	    get_optional(l->kube, format("/api/v1/nodes/%s", url_escape(name)), &s.node) < 0)
		return -1;
	rc = is_tainted(l, s.node);
	if (rc == 0 && l->seen != NULL && (rc = taint_if_lost(&s, by_node)) == 0)
		return 0;
	if (rc < 0)
		return -1;
	s.is_ready = rc == 0 && is_ready(s.node);
	rc = handle_pods(&s) < 0;
	if (!s.is_ready)
		fence_unused(&s);
	if (s.is_ready || s.node == NULL)
		return delete_failed_attachments(&s) < 0 ? -1 : rc;
	return free_volumes(&s) < 0 ? -1 : rc;
}

static void add_token(void *tokens, const char *token)
{
	json_object_set_new(tokens, token, json_true());
}

static bool has_suspect_hold(const json_t *attachments, const json_t *unsuspected)
{
	FOR_ITEMS(attachment, attachments)
	if (!has_key(unsuspected, attachment_token(attachment)))
		return true;
	return false;
}

static json_t *attachments_by_node(struct loop *l)
{
	json_t *list = kube_request(l->kube, "GET", ATTACHMENTS CACHED, NULL), *nodes = PACK("{}");

	FOR_ITEMS(attachment, at(list, "items"))
	{
		const char *node = text_at(attachment, "spec.nodeName");

		if (!equal(text_at(attachment, "spec.attacher"), l->holds.driver) ||
		    !is_attached(attachment))
			continue;
		if (!has_key(nodes, node))
			json_object_set(nodes, node, PACK("[]"));
		json_array_append(json_object_get(nodes, node), attachment);
	}
	return list != NULL ? nodes : NULL;
}

/* Returns -1 after an error that is yet to be reported, and 1 if all of its errors have been. */
static int run_round(struct loop *l)
{
	SCOPE;
	json_t *attachments = attachments_by_node(l), *unsuspected = PACK("{}"), *nodes;
	json_t *ready_nodes = PACK("{}");
	bool incomplete = false;

	if (attachments == NULL)
		return -1;
	nodes = kube_request(l->kube, "GET", "/api/v1/nodes" CACHED, NULL);
	if (nodes == NULL)
		return -1;
	FOR_ITEMS(node, at(nodes, "items"))
	{
		if (is_ready(node))
			json_object_set(ready_nodes, text_at(node, "metadata.name"), node);
		if (remove_outdated_taint(l, node) < 0) {
			failover_log(failure.message);
			incomplete = true;
		}
	}
	if (json_object_size(attachments) != 0)
		holds_list_unsuspected(&l->holds, add_token, unsuspected);
	for (int ready = 0; ready <= 1; ready++) { /* the failed nodes come first */
		FOR_KEYS(name, attachments)
		{
			const json_t *own = json_object_get(attachments, name);
			int rc;

			if (has_key(ready_nodes, name) != ready ||
			    (ready && !has_suspect_hold(own, unsuspected)))
				continue;
			rc = handle_node(l, name, attachments);
			if (rc < 0)
				failover_log(format("node %s: %s", name, failure.message));
			incomplete |= rc != 0;
		}
	}
	return incomplete;
}

static void *run(void *arg)
{
	struct loop *l = arg;
	bool failed = false;

	for (;; sleep(ROUND_S)) {
		int rc = run_round(l);

		failover_note_round(rc == 0 && !fast_round_failed);
		if (rc < 0 && !failed)
			failover_log(failure.message);
		failed = rc < 0;
	}
	return NULL;
}

/* --- the fast loop --- */

static int handle_expiry(struct loop *l, const char *name, const json_t *attachments)
{
	SCOPE;
	json_t *node;
	int rc;

	if (leases_expiry_is_new(l->seen, name)) {
		l->urgent_until_ns = deadline_after(URGENT_MS);
		holds_reconnect(&l->holds);
	}
	rc = get_optional(l->kube, format("/api/v1/nodes/%s", url_escape(name)), &node);
	if (rc == 0 && (rc = is_tainted(l, node)) > 0)
		rc = bypass(l, node);
	return has_key(attachments, name) && handle_node(l, name, attachments) != 0 ? -1 : rc;
}

static int run_fast_round(struct loop *l)
{
	SCOPE;
	json_t *expired = leases_observe(&l->leases, l->seen), *attachments;
	int rc = 0;

	if (json_array_size(expired) == 0)
		return expired != NULL ? 0 : -1;
	attachments = attachments_by_node(l);
	if (attachments == NULL)
		return -1;
	FOR_ITEMS(name, expired)
	rc |= handle_expiry(l, text_of(name), attachments);
	return rc;
}

static void *run_fast(void *arg)
{
	struct loop *l = arg;

	for (;;) {
		int rc = run_fast_round(l);

		if (rc < 0 && !fast_round_failed)
			failover_log(failure.message);
		fast_round_failed = rc < 0;
		sleep_ns(
			(monotonic_ns() < l->urgent_until_ns ? URGENT_ROUND_MS : LEASE_RENEWAL_MS) *
			MS_NS);
	}
	return NULL;
}

static bool start(struct loop *l, const char *namespace, void *(*body)(void *arg))
{
	l->kube = failover_client();
	l->leases = (struct leases){l->kube, l->holds.driver, namespace};
	return l->kube != NULL && failover_spawn(body, l);
}

bool failover_start(const struct csi_config *config, const char *driver, uint32_t after_ms,
		    const char *namespace)
{
	static struct loop loop, fast;

	loop = (struct loop){{config, driver, after_ms}};
	fast = (struct loop){{config, driver, FAST_SILENCE_MS, FAST_EXAMINE_MS},
			     .seen = json_object()};
	return start(&loop, namespace, run) &&
	       (namespace == NULL || start(&fast, namespace, run_fast));
}
