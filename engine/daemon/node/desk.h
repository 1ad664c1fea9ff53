/* SPDX-License-Identifier: Apache-2.0 */
/* engine/daemon/node/desk.h: wires the admin API and the metrics of engine/daemon/admin to a site. */
#ifndef TS_NODE_DESK_H
#define TS_NODE_DESK_H

#include "engine/base/attr.h"
#include "engine/base/version.h"
#include "engine/config/config.h"
#include "engine/shard/diagnosis/diagnosis.h"
#include "engine/daemon/site/directory.h"
#include "engine/daemon/site/site.h"

struct admin_server;
struct desk;
struct log;
struct log_recent;
struct uring_loop;

struct desk_opts {
	const struct config *config; /* borrowed for life */
	struct log *log;
	struct log_recent *recent_log;
	struct uring_loop *loop;
	struct shard_directory *shards;
	struct settings_port *settings;
	struct net *remote_net; /* TLS for config->admin_listen; NULL: none */
	const char *const *access_warning;     /* admin_server_opts */
	const struct wall_ns *certificate_end; /* 0 there: no TLS */
	bool (*fault)(void *owner, uint32_t index, char *text, size_t bytes,
		      enum cause *ret_cause); /* warnings for status */
	void *owner;
};

/* Listen on config->admin and config->metrics_listen for a site that is serving.  Errors of
 * net_listen; what is wrong was logged. */
MUST_CHECK int desk_open(struct env *env, struct site *site, const struct desk_opts *opts,
			 struct desk **ret_desk);

const struct admin_server *desk_server(const struct desk *d);

/* The CA or its revocation lists have been reloaded. */
void desk_recheck_clients(struct desk *d);

/* These apply a reload.  An empty address ends the service.  On failure the old remote address stays. */
MUST_CHECK int desk_set_remote(struct desk *d, const char *address, struct net *net);
bool desk_set_metrics(struct desk *d, const struct config *config);
void desk_set_agent(struct desk *d, const struct config *config);
const char *desk_metrics_fault(const struct desk *d); /* NULL: none */

/* Call it before site_stop; done fires when nothing is in flight, which may need the site to stop:
 * changes in flight are answered by it. */
void desk_stop(struct desk *d, struct completion *done);
void desk_close(struct desk **d);   /* after done has fired */

#endif
