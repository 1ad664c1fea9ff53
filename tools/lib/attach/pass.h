/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tools/lib/attach/pass.h: TLS to the sites: what this machine shows them, and whom it believes.
 *
 * A folder has ca-cert.pem, client-cert.pem and client-key.pem, as libnbd and qemu want them.
 */
#ifndef TS_ATTACH_PASS_H
#define TS_ATTACH_PASS_H

#include "engine/base/attr.h"
#include "engine/base/op.h"
#include "engine/tls/identity.h"

struct env;
struct pass;
struct tls;

/* -ERR_CONFIG: a file is not good, fault.text names it; -ERR_NOMEM.  env is borrowed.
 * `learned_crl` is the file in which commands save the cluster's revocation lists.  It need not exist. */
MUST_CHECK int pass_open(struct env *env, const char *folder, const char *learned_crl,
			 struct pass **ret_pass, struct identity_fault *ret_fault);
struct tls *pass_tls(struct pass *p);

/* The files are others now: new connections use them, unless they are not good, which is told. */
void pass_renew(struct pass *p);

/* All connections were closed; done fires when the last goodbye is over. */
void pass_stop(struct pass *p, struct completion *done);
void pass_close(struct pass **p);

#endif
