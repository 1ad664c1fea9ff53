/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Growing the stores in files to sites.storeSize.
 *
 * New values restart the operator, which then asks each ready site once, and one site in each pass.  The daemon
 * extends the file in the background, and refuses a size that is not larger.  A failure is retried now and then.
 */
#include "engine/base/quantity.h"
#include "tools/cmd/operator/nodes.h"

#define RETRY_S 300

/* Returns whether the site is done.  Growing needs the admin role, which the certificate for listed members usually
 * lacks, so it is requested only for a store that is known to be too small. */
static bool grow(struct pass *p, const json_t *site, uint64_t bytes)
{
	const Adm__Response *r =
		admin_ask(p, site, REQUEST_OF(STATUS, status), ADM__RESPONSE__BODY_STATUS);
	bool continues;

	if (r == NULL || r->status->store == NULL)
		return false;
	if (r->status->store->size >= bytes ||
	    admin_ask(
		    p, site,
		    REQUEST_OF(STORE_GROW, store_grow, .bytes = bytes, .store = (char *)STORE_FILE),
		    ADM__RESPONSE__BODY_DONE) != NULL ||
	    failed_with("invalid"))
		return true;
	continues = failed_with("timeout") || failed_with("again");
	event_record(p, "Pod", pod_of(p, site), !continues,
		     continues ? "StoreGrowing" : "StoreNotGrown",
		     format("site %s: %s", text_at(site, "name"), failure.message));
	return false;
}

int growth_reconcile(struct pass *p)
{
	static json_t *due; /* site: when to ask it again */
	const char *size = text_at(p->settings, "storeSize");
	uint64_t bytes;

	if (size_parse(size, &bytes) < 0 || bytes < BLOCK_BYTES)
		return fail("config",
			    "cannot apply sites.storeSize: '%.40s' is not a size such as 100GiB",
			    size);
	bytes -= bytes % BLOCK_BYTES;
	if (due == NULL)
		due = json_object();
	FOR_ITEMS(site, p->sites)
	{
		const char *name = text_at(site, "name");

		if (!flag(site, "file") || !is_ready(pod_of(p, site)) || !site_is_up(p, site) ||
		    member_number(due, name) > wall_s())
			continue;
		json_object_set_new(
			due, name,
			json_integer(grow(p, site, bytes) ? INT64_MAX : wall_s() + RETRY_S));
		break;
	}
	return 0;
}
