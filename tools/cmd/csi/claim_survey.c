/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Whether a new claim may have data from before its cluster was rebuilt.
 *
 * It waits if the pool has its volume but Kubernetes does not, or if the operator's survey lists it or is unfinished.  The
 * operator then binds it (proto/app.md).  An API server that does not answer makes it wait too.
 */
#include "tools/cmd/csi/claim_survey.h"

#include "tools/cmd/csi/failover_pods.h"
#include "tools/lib/kube/waiting.h"

#define API_PATIENCE_MS 10000U

static struct kube *open_api(void)
{
	struct kube *k = kube_open(NULL, NULL);

	if (k != NULL)
		k->patience_ms = API_PATIENCE_MS;
	return k;
}

/* The set of its namesakes that no PersistentVolume has, or NULL after a failure. */
static json_t *find_unbound(struct kube *k, const struct new_claim *claim)
{
	json_t *handles = PACK("{}"),
	       *volumes = claim->n_namesakes > 0
				  ? kube_request(k, "GET", "/api/v1/persistentvolumes", NULL)
				  : PACK("{}");

	for (size_t i = 0; i < claim->n_namesakes; i++)
		json_object_set(handles, claim->namesakes[i], json_true());
	FOR_ITEMS(volume, at(volumes, "items"))
	json_object_del(handles, text_at(volume, "spec.csi.volumeHandle"));
	return volumes != NULL ? handles : NULL;
}

static int read_survey(const struct csi_config *config, struct kube *k, json_t **ret)
{
	char *name = format("%s", config->survey), *namespace = strsep(&name, "/");

	return get_optional(k,
			    format("/api/v1/namespaces/%s/configmaps/%s", url_escape(namespace),
				   url_escape(name)),
			    ret);
}

static bool api_failed(char refusal[CLAIM_REFUSAL_BYTES])
{
	snprintf(refusal, CLAIM_REFUSAL_BYTES,
		 "cannot tell whether the claim may get a new volume: %.900s", failure.message);
	return false;
}

bool claim_limit_read(const struct csi_config *config, bool *ret, char refusal[CLAIM_REFUSAL_BYTES])
{
	SCOPE;
	struct kube *k = open_api();
	json_t *survey;

	if (k == NULL || read_survey(config, k, &survey) < 0)
		return api_failed(refusal);
	*ret = has_key(at(survey, "data"), SURVEY_FOUNDED);
	return true;
}

/* `for_all`: the reason holds for ephemeral claims too, whose new group would take the name of the old one. */
static bool is_exempt(struct kube *k, const struct new_claim *claim, const json_t *survey,
		      const char *reason, bool for_all, char refusal[CLAIM_REFUSAL_BYTES])
{
	json_t *namespace = kube_request(
		k, "GET", format("/api/v1/namespaces/%s", url_escape(claim->namespace)), NULL);

	if (namespace == NULL)
		return api_failed(refusal);
	waiting_note_stale(namespace, survey);
	snprintf(
		refusal, CLAIM_REFUSAL_BYTES,
		"cannot create a volume for claim %s/%s yet: %.300s. To give all pending claims of the namespace empty volumes, run %s.%s",
		claim->namespace, claim->name, reason, waiting_command(namespace, RESTORE_NONE),
		waiting_is_stale(namespace) ? " The present annotation is older than the pool."
		: waiting_choice(namespace) == NULL
			? " The present annotation is for another Namespace."
			: "");
	/* Until the operator has noted the stale annotations, this one may be older than the pool. */
	return (claim->is_ephemeral && !for_all) ||
	       (equal(or_else(waiting_choice(namespace), ""), RESTORE_NONE) &&
		(!for_all || has_key(at(survey, "data"), SURVEY_STALE) ||
		 has_key(at(survey, "data"), SURVEY_DONE)));
}

static bool awaits_repair(struct kube *k, const struct new_claim *claim, const json_t *survey)
{
	json_t *namespace;

	if (json_object_size(waiting_damage(survey, claim->namespace)) == 0)
		return false;
	namespace = kube_request(
		k, "GET", format("/api/v1/namespaces/%s", url_escape(claim->namespace)), nullptr);
	if (namespace == nullptr)
		return true;
	waiting_note_stale(namespace, survey);
	return !waiting_takes_available(namespace);
}

/* Even without a target, the claim's volume can be on the disks of a node that has not returned. */
static bool awaits_survey(const struct csi_config *config, const struct new_claim *claim,
			  const json_t *survey)
{
	return !waiting_survey_is_complete(survey, config->await_survey) &&
	       (config->await_survey || has_key(at(survey, "data"), SURVEY_ERROR) ||
		(survey != NULL && claim->has_silent_site));
}

bool claim_may_start_empty(const struct csi_config *config, struct new_claim *claim,
			   char refusal[CLAIM_REFUSAL_BYTES])
{
	SCOPE;
	struct kube *k = open_api();
	json_t *unbound = k != NULL ? find_unbound(k, claim) : NULL, *survey = NULL, *page, *record,
	       *object;
	bool is_restored;

	/* In this order, because the operator lists a claim before it creates the PersistentVolume. */
	if (unbound == NULL || (claim->is_hosted && read_survey(config, k, &survey) < 0))
		return api_failed(refusal);
	page = waiting_page(k, survey, claim->namespace);
	if ((survey != nullptr && page == nullptr) ||
	    get_optional(k,
			 format("/api/v1/namespaces/%s/persistentvolumeclaims/%s",
				url_escape(claim->namespace), url_escape(claim->name)),
			 &object) < 0)
		return api_failed(refusal);
	claim->is_ephemeral = claim_is_ephemeral(object);
	record = waiting_record(page, claim->namespace);
	is_restored = json_is_true(at(record, "restored"));
	if (claim->is_hosted && awaits_survey(config, claim, survey))
		return is_exempt(
			k, claim, survey,
			format("the operator has not finished looking for its data on the disks and in the backups; it gets that data, or a new volume, once that is done%s%s",
			       has_key(at(survey, "data"), SURVEY_ERROR) ? ": " : "",
			       text_at(survey, "data." SURVEY_ERROR)),
			true, refusal);
	if (awaits_repair(k, claim, survey))
		return is_exempt(
			k, claim, survey,
			"backups that may have its data are damaged; see the claim's other events",
			true, refusal);
	if (record != NULL && (!is_restored || has_key(at(record, "claims"), claim->name)))
		return is_exempt(
			k, claim, survey,
			"its namespace has data from before the cluster was rebuilt, which the operator restores; see the claim's other events",
			!is_restored, refusal);
	return json_object_size(unbound) == 0 ||
	       is_exempt(k, claim, survey,
			 format("its volume %s has no PersistentVolume. To use it, %s",
				json_object_iter_key(json_object_iter(unbound)),
				claim->is_hosted
					? "apply the one that 'twinshore-operator volumes' prints"
					: "create one with that volumeHandle"),
			 false, refusal);
}

const char *claim_note_deletion(const struct csi_config *config, const struct deleted_claim *d)
{
	SCOPE;
	char *survey = format("%s", config->survey), *namespace = strsep(&survey, "/");
	struct kube *k = open_api();
	json_t *note = PACK("{ss ss ss ss ss ss sI sI}", "namespace", d->namespace, "claim",
			    d->claim, "group", d->group, "group_id", d->group_id, "volume",
			    d->volume, "volume_id", d->volume_id, "time", (json_int_t)wall_s(),
			    "period", (json_int_t)d->period_s),
	       *call = kube_call(
		       "POST", format("/api/v1/namespaces/%s/configmaps", url_escape(namespace)),
		       PACK("{s{ss s{ss}} s{ss}}", "metadata", "name",
			    format("%s-deletion-%s", survey,
				   digest_of(format("%s %s", d->group_id, d->volume_id), 32)),
			    "labels", DELETION_LABEL, digest_of(survey, DELETION_LABEL_DIGITS),
			    "data", "note", serialize(note)));

	/* An earlier attempt has left the same note. */
	return k != nullptr && run_conditional(k, call) >= 0 ? nullptr : failure.message;
}
