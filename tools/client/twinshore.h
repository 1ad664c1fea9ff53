/* SPDX-License-Identifier: Apache-2.0 */
/*
 * libtwinshore: a blocking client of the Twinshore admin protocol.
 *
 * A handle knows the admin addresses of one or more sites of a cluster.  It connects on demand and
 * sends each request for a group to that group's primary.  Requests and responses are the
 * protobuf-c messages of admin.proto.
 *
 * The library does not print, raise signals or keep global state.  A handle belongs to one thread
 * at a time and runs one request at a time.  Functions that can fail return 0, or fill in `error`
 * and return -1.  The handle stays usable after an error.
 */
#ifndef TWINSHORE_H
#define TWINSHORE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "proto/admin.pb-c.h"

#ifdef __cplusplus
extern "C" {
#endif

#define TS_ADDRESSES_MAX 16

struct ts_client;

struct ts_options {
	/* Separated by commas: a socket (PATH or unix:PATH) or a TLS listener (HOST:PORT or tcp:HOST). */
	const char *addresses;
	/* PEM files, required for TLS except for the CRL.  Each new connection reads them again. */
	const char *tls_ca, *tls_cert, *tls_key, *tls_crl;
	const char *program; /* the caller's name and version; may be NULL */
	uint32_t timeout_ms; /* for requests that set none; 0 means 30 s */
};

struct ts_error {
	char code[32]; /* stable, such as "not_found", "not_primary", "unreachable" or "timeout" */
	char message[1024];
	char hint[256];	 /* may be empty */
	int exit_code;	 /* as in twinshore(1) */
	int sys_errno;	 /* why a connection failed, or 0 */
	bool uncertain;	 /* the change may have been made, or may still be made */
	bool incomplete; /* some site was unreachable and might have answered differently */
	/* The daemon's own error, or NULL.  Valid until the next call on the handle. */
	const Adm__Error *detail;
};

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

/* Validates and copies the options.  Does not connect. */
int ts_open(const struct ts_options *options, struct ts_client **ret_client,
	    struct ts_error *error);
void ts_close(struct ts_client *client); /* accepts NULL */

/* Connects to a site now instead of at the next request. */
int ts_connect(struct ts_client *client, struct ts_error *error);
/* Closes the connections, which ends an export or import.  The next request connects again. */
void ts_disconnect(struct ts_client *client);

/*
 * Restricts the following requests to the site of that name; NULL lifts the restriction.  A handle
 * with several addresses needs this for changes that act on the receiving site, such as Promote.
 */
void ts_select_site(struct ts_client *client, const char *site);

/* The site that was used last.  The name is empty until its daemon has reported it. */
const char *ts_site_name(const struct ts_client *client);
const char *ts_site_address(const struct ts_client *client);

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

bool ts_error_is(const struct ts_error *error, const char *code);

#ifdef __cplusplus
}
#endif

#endif
