/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The pool's certificate authority, and the certificates of its sites and clients.
 *
 * Each is a Secret.  A certificate is issued again a year before it expires, or when it no longer fits its
 * site.  kubelet updates the files in the pods, and the programs read them again by themselves.  The Secrets
 * outlive the release, like the data to which they give access.
 */
#include "engine/base/allow.h"
#include "engine/tls/pki.h"
#include "tools/cmd/operator/operator.h"

#define RENEW_BEFORE_NS (365 * 86400 * SEC_NS)
#define CA_NAME "Twinshore CA"
#define DRIVER_NAME "twinshore-nbd"
#define OPERATOR_NAME "twinshore-operator"

static struct wall_ns now(void)
{
	return (struct wall_ns){(uint64_t)wall_s() * SEC_NS};
}

static const char *secret_item(const json_t *secret, const char *key)
{
	return text_of(base64_content(member_text(at(secret, "data"), key), key));
}

static int store(struct pass *p, const char *name, const struct pki_pair *ca,
		 const struct pki_pair *pair)
{
	operator_log("issuing the certificate in Secret %s", name);
	return object_ensure(p, "secrets", name,
			     PACK("{ss s{ss ss ss}}", "type", "kubernetes.io/tls", "stringData",
				  "ca.crt", ca->cert, "tls.crt", pair->cert, "tls.key", pair->key),
			     false);
}

static int provide_ca(struct pass *p, struct pki_pair *ca)
{
	const char *name = object_name(p, "ca");
	json_t *secret = object_cached(p, "secrets", name);

	if (secret == NULL && object_get(p, object_path(p, "secrets", name), &secret) < 0)
		return -1;
	if (secret != NULL) {
		COPY(ca->cert, secret_item(secret, "tls.crt"));
		COPY(ca->key, secret_item(secret, "tls.key"));
		return 0;
	}
	/* A new authority would cut each site off from the others until kubelet has updated them all. */
	if (object_cached(p, "secrets", text_at(p->settings, "adminSecret")) != NULL)
		return fail(
			"config",
			"cannot issue certificates: Secret %s is missing; restore it from a backup",
			name);
	if (pki_make_ca(CA_NAME, now(), ca) < 0)
		return fail("failed", "cannot create a certificate authority");
	return store(p, name, ca, ca);
}

static int provide(struct pass *p, const struct pki_pair *ca, const char *name,
		   struct pki_request request)
{
	const json_t *secret = object_cached(p, "secrets", name);
	struct wall_ns end, ca_end;
	struct pki_pair pair;

	(void)pki_fits(ca->cert, &request, &ca_end); /* no certificate outlives it */
	if (pki_fits(secret_item(secret, "tls.crt"), &request, &end) &&
	    equal(secret_item(secret, "ca.crt"), ca->cert) &&
	    (end.v > now().v + RENEW_BEFORE_NS || end.v >= ca_end.v))
		return 0;
	if (pki_make_cert(ca, &request, now(), &pair) < 0)
		return fail(
			"config",
			"cannot issue a certificate for %s: Secret %s has no valid authority with an EC key",
			request.name, object_name(p, "ca"));
	return store(p, name, ca, &pair);
}

static int provide_sites(struct pass *p, const struct pki_pair *ca, const char *prefix,
			 const json_t *sites)
{
	FOR_ITEMS(site, sites)
	{
		const char *name = text_at(site, "name");

		if (provide(p, ca, object_name(p, format("%s-%s", prefix, name)),
			    (struct pki_request){PKI_SITE, name, {text_at(site, "address")}, 1}) <
		    0)
			return -1;
	}
	return 0;
}

int certificates_reconcile(struct pass *p)
{
	struct pki_pair ca;

	if (provide_ca(p, &ca) < 0 ||
	    provide(p, &ca, text_at(p->settings, "adminSecret"),
		    (struct pki_request){PKI_CLIENT, OPERATOR_NAME, .role = ADMIN_ROLE_ADMIN}) <
		    0 ||
	    provide(p, &ca, text_at(p->settings, "driverSecret"),
		    (struct pki_request){PKI_CLIENT, "twinshore-admin",
					 .role = ADMIN_ROLE_OPERATOR}) < 0 ||
	    provide(p, &ca, text_at(p->settings, "nbdSecret"),
		    (struct pki_request){PKI_CLIENT, DRIVER_NAME}) < 0)
		return -1;
	return provide_sites(p, &ca, "site", p->sites) < 0
		       ? -1
		       : provide_sites(p, &ca, "distant", at(p->settings, "distant"));
}

json_t *certificates_client_names(struct pass *p)
{
	const char *secrets[] = {text_at(p->settings, "nbdSecret"),
				 text_at(p->settings, "adminSecret")};
	json_t *names = PACK("[]");

	if (p->managed)
		return PACK("[ss]", DRIVER_NAME, OPERATOR_NAME);
	for (size_t i = 0; is_set(secrets[0]) && i < ARRAY_COUNT(secrets); i++) {
		const json_t *secret =
			kube_request(p->kube, "GET", object_path(p, "secrets", secrets[i]), NULL);
		char name[ALLOW_ENTRY_BYTES];

		if (secret == NULL)
			return NULL;
		if (!pki_client_name(secret_item(secret, "tls.crt"), name, sizeof(name)) ||
		    allow_kind(name) != ALLOW_NAME) {
			event_warn(
				p, "NoAllowList",
				format("cannot give the pool an allow list: the certificate in Secret %s has no usable name",
				       secrets[i]));
			return PACK("[]");
		}
		append_text(names, name);
	}
	return names;
}

int certificates_load_admin(struct pass *p)
{
	const char *name = text_at(p->settings, "adminSecret");
	json_t *secret = object_cached(p, "secrets", name);

	if (secret == NULL &&
	    (secret = kube_request(p->kube, "GET", object_path(p, "secrets", name), NULL)) == NULL)
		return -1;
	p->admin = (struct ts_options){.tls_ca = memory_file(secret_item(secret, "ca.crt")),
				       .tls_cert = memory_file(secret_item(secret, "tls.crt")),
				       .tls_key = memory_file(secret_item(secret, "tls.key")),
				       .program = "twinshore-operator"};
	return p->admin.tls_ca != NULL && p->admin.tls_cert != NULL && p->admin.tls_key != NULL
		       ? 0
		       : -1;
}
