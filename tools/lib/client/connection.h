/* SPDX-License-Identifier: Apache-2.0 */
/* The client library's connection to one site.  Private to the library. */
#ifndef TS_CLIENT_CONNECTION_H
#define TS_CLIENT_CONNECTION_H

#include <stdatomic.h>

#include "engine/base/attr.h"
#include "engine/os/posix/address.h"
#include "engine/tls/identity.h"
#include "proto/endpoints.h"
#include "tools/lib/client/revocations.h"

#define TSI_NEVER UINT64_MAX
#define TSI_BRIEF_MS 1500U /* for the first sign of life; it outlasts one lost SYN */
#define TSI_PATIENCE_MS 2000U
#define TSI_GRACE_MS 1500U /* lets the daemon report a timeout itself */

struct tsi_connection {
	char text[ADDRESS_BYTES_MAX + 1]; /* the address as the caller wrote it */
	struct address address;
	char site[SITE_NAME_BYTES_MAX + 1]; /* from the last Hello */
	int fd;				    /* -1 when closed */
	struct ssl_st *ssl;
	bool wants_sites;
	Adm__Hello *hello; /* with wants_sites, while it is connected */
	bool hello_is_learned;
	const struct tsi_revocations *revocations; /* in addition to those of the options */
	/* Another thread may end the waits early.  A site that is `heard` from gets TSI_PATIENCE_MS more. */
	const _Atomic uint64_t *cutoff_ms;
	bool heard;
	uint64_t deadline_ms; /* of every wait, on the clock of tsi_now_ms */
};

#define TSI_SELECTED_BYTES (SITE_NAME_BYTES_MAX + 2) /* a name that is too long matches no site */

uint64_t tsi_now_ms(void);

const char *tsi_selected(const struct ts_client *client); /* by ts_select_site */

/* Replaces the error and returns -1. */
PRINTF_LIKE(4, 5)
int tsi_fail(struct ts_error *error, const char *code, const char *hint, const char *fmt, ...);
int tsi_fail_remote(struct ts_error *error, const Adm__Error *remote);
int tsi_fail_ambiguous(struct ts_error *error, const char *command);

int tsi_parse(struct tsi_connection *c, const char *text, size_t bytes, struct ts_error *error);
int tsi_identity(const struct ts_options *options, struct identity **ret, struct ts_error *error);

/* After a failure of these three, the caller disconnects. */
int tsi_connect(struct tsi_connection *c, const struct ts_options *options, struct ts_error *error);
int tsi_write(struct tsi_connection *c, const uint8_t *data, size_t bytes, struct ts_error *error);
int tsi_read(struct tsi_connection *c, const ProtobufCMessageDescriptor *type,
	     ProtobufCAllocator *allocator, ProtobufCMessage **ret, struct ts_error *error);

/* Whether the list names the certificate of the site.  False if there is no TLS connection. */
bool tsi_is_revoked_by(const struct tsi_connection *c, struct pem_text list);
int tsi_fail_revoked(const struct tsi_connection *c, const struct ts_options *options,
		     struct ts_error *error);

/* True if input or the end of the stream arrives before `until_ms`. */
bool tsi_readable(const struct tsi_connection *c, uint64_t until_ms);
void tsi_disconnect(struct tsi_connection *c);

/* Whether any client of this process has sent a change that a daemon has not answered as `unchanged`. */
bool tsi_has_changed(void);
void tsi_note_response(bool to_change, const Adm__Response *response);

#endif
