/* SPDX-License-Identifier: Apache-2.0 */
/* tools/ctl/client.h: the client library with errors printed and turned into exit codes. */
#ifndef TS_CTL_CLIENT_H
#define TS_CTL_CLIENT_H

#include "engine/admin/arena.h"
#include "tools/client/twinshore.h"
#include "tools/ctl/ctl.h"

/* A request that lives until the end of the enclosing block. */
#define CTL_REQUEST(CASE, field, message)                                            \
	(&(Adm__Request){.base = PROTOBUF_C_MESSAGE_INIT(&adm__request__descriptor), \
			 .command_case = ADM__REQUEST__COMMAND_##CASE,               \
			 .field = (message)})

struct client {
	const struct ctl *ctl;
	struct ts_client *handle;
	bool patient;
};

/* The library's options from the command line and the environment.  They borrow from `ctl`. */
struct ts_options client_options(const struct ctl *ctl);

/* Connect and say hello: 0, or an exit code (told already). */
int client_open(struct client *c, const struct ctl *ctl);
void client_close(struct client *c);

/* Send a request (id and timeout are filled in). */
int client_send(struct client *c, Adm__Request *request);
/* Wait for a response, in `arena`; one with an error is told and its exit code returned. */
int client_take(struct client *c, struct arena *arena, Adm__Response **ret_response);
/* The same; a response with another body is an error. */
int client_expect(struct client *c, struct arena *arena, Adm__Response__BodyCase body,
		  Adm__Response **ret_response);
int client_invalid_response(const struct ctl *ctl);
/* No deadline any more: a stream. */
void client_patient(struct client *c);

/* Wait up to `wait_ms`.  True if there is no response yet and the deadline has not passed. */
bool client_is_waiting(const struct client *c, int wait_ms);

/* Open, send, wait for one response with this body, close.  Initializes `arena`, even on failure. */
int client_ask(const struct ctl *ctl, Adm__Request *request, Adm__Response__BodyCase body,
	       struct arena *arena, Adm__Response **ret_response);
/* Open, send, wait for Done, close. */
int client_call(const struct ctl *ctl, Adm__Request *request);
/* The same, and print the result. */
int client_change(struct ctl *ctl, Adm__Request *request, const char *key, const char *value);

#endif
