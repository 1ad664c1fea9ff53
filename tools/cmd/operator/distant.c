/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The sites of sites.distant: machines outside Kubernetes that hold asynchronous replicas.
 *
 * Each gets a Secret and a ConfigMap named RELEASE-distant-SITE, which the administrator copies to the machine.  It is
 * added to the cluster at once, so that new groups name it even before it runs.  It is never removed here, because it
 * may have the last copy of a group.
 */
#include "tools/cmd/operator/protection.h"

#define DEFAULT_STORE "/var/lib/twinshore/store"

static char *address_at(const json_t *site, unsigned port)
{
	return (char *)host_and_port(text_at(site, "address"), port);
}

static json_t *config_of(const struct pass *p, const json_t *site)
{
	json_t *config =
		PACK("{sO sb ss s{s[s] ss ss} s{ss ss ss}}", "site", at(site, "name"), "join", 1,
		     "admin_listen", address_at(site, PORT_ADMIN), "nbd", "listen",
		     address_at(site, PORT_NBD), "tls", "required", "client_certs", "required",
		     "tls", "ca", CONFIG_DIRECTORY "/ca.crt", "cert", CONFIG_DIRECTORY "/tls.crt",
		     "key", CONFIG_DIRECTORY "/tls.key");

	set_text(config, "replication.listen", address_at(site, PORT_REPLICATION));
	set_text(config, "quorum.listen", address_at(site, PORT_QUORUM));
	json_object_set(config, "timers", at(p->settings, "config.timers"));
	if (at(site, "config.stores") == NULL)
		set_text(config, "store", DEFAULT_STORE);
	json_object_update_recursive(config = copy_of(config), at(site, "config"));
	return config;
}

int distant_configure(struct pass *p)
{
	int rc = 0;

	FOR_ITEMS(site, at(p->settings, "distant"))
	rc |= object_ensure(
		p, "configmaps", object_name(p, format("distant-%s", text_at(site, "name"))),
		PACK("{s{ss}}", "data", "twinshored.yaml", serialize(config_of(p, site))), true);
	return rc;
}

json_t *distant_driver_sites(const struct pass *p)
{
	json_t *sites = PACK("[]");

	FOR_ITEMS(site, at(p->settings, "distant"))
	json_array_append(sites, PACK("{sO ss ss sb}", "name", at(site, "name"), "admin",
				      address_at(site, PORT_ADMIN), "nbd",
				      address_at(site, PORT_NBD), "async", 1));
	return sites;
}

void distant_join(struct pass *p)
{
	FOR_ITEMS(site, at(p->settings, "distant"))
	{
		char *name = format("%s", text_at(site, "name"));
		const Adm__ClusterSite *report = site_report(p, name);

		if (report != NULL && report->async &&
		    report->state_code != ADM__SITE_STATE__CODE__DOWN)
			continue;
		/* It may be down because its address has changed. */
		if (admin_ask(p, p->informant,
			      REQUEST_OF(SITE_ADD, site_add, .name = name,
					 .address = address_at(site, PORT_REPLICATION),
					 .quorum_address = address_at(site, PORT_QUORUM),
					 .async = true, .update = report != NULL),
			      ADM__RESPONSE__BODY_DONE) == NULL)
			event_warn(p, "JoinFailed",
				   format("cannot add the distant site %s: %s", name,
					  failure.message));
		else if (report != NULL && report->state_code == ADM__SITE_STATE__CODE__DOWN)
			event_warn(
				p, "DistantSiteDown",
				format("the distant site %s is unreachable at %s; it needs the files of the Secret and the ConfigMap %s-distant-%s",
				       name, text_at(site, "address"), p->release, name));
	}
}
