/* SPDX-License-Identifier: Apache-2.0 */
/* An event is a flat object.  Its kind is stored by name, and readers ignore unknown keys. */
#include "engine/daemon/web/event_json.h"

#include <math.h>
#include <string.h>

#include "engine/base/utf8.h"
#include "engine/shard/ops/command.h"

json_t *text_to_json(const char *text)
{
	json_t *json = json_string(text);
	char escaped[2 * REQUEST_TEXT_BYTES];

	if (json != NULL)
		return json;
	utf8_escape(text, escaped, sizeof(escaped));
	return json_string(escaped);
}

json_t *event_to_json(const struct event *e)
{
	return json_pack("{sI sI ss so so so so so sI sf}", "seq", (json_int_t)e->seq, "time_ns",
			 (json_int_t)e->time.v, "kind", event_kind_word(e->kind), "group",
			 text_to_json(e->group), "site", text_to_json(e->site), "from",
			 text_to_json(e->from), "to", text_to_json(e->to), "reason",
			 text_to_json(e->reason), "bytes", (json_int_t)e->bytes, "seconds",
			 isfinite(e->seconds) ? e->seconds : 0.0);
}

bool event_from_json(json_t *json, struct event *ret)
{
	const char *kind, *group, *site, *from, *to, *reason;
	json_int_t seq, time_ns, bytes;

	memset(ret, 0, sizeof(*ret));
	if (json_unpack(json, "{sI sI ss ss ss ss ss ss sI sF}", "seq", &seq, "time_ns", &time_ns,
			"kind", &kind, "group", &group, "site", &site, "from", &from, "to", &to,
			"reason", &reason, "bytes", &bytes, "seconds", &ret->seconds) < 0 ||
	    seq <= 0)
		return false;
	ret->seq = (uint64_t)seq;
	ret->time.v = (uint64_t)time_ns;
	ret->bytes = (uint64_t)bytes;
	snprintf(ret->group, sizeof(ret->group), "%s", group);
	snprintf(ret->site, sizeof(ret->site), "%s", site);
	snprintf(ret->from, sizeof(ret->from), "%s", from);
	snprintf(ret->to, sizeof(ret->to), "%s", to);
	snprintf(ret->reason, sizeof(ret->reason), "%s", reason);
	for (ret->kind = EVENT_ROLE; ret->kind <= EVENT_AUDIT; ret->kind++)
		if (strcmp(kind, event_kind_word(ret->kind)) == 0)
			return true;
	return false;
}
