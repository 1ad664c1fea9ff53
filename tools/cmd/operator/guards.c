/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Refusals of changes that would cut volumes off.
 *
 * The chart refuses to change the identity of a pool, but cannot see the cluster under `helm template`.  It therefore
 * also writes that identity to an immutable ConfigMap.  The API server rejects a new one, and an operator whose
 * settings disagree with it changes nothing.  The roster tells the kind of a pool whose release was uninstalled.
 */
#include "tools/cmd/operator/nodes.h"
#include "tools/cmd/operator/protection.h"

int guard_identity(struct pass *p)
{
	const json_t *roster = at(object_cached(p, "configmaps", object_name(p, "roster")), "data");
	json_t *wanted = at(p->settings, "identity"), *installed;

	if (json_object_size(roster) > 0 && has_key(roster, ROSTER_KEY) != p->managed)
		return fail(
			"config",
			"cannot convert a pool between sites.members and sites.nodeSelector: its volumes would be left behind; restore the previous values");
	if (object_get(p, object_path(p, "configmaps", object_name(p, "identity")), &installed) < 0)
		return -1;
	FOR_KEYS(key, wanted)
	{
		const char *before = member_text(at(installed, "data"), key);

		if (is_set(before) && !equal(before, member_text(wanted, key)))
			return fail(
				"config",
				"cannot change %s from '%s': the existing volumes depend on it; restore the previous value",
				key, before);
	}
	return 0;
}

int guard_detached(const char *driver)
{
	struct kube *kube = kube_open(NULL, NULL);
	json_t *all = kube != NULL ? kube_request(kube, "GET",
						  "/apis/storage.k8s.io/v1/volumeattachments", NULL)
				   : NULL;
	json_t *attached = PACK("[]");

	FOR_ITEMS(item, at(all, "items"))
	if (equal(text_at(item, "spec.attacher"), driver))
		append_text(attached,
			    format("%s on %s", text_at(item, "spec.source.persistentVolumeName"),
				   text_at(item, "spec.nodeName")));
	if (json_array_size(attached) > 0)
		return fail_hint(
			"in_use",
			"Stop their pods and uninstall again, or run 'helm rollback' to keep the release.",
			"cannot uninstall while volumes are attached: %s", summarize(attached));
	return all != NULL ? 0 : -1;
}
