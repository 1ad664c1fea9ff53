/* SPDX-License-Identifier: Apache-2.0 */
/* Admin requests to the sites of a pool. */
#ifndef TS_CSI_POOL_H
#define TS_CSI_POOL_H

#include "tools/cmd/csi/call.h"
#include "tools/lib/client/request.h"

/*
 * Validate the pool's admin addresses and certificates.  Does not connect.  The connections of
 * `previous`, which may be NULL, are shared where the address is the same.
 */
MUST_CHECK int pool_open(struct call *call, struct pool *pool, const struct pool *previous);
/* Close the connections that `next`, which may be NULL, does not share.  Running calls can still use `pool`. */
void pool_retire(const struct pool *pool, const struct pool *next);
/* A primary may be lost.  A request waits long on an open connection, but soon gives up on making a new one. */
void pool_reconnect(const struct pool *pool);
/* The machine is lost, so surveys skip its sites for the next few seconds. */
void pool_skip_host(const struct pool *pool, const char *host);
/* The options of a handle for some of the pool's addresses, or for its first ones if `addresses` is NULL. */
struct ts_options pool_options(struct call *call, const struct pool *pool, const char *addresses,
			       uint32_t timeout_ms);

/*
 * Send a request, which must be safe to repeat, to `site` or, if that is NULL, to the primary of its
 * group.  The first response must have the body `body`, which is returned unless `ret` is NULL.
 */
MUST_CHECK int pool_call(struct call *call, const struct pool *pool, const struct site *site,
			 Adm__Request *request, Adm__Response__BodyCase body, Adm__Response **ret);

/* The newest status that any site has of the group.  It needs no primary. */
MUST_CHECK int pool_locate(struct call *call, const struct pool *pool, const char *group,
			   Adm__StatusReply **ret);

/* A change at the primary that is answered with Done. */
MUST_CHECK int pool_change(struct call *call, const struct pool *pool, Adm__Request *request);
/* A slow change at one site.  If it is refused with a statement of loss, *ret_loss is set to that. */
MUST_CHECK int pool_command(struct call *call, const struct pool *pool, const struct site *site,
			    Adm__Request *request, Adm__Loss **ret_loss);
/* A request to the primary that is answered with one object.  None is GRPC_NOT_FOUND. */
MUST_CHECK int pool_object(struct call *call, const struct pool *pool, Adm__Request *request,
			   Adm__Object **ret);

/* Pass each response of the primary to `each`, which may block, until it fails. */
MUST_CHECK int pool_stream(struct call *call, const struct pool *pool, Adm__Request *request,
			   int (*each)(const Adm__Response *response, void *arg), void *arg);

/* Whether requests to the site are timing out, and the first of them did so within that time. */
bool pool_site_began_timing_out(const struct site *site, uint64_t within_ms);

/* The gRPC status for an error code of the admin protocol. */
int engine_status(const char *code);

#endif
