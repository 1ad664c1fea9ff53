/* SPDX-License-Identifier: Apache-2.0 */
/* Reading the state of a site, whether it has one store or several; see shards.c. */
#ifndef TS_ADMIN_SHARDS_H
#define TS_ADMIN_SHARDS_H

#include "engine/base/counters.h"
#include "engine/daemon/admin/admin_server.h"
#include "engine/daemon/site/directory.h"
#include "engine/shard/ops/store_report.h"

/* `shard` looks like the server of a site with that one store.  Copy whatever is needed afterwards. */
typedef void admin_visitor(const struct admin_server *shard, void *arg);
/* These return false if there is no such shard or group, or if its store is unavailable. */
bool admin_visit(const struct admin_server *s, uint32_t shard, admin_visitor *visit, void *arg);
bool admin_visit_group(const struct admin_server *s, const char *group, admin_visitor *visit,
		       void *arg);
void admin_visit_all(const struct admin_server *s, admin_visitor *visit, void *arg);
/* Make `ret` look like the server of one shard.  For use during a call. */
void admin_view(const struct admin_server *s, uint32_t shard, const struct shard_view *v,
		struct admin_server *ret);

struct site_report {
	struct store_report total;
	struct counters counters;
	uint32_t nbd_connections;
	uint32_t store_count, healthy_count; /* 0 with `store:` */
	struct {
		struct shard_summary summary;
		struct store_report figures; /* zero if it does not answer */
	} stores[SHARDS_MAX];
};
void admin_site_report(const struct admin_server *s, struct site_report *ret);

const struct admin_server_opts *admin_options(const struct admin_server *s);
struct clock *admin_clock(const struct admin_server *s);
bool admin_is_site(const struct admin_server_opts *o); /* and not a witness */
bool admin_stranded(const struct admin_server *s, uint32_t *cursor, struct group_status *ret);
const char *admin_site_name(const struct admin_server *s, uint32_t site);
bool admin_event_after(const struct admin_server *s, uint64_t since, struct event *ret);
void admin_watch_events(const struct admin_server *s, struct op *op);

#endif
