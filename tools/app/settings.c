/* SPDX-License-Identifier: Apache-2.0 */
/* An unknown annotation is an error, because a misspelled one would silently protect less. */
#include "tools/app/settings.h"

#include "engine/base/size.h"

#define KNOWN "protect selector exclude snapshot-every keep standby auto-failover"
#define KEEP_DEFAULT "7"
#define KEEP_MAX 1000u
#define AUTO_FAILOVER_MIN_S 10

int seconds_parse(const char *name, const char *text, int64_t min_s, int64_t *ret_s)
{
	uint64_t ns;

	if (!is_set(text) || equal(text, "off"))
		return 0;
	if (duration_parse(text, &ns) < 0 || ns / SEC_NS < (uint64_t)min_s ||
	    ns / SEC_NS > INT32_MAX)
		return fail("usage",
			    "invalid %s '%.80s': expected a duration with a unit, of at least %ds",
			    name, text, (int)min_s);
	*ret_s = (int64_t)(ns / SEC_NS);
	return 0;
}

int settings_parse(const json_t *namespace, struct settings *ret)
{
	const char *keep = or_else(annotation(namespace, ANNOTATION "keep"), KEEP_DEFAULT);
	const char *protect = or_else(annotation(namespace, ANNOTATION "protect"), "false");
	bool unused;

	*ret = (struct settings){annotation(namespace, ANNOTATION "selector"),
				 annotation(namespace, ANNOTATION "exclude"),
				 annotation(namespace, ANNOTATION "standby")};
	FOR_KEYS(name, at(namespace, "metadata.annotations"))
		if (starts_with(name, ANNOTATION) && !is_among(key_name(name), KNOWN) &&
		    !is_among(name, MARK " " STATE " " ARRIVAL))
			return fail_hint("config", "The settings are: " KNOWN ".",
					 "unknown annotation %s on the namespace", name);
	if (bool_parse(protect, &unused) < 0)
		return fail("usage", "invalid protect '%.80s': expected true or false", protect);
	if (number_parse(keep, &ret->keep) < 0 || ret->keep == 0 || ret->keep > KEEP_MAX)
		return fail("usage", "invalid keep '%.80s': expected a number from 1 to %u", keep,
			    KEEP_MAX);
	if (is_set(ret->standby) && !name_is_valid(ret->standby))
		return fail("usage", "invalid standby '%.80s': expected the name of a cluster",
			    ret->standby);
	if (seconds_parse("snapshot-every", annotation(namespace, ANNOTATION "snapshot-every"), 1,
			  &ret->snapshot_every_s) < 0 ||
	    seconds_parse("auto-failover", annotation(namespace, ANNOTATION "auto-failover"),
			  AUTO_FAILOVER_MIN_S, &ret->auto_failover_s) < 0)
		return -1;
	if (ret->auto_failover_s != 0 && !is_set(ret->standby))
		return fail("usage", "auto-failover requires a standby cluster");
	return 0;
}
