/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The network checks of `twinshore doctor`.
 *
 * We connect to each configured site, quorum member and etcd endpoint, and take the round-trip time
 * that the kernel measured for the TCP handshake.  With TLS, we also verify the peer's certificate.
 * No protocol message is sent, so the peer does not mistake the probe for this machine's daemon.
 */
#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <openssl/ssl.h>
#include <signal.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "engine/config/member_list.h"
#include "engine/config/site_roster.h"
#include "engine/os/posix/address.h"
#include "engine/tls/names.h"
#include "tools/cmd/ctl/doctor.h"
#include "tools/cmd/ctl/status_query.h"

#define SYNC_RTT_WARNING_MS 10.0
#define PADDING_BYTES (80u * 128u) /* more than a jumbo frame */
#define ROUND_TRIPS_PER_ELECTION 10.0

struct probe {
	const char *name, *address, *service;
	double rtt_limit_ms; /* 0 for no limit */
	const char *rtt_advice;
	bool check_tls, may_call_us;
	bool repeated; /* the same certificate has been reported already */
};

int doctor_connect(const char *text, uint32_t timeout_ms, const char **ret_cause)
{
	const struct timeval limit = {timeout_ms / 1000, (long)(timeout_ms % 1000) * 1000};
	struct address_socket targets[ADDRESS_RESOLVED_MAX];
	struct address a;
	int count = address_parse(text, &a) == 0 ? address_resolve(&a, false, targets) : 0;

	*ret_cause = "the host name does not resolve";
	for (int i = 0; i < count; i++) {
		const struct sockaddr *to = (const void *)targets[i].storage;
		int fd = socket(to->sa_family, SOCK_STREAM | SOCK_CLOEXEC, 0);

		if (fd >= 0 &&
		    setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &limit, sizeof(limit)) == 0 &&
		    setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof(limit)) == 0 &&
		    connect(fd, to, targets[i].bytes) == 0)
			return fd;
		*ret_cause = strerror(errno == EINPROGRESS ? ETIMEDOUT : errno);
		if (fd >= 0)
			close(fd);
	}
	return -1;
}

static SSL *tls_client(const struct config *c)
{
	SSL_CTX *context = SSL_CTX_new(TLS_client_method());
	SSL *ssl = NULL;

	if (context != NULL && SSL_CTX_load_verify_file(context, c->tls_ca) == 1 &&
	    SSL_CTX_use_certificate_chain_file(context, c->tls_cert) == 1 &&
	    SSL_CTX_use_PrivateKey_file(context, c->tls_key, SSL_FILETYPE_PEM) == 1) {
		SSL_CTX_set_verify(context, SSL_VERIFY_PEER, NULL);
		X509_VERIFY_PARAM_set_flags(SSL_CTX_get0_param(context), X509_V_FLAG_PARTIAL_CHAIN);
		ssl = SSL_new(context);
	}
	SSL_CTX_free(context);
	return ssl;
}

static void check_tls(struct doctor *d, const struct probe *p, int fd)
{
	const char *name = p->name;
	SSL *ssl = tls_client(&d->config);

	if (ssl == NULL || SSL_set_fd(ssl, fd) != 1 || SSL_connect(ssl) != 1) {
		long verdict = ssl != NULL ? SSL_get_verify_result(ssl) : X509_V_OK;

		doctor_report(d, d->config.insecure ? DOCTOR_WARNING : DOCTOR_ERROR, "certificate",
			      "cannot verify %s: %s; check that it uses TLS with the same CA", name,
			      verdict != X509_V_OK ? X509_verify_cert_error_string(verdict)
						   : "the TLS handshake failed");
	} else {
		X509 *cert = SSL_get0_peer_certificate(ssl);
		char names[NAMES_TEXT_BYTES];

		names_text(cert, false, names);
		if (!names_has(cert, name, false))
			doctor_report(d, DOCTOR_ERROR, "certificate",
				      "the machine at the address of %s has a certificate for %s",
				      name, names);
		else if (!p->repeated)
			doctor_report_expiry(d, name, names_end_ns(cert));
		SSL_shutdown(ssl);
	}
	SSL_free(ssl);
}

/* Unlike doctor_check_mtu, this leaves no warning in the peer's log. */
static bool large_handshake_succeeds(const struct doctor *d, const struct probe *p)
{
	SSL *ssl = d->config.tls_ca[0] != '\0' ? tls_client(&d->config) : NULL;
	unsigned char protocols[PADDING_BYTES];
	const char *cause;
	int fd = ssl != NULL ? doctor_connect(p->address, d->ctl->timeout_ms, &cause) : -1;
	bool succeeded;

	memset(protocols, 127,
	       sizeof(protocols)); /* names of that length, which the peer ignores */
	succeeded = fd >= 0 && SSL_set_alpn_protos(ssl, protocols, sizeof(protocols)) == 0 &&
		    SSL_set_fd(ssl, fd) == 1 && SSL_connect(ssl) == 1;
	if (succeeded)
		SSL_shutdown(ssl);
	SSL_free(ssl);
	if (fd >= 0)
		close(fd);
	return succeeded;
}

/* Whether the daemon has a session with that site or member, whoever has opened it. */
static bool is_connected(const struct doctor *d, const struct probe *p)
{
	struct ctl ctl = {
		.admin = d->config.admin, .timeout_ms = d->ctl->timeout_ms, .quiet = true};
	bool replicates = strcmp(p->service, "replication") == 0, connected = false;
	struct snapshot s;

	if (status_query(&ctl, "", &s) != 0)
		return false;
	for (size_t i = 0; replicates && i < s.group_count; i++)
		for (size_t k = 0; k < s.groups[i]->n_peers; k++)
			connected |= strcmp(s.groups[i]->peers[k]->site, p->name) == 0 &&
				     ts_peer_state(s.groups[i]->peers[k]) != TS_PEER_DOWN &&
				     ts_peer_state(s.groups[i]->peers[k]) != TS_PEER_PAUSED;
	for (size_t i = 0; !replicates && i < s.head->quorum->n_members; i++)
		connected |= strcmp(s.head->quorum->members[i]->name, p->name) == 0 &&
			     s.head->quorum->members[i]->reachable;
	return connected;
}

static void check_peer(struct doctor *d, const struct probe *p)
{
	struct tcp_info info = {0};
	socklen_t info_bytes = sizeof(info);
	const char *cause;
	int fd = doctor_connect(p->address, d->ctl->timeout_ms, &cause);
	double rtt_ms = 0;
	bool slow;

	if (fd < 0 && p->may_call_us && is_connected(d, p)) {
		doctor_report(
			d, DOCTOR_OK, "network",
			"%s (%s) accepts no connections at %s, but has connected to this site",
			p->name, p->service, p->address);
		return;
	}
	if (fd < 0) {
		doctor_report(d, DOCTOR_ERROR, "network", "cannot reach %s (%s) at %s: %s", p->name,
			      p->service, p->address, cause);
		return;
	}
	if (getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &info_bytes) == 0)
		rtt_ms = info.tcpi_rtt / 1000.0;
	slow = p->rtt_limit_ms > 0 && rtt_ms > p->rtt_limit_ms;
	doctor_report(d, slow ? DOCTOR_WARNING : DOCTOR_OK, "network",
		      "%s (%s) at %s: RTT %.2f ms%s", p->name, p->service, p->address, rtt_ms,
		      slow ? p->rtt_advice : "");
	if (p->check_tls && d->config.tls_ca[0] != '\0')
		check_tls(d, p, fd);
	close(fd);
	if (p->check_tls && !p->repeated && !large_handshake_succeeds(d, p))
		doctor_check_mtu(d, p->name, p->address);
}

static const struct config_place *site_named(const struct config *c, const char *name)
{
	for (uint32_t i = 0; i < c->site_count; i++)
		if (strcmp(c->sites[i].name, name) == 0)
			return &c->sites[i];
	return NULL;
}

void doctor_check_peers(struct doctor *d)
{
	const struct config *c = &d->config;
	struct member_list list;

	site_roster_retire_removed(&d->config);
	member_list_load(c, &list);
	signal(SIGPIPE, SIG_IGN); /* OpenSSL writes without MSG_NOSIGNAL */
	for (uint32_t i = 0; i < c->site_count; i++) {
		bool async = c->sites[i].async || c->sites[c->site_self].async;
		const struct probe p = {.name = c->sites[i].name,
					.address = c->sites[i].address,
					.service = "replication",
					.rtt_limit_ms = async ? 0 : SYNC_RTT_WARNING_MS,
					.rtt_advice = "; every synchronous write waits this long",
					.check_tls = true,
					.may_call_us = async};

		if (i != c->site_self && !c->sites[i].retired)
			check_peer(d, &p);
	}
	for (uint32_t i = 0; i < list.count; i++) {
		bool is_self = strcmp(list.members[i].name, c->name) == 0;
		const struct config_place *site = site_named(c, list.members[i].name);
		const struct probe p = {
			.name = list.members[i].name,
			.address = list.members[i].address,
			.service = "quorum",
			.rtt_limit_ms = c->timers.election_ms / ROUND_TRIPS_PER_ELECTION,
			.rtt_advice = "; raise the timers, for example with the preset 'far'",
			.check_tls = !is_self, /* it would reject its own certificate */
			.may_call_us = site != NULL && site->async,
			.repeated = site != NULL};

		if (site != NULL && site->retired)
			continue;
		/* A witness has no admin socket, so its own port shows whether it is running. */
		if (!is_self || c->kind == CONFIG_WITNESS)
			check_peer(d, &p);
	}
	for (uint32_t i = 0; i < c->etcd_endpoint_count; i++) {
		const char *address = strrchr(c->etcd_endpoints[i], '/') + 1;

		check_peer(d, &(struct probe){
				      .name = "etcd", .address = address, .service = "quorum"});
	}
}
