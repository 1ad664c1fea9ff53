/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reading the survey and the annotation of a namespace that waits for its data.
 *
 * The annotation is "UID:CHOICE" with the start of the Namespace's UID.  A rebuilt cluster gives the Namespace another
 * UID, so an annotation that was left in Git does not decide the next disaster.
 */
#include "tools/lib/kube/waiting.h"

bool waiting_survey_is_complete(const json_t *survey, bool has_targets)
{
	const json_t *data = at(survey, "data");

	return has_key(data, SURVEY_DONE) &&
	       (!has_targets || strtoll(member_text(data, SURVEY_OPEN), NULL, 10) < wall_s());
}

json_t *waiting_record(const json_t *survey, const char *namespace)
{
	return scoped(json_loads(
		member_text(at(survey, "data"), format(SURVEY_NAMESPACE "%s", namespace)), 0,
		NULL));
}

static const char *prefix_of(const json_t *namespace)
{
	return format("%.8s:", text_at(namespace, "metadata.uid"));
}

const char *waiting_choice(const json_t *namespace)
{
	const char *text = member_text(at(namespace, "metadata.annotations"), RESTORE_ANNOTATION);

	if (!is_set(text))
		return "";
	return starts_with(text, prefix_of(namespace)) ? text + strlen(prefix_of(namespace)) : NULL;
}

const char *waiting_command(const json_t *namespace, const char *choice)
{
	return format("'kubectl annotate --overwrite namespace %s " RESTORE_ANNOTATION "=%s%s'",
		      text_at(namespace, "metadata.name"), prefix_of(namespace), choice);
}

bool claim_is_ephemeral(const json_t *claim)
{
	FOR_ITEMS(owner, at(claim, "metadata.ownerReferences"))
		if (equal(text_at(owner, "kind"), "Pod") && json_is_true(at(owner, "controller")))
			return true;
	return false;
}
