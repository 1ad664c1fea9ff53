/* SPDX-License-Identifier: Apache-2.0 */
/*
 * libtwinshore: a blocking client of the Twinshore admin protocol.
 *
 * A handle knows the admin addresses of one or more sites of a cluster.  It connects on demand and
 * sends each request for a group to the primary of its newest epoch.  Requests and responses are the
 * protobuf-c messages of admin.proto.  Their structs grow with the protocol, so a program that uses
 * this header is compiled again for each minor release.  twinshore_stable.h has the functions that
 * do not depend on them; its accessors also take an Adm__StatusReply and its parts.
 *
 * The library does not print, raise signals or keep global state.  A handle belongs to one thread
 * at a time and runs one request at a time.  Functions that can fail return 0, or fill in `error`
 * and return -1.  The handle stays usable after an error.
 */
#ifndef TWINSHORE_H
#define TWINSHORE_H

#include "proto/admin.pb-c.h"
#include "twinshore_stable.h"

#ifdef __cplusplus
extern "C" {
#endif

enum ts_flags {
	/* Only the primary of the request's group may answer, even if the request changes nothing. */
	TS_PRIMARY = 1,
	/* The request is safe to repeat.  Resend it until its timeout while no primary answers. */
	TS_RETRY = 2,
	/*
	 * For ts_send: queue the request behind the unanswered ones on the same connection.  Each must
	 * have one small response, and ts_receive returns these in order.  None of them is rerouted.
	 */
	TS_PIPELINE = 4,
};

/*
 * Sends a request and returns its first response, which the caller frees with ts_response_free.
 * `ret_response` may be NULL.  If the response has `more` set, ts_receive returns the next one.
 * A new request abandons the rest of the previous one.
 */
int ts_call(struct ts_client *client, const Adm__Request *request, unsigned flags,
	    Adm__Response **ret_response, struct ts_error *error);
void ts_response_free(Adm__Response *response); /* accepts NULL */

/* Sends a request and passes each response to `each`, until the last one or until it returns false. */
int ts_stream(struct ts_client *client, const Adm__Request *request, unsigned flags,
	      bool (*each)(const Adm__Response *response, void *arg), void *arg,
	      struct ts_error *error);

/* The two halves of ts_call.  With a NULL `allocator`, ts_response_free frees the response. */
int ts_send(struct ts_client *client, const Adm__Request *request, unsigned flags,
	    struct ts_error *error);
int ts_receive(struct ts_client *client, ProtobufCAllocator *allocator,
	       Adm__Response **ret_response, struct ts_error *error);

/* Waits up to `wait_ms`.  True if a response is arriving or the request has timed out. */
bool ts_poll(struct ts_client *client, uint32_t wait_ms);

/* Each response is due within the request's timeout.  This lifts the limit for the current request. */
void ts_disable_timeout(struct ts_client *client);

/*
 * With ts_follow: the name and admin address of a site that was listed at the last connection.  Returns
 * false beyond the end of the list.  The texts are valid until the handle is used again.
 */
bool ts_listed_site(const struct ts_client *client, uint32_t index, const char **ret_name,
		    const char **ret_admin);
const char *ts_listed_nbd(struct ts_client *client, const char *site); /* its NBD address, or "" */

struct ts_known_site {
	const char *name, *admin, *nbd; /* an address is "" if it is not known */
};

/* With ts_follow, before the first request: sites that the caller remembers from an earlier run. */
void ts_recall_sites(struct ts_client *client, const struct ts_known_site *sites, size_t count);

/* The code of a site's state, which the reply gives only as a word. */
enum ts_verify_state ts_verify_state(const Adm__VerifySite *site);

#ifdef __cplusplus
}
#endif

#endif
