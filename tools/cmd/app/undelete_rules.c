/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Which volume a claim had last.
 *
 * A name can have had several volumes: earlier ones that were deleted or retained, and an empty one that a
 * controller has caused since.  A capture names the right one.  Without a capture, it is the one that was given up
 * last, apart from the one that the claim has now.  A volume that we have reserved stays the choice, so a repeated
 * command never goes further back.
 *
 * A capture also tells what had been deleted before the namespace was.  That stays deleted.
 */
#include "tools/cmd/app/undelete.h"

json_t *candidate_volume(json_t *existing, const json_t *candidate, const char *driver)
{
	FOR_KEYS(key, existing) {
		json_t *volume = json_object_get(existing, key);

		if (key_is(key, VOLUME) &&
		    equal(volume_group(volume, driver), text_at(candidate, "group")) &&
		    equal(volume_name(volume), text_at(candidate, "volume")))
			return volume;
	}
	return NULL;
}

static bool is_listed(const struct undelete_facts *f, const char *list, const char *key)
{
	struct selection s = f->selection;

	s.exclude = or_else(list, "");
	return selection_excludes(&s, key);
}

/* Its pod creates such a claim, and cannot start if another has the name. */
static bool is_ephemeral(const struct undelete_facts *f, const char *key)
{
	json_t *objects = at(f->capture, "objects");

	FOR_KEYS(workload, objects)
		FOR_ITEMS(volume, at(pod_spec(json_object_get(objects, workload)), "volumes")) {
			const char *name = key_name(key),
				   *suffix = format("-%s", text_at(volume, "name"));

			if (has_key(volume, "ephemeral") && starts_with(name, key_name(workload)) &&
			    strlen(name) > strlen(suffix) &&
			    equal(name + strlen(name) - strlen(suffix), suffix))
				return true;
		}
	return key_is(controller_of(json_object_get(f->existing, key)), "Pod");
}

/* Ranks are compared as texts, as which times sort too. */
#define RANK_CERTAIN "z"

static const char *captured_rank(const struct undelete_facts *f, const json_t *candidate,
				 const json_t *volume)
{
	if (!equal(text_at(candidate, "group"), text_at(f->capture, "group")) ||
	    !equal(text_at(candidate, "volume"), volume_name(volume)))
		return NULL;
	return json_is_true(at(candidate, "kept")) ? text_at(candidate, "time") : RANK_CERTAIN;
}

static const char *uncaptured_rank(const struct undelete_facts *f, const json_t *candidate,
				   const json_t *claim)
{
	const json_t *volume = candidate_volume(f->existing, candidate, f->selection.driver);
	const char *uid = text_at(volume, "spec.claimRef.uid");
	bool bound = claim != NULL && equal(uid, text_at(claim, "metadata.uid"));

	if (volume == NULL)
		return text_at(candidate, "time");
	if (!equal(text_at(volume, "spec.claimRef.namespace"), f->selection.namespace) ||
	    !equal(text_at(volume, "spec.claimRef.name"), text_at(candidate, "claim")))
		return NULL;
	if (is_set(annotation(volume, UNDELETED)) && (bound || !is_set(uid)))
		return json_is_true(at(candidate, "kept")) ? "y" : RANK_CERTAIN;
	if (json_is_true(at(candidate, "kept")))
		return text_at(candidate, "time");
	return bound ? NULL
		     : or_else(text_at(volume, "status.lastPhaseTransitionTime"),
			       text_at(volume, "metadata.creationTimestamp"));
}

static json_t *choose_one(const struct undelete_facts *f, const char *name, json_t *left)
{
	const char *key = format(CLAIM "/%s", name), *best_rank = "";
	bool forced = is_listed(f, f->include, key);
	const json_t *objects = at(f->capture, "objects"),
		     *captured =
			     f->runs ? NULL : claim_volume(objects, json_object_get(objects, key));
	json_t *best = NULL;

	FOR_ITEMS(candidate, f->candidates) {
		const char *rank = NULL;

		if (equal(text_at(candidate, "claim"), name))
			rank = captured != NULL
				       ? captured_rank(f, candidate, captured)
				       : uncaptured_rank(f, candidate,
							 json_object_get(f->existing, key));
		if (rank != NULL &&
		    (best == NULL || strcmp(rank, best_rank) > 0 ||
		     (equal(rank, best_rank) &&
		      number_at(candidate, "deleted_ns") > number_at(best, "deleted_ns")))) {
			best = candidate;
			best_rank = rank;
		}
	}
	if (best == NULL || captured != NULL || forced)
		return best;
	if (is_listed(f, f->selection.exclude, key) || is_ephemeral(f, key) ||
	    (f->runs && equal(best_rank, RANK_CERTAIN)))
		return NULL;
	if (f->capture == NULL || (!f->runs && strcmp(best_rank, f->checked) >= 0))
		return best;
	append_text(left, name);
	return NULL;
}

json_t *undelete_choose(const struct undelete_facts *f, json_t *left)
{
	json_t *names = PACK("{}"), *choices = PACK("{}");

	FOR_ITEMS(candidate, f->candidates)
		json_object_set(names, text_at(candidate, "claim"), json_true());
	FOR_KEYS(name, names) {
		SCOPE;

		json_object_set(choices, name, choose_one(f, name, left));
	}
	return choices;
}
