/* SPDX-License-Identifier: Apache-2.0 */
/* What a load balancer asks; see health_port.c. */
#ifndef TS_SERVICE_HEALTH_PORT_H
#define TS_SERVICE_HEALTH_PORT_H

#include "tools/lib/service/address.h"

#define HEALTH_CLIENTS_MAX 64U

/* All zero is a closed port. */
struct health_port {
	bool is_open;
	int fd;
	uint32_t count;
	struct health_client {
		int fd;
		bool is_answered;
		uint64_t accepted_ns;
	} clients[HEALTH_CLIENTS_MAX]; /* the oldest first */
};

/* ADDRESS:PORT.  The error is "usage". */
MUST_CHECK int health_port_parse(const char *text, struct service_address *ret, uint16_t *ret_port,
				 struct ts_error *error);
/* Does nothing if it is open, or if `text` is empty. */
MUST_CHECK int health_port_open(struct health_port *p, const char *text, struct ts_error *error);
void health_port_close(struct health_port *p);
/* Answers the requests that have arrived, with success only before that time.  Never waits. */
void health_port_serve(struct health_port *p, uint64_t healthy_until_ns);

#endif
