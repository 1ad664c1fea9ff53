/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What the daemon has logged about the cause of a group's state.
 *
 * A group knows only that its store has failed or that a peer is not connected.  The reason is found
 * in other layers and threads, such as TLS or the handshake, and they log it.  The daemon keeps its
 * latest warnings, and `explain` quotes the newest one that concerns the store, a disconnected peer or
 * the group.  A rejected handshake also shows that the peer is running, which changes the advice.
 */
#include "engine/admin/logged_cause.h"

#include <stdio.h>
#include <string.h>

#include "engine/admin/server_state.h"
#include "engine/admin/status.h"

#define REJECTION_AGE_MAX_S 300u /* the peer may have failed since */
#define GROUP_AGE_MAX_S 120u
#define SAME_FAULT_S 60u

static bool starts_with(const char *text, const char *prefix)
{
	return strncmp(text, prefix, strlen(prefix)) == 0;
}

static bool is_about(const struct logged_warning *w, const char *kind, const char *name)
{
	char prefix[NAME_BYTES_MAX + 16];
	int length = snprintf(prefix, sizeof(prefix), "%s %s", kind, name);

	return starts_with(w->text, prefix) && (w->text[length] == ':' || w->text[length] == ' ');
}

/* A connection was made, and one side rejected the other. */
static bool is_rejection(const struct logged_warning *w)
{
	static const char *const signs[] = {"certificate",	 "TLS",
					    "is not configured", "calls itself",
					    "configured peer",	 "no common version"};

	if (strcmp(w->module, "tls") == 0)
		return starts_with(w->text, "replication: ") &&
		       strstr(w->text, "expires in") == NULL;
	for (size_t i = 0; i < ARRAY_COUNT(signs) && strcmp(w->module, "repl") == 0; i++)
		if (strstr(w->text, signs[i]) != NULL)
			return true;
	return false;
}

/* A rejection cannot always name a site, so it counts for any that is disconnected. */
static const char *disconnected_site(const struct admin_server *s, const struct group_status *g,
				     const struct logged_warning *w)
{
	for (uint32_t i = 0; i < g->peer_count; i++) {
		const char *name = conductor_site_name(s->o.conductor, g->peers[i].site);

		if (g->peers[i].connected)
			continue;
		if (is_about(w, "site", name) ||
		    (!starts_with(w->text, "site ") && is_rejection(w) &&
		     w->age_s <= REJECTION_AGE_MAX_S))
			return name;
	}
	return NULL;
}

static bool concerns(const struct admin_server *s, const struct group_status *g,
		     struct logged_cause *cause)
{
	const struct logged_warning *w = &cause->warning;
	const char *site;

	if (g->state == GROUP_FAILED && strcmp(w->module, "store") == 0)
		return strstr(w->text, "the store is offline") != NULL;
	if (is_about(w, "group", g->name))
		return w->age_s <= GROUP_AGE_MAX_S && strstr(w->text, "has been suspended") == NULL;
	site = g->state != GROUP_FAILED ? disconnected_site(s, g, w) : NULL;
	cause->misconfigured_site = is_rejection(w) ? site : NULL;
	return site != NULL;
}

/* Sites with several stores make several handshakes at once, and only some of them learn the cause. */
static void prefer_certificate(const struct admin_server *s, const struct group_status *g,
			       uint32_t index, struct logged_cause *best)
{
	struct logged_cause other = {0};

	while (strstr(best->warning.text, "certificate") == NULL &&
	       s->o.recent_warning(s->o.warnings, ++index, &other.warning) &&
	       other.warning.age_s <= best->warning.age_s + SAME_FAULT_S)
		if (strstr(other.warning.text, "certificate") != NULL && concerns(s, g, &other))
			*best = other;
}

bool logged_cause_find(const struct admin_server *s, const struct group_status *g,
		       struct logged_cause *ret)
{
	struct logged_cause cause = {0};
	bool found = false, was_connected = false; /* since the warning in hand */

	if (g->reason[0] == '\0' || s->o.recent_warning == NULL)
		return false;
	for (uint32_t i = 0; s->o.recent_warning(s->o.warnings, i, &cause.warning); i++) {
		cause.misconfigured_site = NULL;
		if (!concerns(s, g, &cause))
			continue;
		/* A rejection also ends the connection, which is logged after it, possibly more than once. */
		if (!found || (cause.misconfigured_site != NULL &&
			       (!was_connected || cause.warning.age_s <= ret->warning.age_s + 1)))
			*ret = cause;
		found = true;
		if (ret->misconfigured_site != NULL)
			prefer_certificate(s, g, i, ret);
		if (cause.misconfigured_site != NULL ||
		    strstr(cause.warning.text, "cannot connect") != NULL)
			break;
		was_connected |= strstr(cause.warning.text, "the session ended") != NULL ||
				 is_about(&cause.warning, "group", g->name);
	}
	return found;
}
