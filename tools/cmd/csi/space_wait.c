/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Volumes whose writes wait for space.
 *
 * Each round asks the primaries for such volumes, and uses the Kubernetes API only if there are any.  Their claims and
 * pods get an event with the primary's explanation.
 *
 * A process that waits for a write cannot be killed, and an unmount waits too, so a deleted pod would hold up its claim
 * and the drain of its node for good.  The node plugin cannot help: kubelet calls it only when the containers have ended.
 * So once no pod wants the volume any more, we delete its VolumeAttachment after a while.  That revokes the node's hold,
 * which for the filesystem is a power cut.  The clock is in memory, so a restart of the controller only delays this.
 */
#include "tools/cmd/csi/failover_holds.h"
#include "tools/cmd/csi/failover_pods.h"
#include "tools/cmd/csi/node_lease.h"
#include "tools/lib/kube/event.h"

#define ATTACHMENTS "/apis/storage.k8s.io/v1/volumeattachments"
#define ROUND_NS (5 * SEC_NS)

struct watch {
	struct holds holds;
	struct kube *kube;
	json_t *waits; /* by holder token: {text, text_s, unwanted_s} */
};

static void add_wait(void *waits, const char *token, const char *text)
{
	json_object_set_new(waits, token,
			    json_pack("{so sI}", "text", json_string_nocheck(text), "text_s",
				      monotonic_ns() / SEC_NS));
}

static int record(struct watch *w, const char *kind, json_t *object, const char *reason,
		  const char *message)
{
	struct kube_event event = {.kind = kind, reason, message, object};

	event.component = "twinshore-csi";
	event.warning = true;
	return kube_event_is_due(&event) ? kube_event_record(w->kube, &event) : 0;
}

static int tell(struct watch *w, json_t *claim, const json_t *pods, const char *reason,
		const char *message)
{
	int rc = record(w, "PersistentVolumeClaim", PACK("{sO}", "metadata", claim), reason,
			message);

	FOR_ITEMS(pod, pods)
	rc |= record(w, "Pod", pod, reason, message);
	return rc;
}

static bool uses_claim(const json_t *pod, const char *claim)
{
	FOR_ITEMS(volume, at(pod, "spec.volumes"))
	if (equal(claim,
		  has_key(volume, "ephemeral")
			  ? format("%s-%s", text_at(pod, "metadata.name"), text_at(volume, "name"))
			  : text_at(volume, "persistentVolumeClaim.claimName")))
		return true;
	return false;
}

/* NULL after an error. */
static json_t *pods_of(struct watch *w, const json_t *claim, const char *node)
{
	json_t *pods = PACK("[]");
	json_t *list =
		kube_request(w->kube, "GET",
			     format("/api/v1/namespaces/%s/pods?fieldSelector=spec.nodeName%%3D%s",
				    url_escape(text_at(claim, "namespace")), url_escape(node)),
			     NULL);

	FOR_ITEMS(pod, at(list, "items"))
	if (uses_claim(pod, text_at(claim, "name")))
		json_array_append(pods, pod);
	return list != NULL ? pods : NULL;
}

/* The output of a completed pod may still be cached, and is worth waiting for unless that holds up a deletion. */
static bool is_wanted(const json_t *pods)
{
	bool any_terminating = false;

	FOR_ITEMS(pod, pods)
	{
		if (!is_terminating(pod) &&
		    !is_among(text_at(pod, "status.phase"), "Succeeded Failed"))
			return true;
		any_terminating |= is_terminating(pod);
	}
	return json_array_size(pods) != 0 && !any_terminating;
}

static bool is_in_grace_period(const json_t *pods)
{
	FOR_ITEMS(pod, pods)
	if (is_terminating(pod) && wall_s() < utc_parse(text_at(pod, "metadata.deletionTimestamp")))
		return true;
	return false;
}

static int give_up(struct watch *w, const json_t *attachment, json_t *claim, const json_t *pods)
{
	const char *message = format(
		"detaching the volume from %s by force, because its writes still wait for space after the deletion of its pods; unsynced data is lost",
		text_at(attachment, "spec.nodeName"));
	int rc = run_conditional(
		w->kube,
		kube_call("DELETE", format(ATTACHMENTS "/%s", text_at(attachment, "metadata.name")),
			  PACK("{s{ss}}", "preconditions", "uid",
			       text_at(attachment, "metadata.uid"))));

	if (rc <= 0)
		return rc;
	space_wait_log(format("claim %s/%s: %s", text_at(claim, "namespace"),
			      text_at(claim, "name"), message));
	return tell(w, claim, pods, "WritesAbandoned", message);
}

static int handle(struct watch *w, const json_t *attachment, json_t *wait)
{
	int64_t now_s = (int64_t)(monotonic_ns() / SEC_NS);
	json_t *volume, *claim, *pods;

	if (get_optional(
		    w->kube,
		    format("/api/v1/persistentvolumes/%s",
			   url_escape(text_at(attachment, "spec.source.persistentVolumeName"))),
		    &volume) < 0)
		return -1;
	claim = at(volume, "spec.claimRef");
	if (claim == NULL)
		return 0;
	pods = pods_of(w, claim, text_at(attachment, "spec.nodeName"));
	if (pods == NULL)
		return -1;
	if (is_wanted(pods))
		json_object_del(wait, "unwanted_s");
	else if (!has_key(wait, "unwanted_s"))
		set_at(wait, "unwanted_s", json_integer(now_s));
	else if ((now_s - number_at(wait, "unwanted_s")) * 1000 >= w->holds.after_ms &&
		 !is_in_grace_period(pods))
		return give_up(w, attachment, claim, pods);
	return tell(w, claim, pods, "WaitingForSpace", text_at(wait, "text"));
}

/* The missing space keeps changing, and each new text would be a new event. */
static void refresh_waits(struct watch *w)
{
	json_t *waits = json_object();

	holds_list_waiting(&w->holds, add_wait, waits);
	FOR_KEYS(token, waits)
	{
		json_t *wait = json_object_get(waits, token),
		       *last = json_object_get(w->waits, token);

		if (last != NULL &&
		    number_at(wait, "text_s") - number_at(last, "text_s") < KUBE_EVENT_REPEAT_S)
			json_object_update(wait, last);
		else if (last != NULL)
			json_object_update_missing(wait, last);
	}
	json_decref(w->waits);
	w->waits = waits;
}

static int run_round(struct watch *w)
{
	SCOPE;
	json_t *list = kube_request(w->kube, "GET", ATTACHMENTS, NULL);
	int rc = 0;

	FOR_ITEMS(attachment, at(list, "items"))
	{
		json_t *wait = json_object_get(w->waits, attachment_token(attachment));

		if (wait != NULL && !is_terminating(attachment) &&
		    equal(text_at(attachment, "spec.attacher"), w->holds.driver))
			rc |= handle(w, attachment, wait);
	}
	return list != NULL ? rc : -1;
}

static void *run(void *watch)
{
	struct watch *w = watch;

	for (bool failed = false;; sleep_ns(ROUND_NS)) {
		int rc;

		refresh_waits(w);
		if (json_object_size(w->waits) == 0 ||
		    (w->kube == NULL && (w->kube = failover_client()) == NULL))
			continue;
		rc = run_round(w);
		if (rc < 0 && !failed)
			space_wait_log(failure.message);
		failed = rc < 0;
	}
	return NULL;
}

bool space_wait_start(const struct csi_config *config, const char *driver, uint32_t limit_ms)
{
	static struct watch watch;

	watch = (struct watch){{config, driver, limit_ms}};
	return failover_spawn(run, &watch);
}
