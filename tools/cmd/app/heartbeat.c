/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The owner's heartbeat is a label of the group: "SITE/TIME", where SITE is its usual primary.
 *
 * The standby takes over only if the quorum has replaced that site with the standby's own, no client
 * is connected, and the label has not changed for the configured time.  That time is measured on the
 * standby's monotonic clock and counts only while the owner could have written.  So a failed agent,
 * a failed site or a wrong clock is not enough.  The takeover compares the label once more.
 */
#include "tools/cmd/app/heartbeat.h"

#define BEATS_PER_PERIOD 5
#define OBSERVATION_GAP_MAX_MS 15000

static bool has_failed(const Adm__Group *status, const char *site)
{
	for (size_t i = 0; i < status->n_peers; i++)
		if (equal(status->peers[i]->site, site))
			return ts_peer_mode(status->peers[i]) == TS_MODE_SYNC &&
			       !ts_group_has_in_sync(status, site);
	return false;
}

int heartbeat_send(struct app_group *g)
{
	const char *last = group_label(g, APP_HEARTBEAT);
	const Adm__Group *status;

	if (llabs(wall_s() - strtoll(key_name(last), NULL, 10)) <
	    group_number(g, APP_AUTO_FAILOVER) / BEATS_PER_PERIOD)
		return 0;
	status = group_status(g, g->site);
	if (status == NULL)
		return -1;
	/* A data center does not fail at once: the cluster may outlive its site for a while. */
	return group_change(
		g,
		PACK("{ss}", APP_HEARTBEAT,
		     format("%s/%lld",
			    has_failed(status, key_kind(last)) ? key_kind(last) : status->primary,
			    (long long)wall_s())),
		"");
}

bool heartbeat_permits_failover(const char *heartbeat, const Adm__Group *status, const char *site)
{
	for (size_t i = 0; i < status->n_volumes; i++)
		if (status->volumes[i]->clients > 0 &&
		    !equal(status->volumes[i]->name, SLOTS_VOLUME))
			return false;
	return equal(status->primary, site) && !status->taken &&
	       has_failed(status, key_kind(heartbeat));
}

int64_t heartbeat_silence_ms(json_t *memory, const char *heartbeat, bool permitted, int64_t now_ms)
{
	if (!permitted || !equal(text_at(memory, "heartbeat"), heartbeat) ||
	    now_ms - number_at(memory, "seen_ms") > OBSERVATION_GAP_MAX_MS)
		set_at(memory, "since_ms", json_integer(now_ms));
	set_text(memory, "heartbeat", permitted ? heartbeat : "");
	set_at(memory, "seen_ms", json_integer(now_ms));
	return now_ms - number_at(memory, "since_ms");
}
