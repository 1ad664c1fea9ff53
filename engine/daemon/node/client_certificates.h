/* SPDX-License-Identifier: Apache-2.0 */
/* The certificates of NBD and admin clients that expire soon; see client_certificates.c.  For any thread. */
#ifndef TS_NODE_CLIENT_CERTIFICATES_H
#define TS_NODE_CLIENT_CERTIFICATES_H

#include <pthread.h>

#include "engine/tls/tls.h"

struct client_certificates {
	struct tls_observer observer;
	pthread_mutex_t lock;
	struct certificate *list;
};

void client_certificates_init(struct client_certificates *all);
void client_certificates_fini(struct client_certificates *all);

/* Describes the certificate of that index.  Beyond the end, it subtracts their number and returns false. */
bool client_certificates_warning(struct client_certificates *all, uint32_t *index, char *text,
				 size_t bytes);

#endif
