/* SPDX-License-Identifier: Apache-2.0 */
/*
 * From the quorum's record of a group, and the sites that are connected, to its causes.
 *
 * A primary knows its group best, so its own diagnosis is passed on whenever it has answered.  The rules here
 * cover the rest: a primary that is down or was not asked.
 */
#include "engine/shard/diagnosis/cluster.h"

#include <stdio.h>
#include <string.h>

#include "engine/shard/diagnosis/private.h"

static void check_loss(const struct context *x, const struct loss_facts *loss)
{
	REPORT_IF(x, loss->awaits_recovery && loss->running == NULL, CAUSE_ALL_SITES_FENCED);
	REPORT_IF(x, loss->fenced != NULL, CAUSE_SITE_FENCED, .site = loss->fenced);
	REPORT_IF(x, loss->awaits_recovery, CAUSE_NOT_RESUMED, .site = loss->running);
	REPORT_IF(x, loss->holder != NULL, CAUSE_ONLY_FORMER_COPY, .site = loss->holder);
	REPORT_IF(x, loss->running != NULL, CAUSE_NO_IN_SYNC_COPY, .site = loss->running);
	REPORT_IF(x, loss->searching, CAUSE_SEARCHING_COPIES);
	REPORT_IF(x, loss->former != NULL, CAUSE_FORMER_SITE_DOWN, .site = loss->former);
	REPORT(x, CAUSE_ALL_SITES_DOWN);
}

/* The reader of a relayed text is at another site. */
static void name_site(const char *text, const char *site, char *ret, size_t bytes)
{
	static const char here[] = "this site";
	size_t length = 0;

	for (const char *at; length < bytes && (at = strstr(text, here)) != NULL;
	     text = at + strlen(here))
		length += (size_t)snprintf(ret + length, bytes - length, "%.*s%s", (int)(at - text),
					   text, site);
	if (length < bytes)
		snprintf(ret + length, bytes - length, "%s", text);
}

/* The primary can run a later version, whose causes are not in our table. */
static void pass_on(const struct context *x, const struct group_health *reported)
{
	struct finding *f = &x->result->findings[0];
	char text[sizeof(f->text)];

	name_site(reported->text, x->subject.primary, text, sizeof(text));
	REPORT(x, CAUSE_REPORTED, .site = x->subject.primary, .detail = text);
	f->severity = reported->severity < SEVERITY_ERROR ? (enum severity)reported->severity
							  : SEVERITY_ERROR;
	snprintf(f->name, sizeof(f->name), "%s", reported->cause);
}

bool diagnose_remote_group(const struct remote_group_facts *facts, struct diagnosis *ret)
{
	const struct context x = {{.group = facts->name,
				   .self = facts->self,
				   .primary = facts->primary,
				   .peer = facts->peer},
				  ret};
	const struct vg_config *config = facts->config;
	struct cause_arguments policy = policy_arguments(config);
	bool stops = (config->min_isr > 1 && facts->available < config->min_isr) ||
		     (config->on_peer_loss == VG_PEER_LOSS_STOP && facts->peer_down);

	diagnosis_init(ret);
	if (facts->loss != NULL) {
		check_loss(&x, facts->loss);
		return false;
	}
	if (facts->reported != NULL && !facts->primary_down) {
		if (facts->reported->severity != SEVERITY_OK)
			pass_on(&x, facts->reported);
		return facts->reported->serves;
	}
	REPORT_IF(&x, facts->demoted, CAUSE_DEMOTED,
		  .name = facts->primary_down ? facts->peer : facts->primary);
	REPORT_IF(&x, facts->primary_down, CAUSE_NO_PRIMARY, .site = facts->peer);
	REPORT_IF(&x, stops && !facts->primary_down, CAUSE_POLICY_NEEDS_PEER, .name = policy.name,
		  .option = policy.option);
	REPORT_IF(&x, facts->peer_down, CAUSE_AWAITING_PEER, .site = facts->primary);
	REPORT_IF(&x, facts->lacks_copy, CAUSE_COPY_MISSING, .site = facts->primary);
	REPORT_IF(&x, facts->blocked_move != NULL, CAUSE_RELOCATION_BLOCKED,
		  .detail = facts->blocked_move);
	REPORT_IF(&x, facts->same_zone != NULL, CAUSE_SAME_ZONE, .name = facts->same_zone);
	return diagnosis_severity(ret) < SEVERITY_ERROR;
}

void diagnose_remote_site(const Adm__ClusterSite *site, struct diagnosis *ret)
{
	const struct context x = {.result = ret};
	bool expected = site->mode_code == ADM__SERVICE_MODE__CODE__MAINTENANCE;
	bool in_service = site->mode_code == ADM__SERVICE_MODE__CODE__NORMAL;

	diagnosis_init(ret);
	REPORT_IF(&x, site->state_code == ADM__SITE_STATE__CODE__DOWN && !expected, CAUSE_SITE_DOWN,
		  .site = site->name);
	REPORT_IF(&x, site->state_code == ADM__SITE_STATE__CODE__NO_SPACE && in_service,
		  CAUSE_SITE_FULL, .site = site->name);
	REPORT_IF(&x, site->state_code == ADM__SITE_STATE__CODE__STORE_FAILED && in_service,
		  CAUSE_SITE_STORE_FAILED, .site = site->name);
	REPORT_IF(&x, site->restart_fault != NULL && site->restart_fault[0] != '\0',
		  CAUSE_MEMBER_RESTART_AT_RISK, .site = site->name, .detail = site->restart_fault);
	REPORT_IF(&x, expected, CAUSE_SITE_MAINTENANCE, .site = site->name);
}
