/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Claims that have data elsewhere, and so must not get an empty volume.
 *
 * GitOps often creates an application in the recovery cluster before the disaster.  With empty volumes
 * it would look healthy, and its bound claims would block the failover.  So such a claim stays pending,
 * and the error, which Kubernetes shows as its event, names the Recovery that would bind it.
 *
 * GitOps also applies the old claims to a rebuilt cluster.  claim_survey.c decides whether those wait.
 */
#include "tools/cmd/csi/claim_guard.h"

#include <stdlib.h>
#include <sys/param.h>

#include "proto/protect.h"
#include "proto/standby.h"
#include "tools/cmd/csi/claim_survey.h"
#include "tools/cmd/csi/emptied.h"

struct search {
	const char *claim;
	bool found;
};

static void note_volume(struct call *call, const Adm__Object *volume, void *arg)
{
	struct search *s = arg;

	s->found |= streq(label_of(volume, LABEL_CLAIM), s->claim);
}

static bool is_exempt(struct call *call, const char *namespace)
{
	const char *list = call->config->unguarded_namespaces;

	return list != NULL && strstr(call_printf(call, ",%s,", list),
				      call_printf(call, ",%s,", namespace)) != NULL;
}

/* A former owner's standby has its own name as the owner until it applies a backup. */
static bool is_elsewhere(const struct call *call, const Adm__Object *group)
{
	return group_is_foreign(call, group) ||
	       (group->uuid[0] != '\0' &&
		strncmp(label_of(group, STANDBY_LOCK), group->uuid, strlen(group->uuid)) == 0);
}

int claim_guard_check(struct call *call, const struct survey *survey, const char *namespace,
		      const char *claim)
{
	if (!call->config->guard_claims || claim[0] == '\0' || is_exempt(call, namespace))
		return 0;
	for (size_t i = 0; i < survey->n_groups; i++) {
		const Adm__Object *group = survey->groups[i]->object;
		struct search search = {claim};
		int rc;

		if (!streq(label_of(group, LABEL_NAMESPACE), namespace) ||
		    !is_elsewhere(call, group))
			continue;
		rc = catalog_list(call, survey->groups[i], ADM__OBJECT_KIND__VOLUME, note_volume,
				  &search);
		if (rc != 0)
			return rc;
		if (search.found)
			return call_fail(
				call, GRPC_FAILED_PRECONDITION,
				"cannot create a volume for claim %s/%s: its data is in group %s of cluster %s. "
				"Run a Recovery with {action: failover, namespaces: [%s], overwrite: true}. "
				"If each cluster has its own %s, list it in the chart's recovery.separateNamespaces.",
				namespace, claim, group->name, label_of(group, LABEL_OWNER),
				namespace, namespace);
	}
	return 0;
}

static void note_namesake(struct call *call, const Adm__Object *volume, void *arg)
{
	struct new_claim *claim = arg;

	if (streq(label_of(volume, LABEL_CLAIM), claim->name))
		APPEND(call, claim, namesakes,
		       call_printf(call, "%s/%s", volume->group, volume->name));
}

/* Other orchestrators have no PersistentVolumes.  A kubeconfig in the home directory proves nothing. */
bool serves_kubernetes(const struct csi_config *config)
{
	const char *host = getenv("KUBERNETES_SERVICE_HOST"), *file = getenv("KUBECONFIG");

	return config->hosted_pool != NULL || (host != NULL && host[0] != '\0') ||
	       (file != NULL && file[0] != '\0');
}

int claim_guard_check_waiting(struct call *call, const struct survey *survey,
			      const struct storage_class *class, bool clones,
			      bool *ret_is_ephemeral)
{
	const char *hosted = call->config->hosted_pool, *pool = class->pool.text;
	struct new_claim claim = {class->namespace, class->claim,
				  hosted != NULL && (pool[0] == '\0' || streq(pool, hosted)),
				  survey->has_silent_site};
	char refusal[CLAIM_REFUSAL_BYTES];
	int rc = 0;

	*ret_is_ephemeral = false;
	if (class->claim[0] == '\0' || !serves_kubernetes(call->config))
		return 0;
	/* A clone under the name of a volume that was left behind is a restore by hand. */
	for (size_t i = 0; !clones && rc == 0 && i < survey->n_groups; i++) {
		const Adm__Object *group = survey->groups[i]->object;

		if (streq(label_of(group, LABEL_NAMESPACE), class->namespace) &&
		    group_is_ours(call, group) && !is_elsewhere(call, group))
			rc = catalog_list(call, survey->groups[i], ADM__OBJECT_KIND__VOLUME,
					  note_namesake, &claim);
	}
	if (rc == 0 && (claim.is_hosted || claim.n_namesakes > 0) &&
	    !claim_may_start_empty(call->config, &claim, refusal))
		return call_fail(call, GRPC_UNAVAILABLE, "%s", refusal);
	*ret_is_ephemeral = claim.is_hosted && claim.is_ephemeral;
	return rc;
}

/* The deletion goes on after a failure, because it may be what frees a full store. */
void claim_guard_note_deletion(const struct call *call, const struct found *found)
{
	const struct csi_config *config = call->config;
	const struct deleted_claim deleted = {
		label_of(found->group, LABEL_NAMESPACE),
		label_of(found->object, LABEL_CLAIM),
		found->group->name,
		found->group->uuid,
		found->object->name,
		found->object->uuid,
		MAX(PROTECT_KEEP_DELETED_S_DEFAULT, emptied_period_s(found->group))};
	const char *cause;

	if (!config->await_survey || config->hosted_pool == nullptr ||
	    !streq(found->pool->name, config->hosted_pool) || deleted.claim[0] == '\0' ||
	    deleted.namespace[0] == '\0' || !group_is_ours(call, found->group))
		return;
	cause = claim_note_deletion(config, &deleted);
	if (cause != nullptr)
		csi_log("warning: the backup targets will not learn that %s/%s is deleted: %s",
			deleted.group, deleted.volume, cause);
}
