/* SPDX-License-Identifier: Apache-2.0 */
/* Admin roles in certificates. */
#ifndef TS_TLS_PRINCIPAL_H
#define TS_TLS_PRINCIPAL_H

#include "engine/base/role.h"

#define PRINCIPAL_ROLE_URI "twinshore://role/" /* followed by the role's name */

struct net_conn;
struct x509_st;

/* The least role that the certificate names, or ADMIN_ROLE_NONE. */
enum admin_role principal_role(const struct x509_st *cert);

/*
 * Identifies the client of an established TLS connection, by the current CA, revocation lists and
 * time.  Returns NULL, or the reason why its certificate gives no access.
 */
const char *principal_identify(struct net_conn *conn, struct admin_principal *ret);

#endif
