/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Holding requests while a site starts.
 *
 * The admin socket opens before the site has read its groups and has had them confirmed by the
 * quorum.  An answer in that interval would omit groups or call them missing, so requests wait until
 * it ends.  Without a quorum it ends after a few seconds (engine/shard/core/currency.c).  A request waits
 * for at most half of its timeout, and one that does not concern groups is answered at once.
 */
#include "engine/daemon/admin/startup.h"

#include "engine/daemon/admin/server_state.h"
#include "engine/daemon/site/directory.h"

#define RETRY_NS (10 * MS_NS)

static bool concerns_groups(const Adm__Request *request)
{
	return request->command_case != ADM__REQUEST__COMMAND_PING &&
	       request->command_case != ADM__REQUEST__COMMAND_QUORUM &&
	       request->command_case != ADM__REQUEST__COMMAND_EVENTS;
}

bool startup_holds(struct session *s, Adm__Request *request)
{
	struct shard_directory *d = s->server->o.shards;
	struct mono_ns now = clock_now(s->server->env->clock);
	uint64_t held_ms = s->held_since.v != 0 ? (now.v - s->held_since.v) / MS_NS : 0;
	uint32_t limit_ms = request->timeout_ms / 2;

	if (d != NULL && concerns_groups(request) &&
	    (request->timeout_ms == 0 || held_ms < limit_ms) && d->is_starting(d)) {
		if (s->held_since.v == 0)
			s->held_since = now;
		channel_deadline(&s->channel, RETRY_NS);
		return true;
	}
	if (s->held_since.v != 0)
		channel_deadline(&s->channel, SESSION_IDLE_NS);
	request->timeout_ms -= held_ms < limit_ms ? (uint32_t)held_ms : limit_ms;
	s->held_since.v = 0;
	return false;
}
