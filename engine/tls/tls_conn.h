/* SPDX-License-Identifier: Apache-2.0 */
/* engine/tls/tls_conn.h: one sealed connection, and what all of a struct tls share; private to the room. */
#ifndef TS_TLS_CONN_H
#define TS_TLS_CONN_H

#include <openssl/ssl.h>

#include "engine/base/list.h"
#include "engine/port/clock.h"
#include "engine/tls/handshake_queue.h"
#include "engine/tls/names.h"
#include "engine/tls/tls.h"
#include "engine/tls/tls_threads.h"

#define TLS_RECORD_BYTES 16384u
/* Room that so many bytes take at most: in one record, with a key update before it, or in the 32 that a client may
 * ask for instead (RFC 6066, 4), each with 29 bytes more. */
#define TLS_RECORD_ROOM (TLS_RECORD_BYTES + 1024u)
#define TLS_LINK_RECORDS 8u /* between sites: fewer, larger transfers */
#define TLS_NBD_RECORDS 2u  /* there may be thousands of clients */
#define TLS_BUSY_RECORDS 16u /* for a connection that has filled a buffer */
#define TLS_BUSY_BUFFERS_MAX 64u
#define TLS_HANDSHAKE_NS (5 * SEC_NS) /* for the first bytes of the other side */
#define TLS_ANSWER_NS (90 * SEC_NS)   /* for the rest; the owner's deadline is usually shorter */
#define TLS_SWITCH_NS (5 * SEC_NS)    /* to the local path */
#define TLS_GOODBYE_NS (500 * MS_NS)
#define TLS_CLEAR_NS (2 * SEC_NS) /* longer than its owners wait before they try again */
#define TLS_LINGER_MAX 16u
#define TLS_FAULTS_MAX 8u

struct tls {
	struct net net;
	struct net_sealer sealer;
	struct env *env;
	struct tls_opts opts;
	struct identity *identity;
	struct tls_observer *observer; /* may be NULL */
	struct offload *threads;       /* may be NULL */
	BIO_METHOD *method;
	struct list conns; /* also those whose owner is gone */
	struct handshake_queue handshakes; /* of clients; those of sites do not wait */
	uint32_t lingering;
	uint32_t busy_buffers;
	struct completion *done;
	struct {
		char text[TLS_FAULT_BYTES];
		struct mono_ns at;
		bool taken;
	} faults[TLS_FAULTS_MAX];
	uint32_t fault_next;
	struct mono_ns clear_until[TLS_PEERS_MAX]; /* he did not answer a handshake */
	uint8_t gather[TLS_RECORD_BYTES];	   /* small pieces on their way into one record */
};

enum tls_state {
	TLS_CONNECTING,
	TLS_SHAKING,
	TLS_CLEAR, /* without TLS: requests go to the stream below as they are */
	TLS_OPEN,
	TLS_SWITCHING, /* to the local path: tls_local.c */
	TLS_LOCAL,     /* requests go to its socket as they are */
	TLS_OVER,    /* the peer said goodbye: receives end with 0 */
	TLS_BROKEN,  /* rc and fault say why */
	TLS_LEAVING, /* shut down by the owner; the goodbye is on its way */
};

struct tls_conn {
	struct net_conn conn;
	struct op op;
	struct list_link link; /* of tls->conns */
	struct tls *tls;
	struct net_conn *below;
	SSL *ssl;
	X509 *certificate; /* of the peer, or NULL; `ssl` may be with a thread */
	enum tls_state state;
	int rc;
	char fault[TLS_FAULT_BYTES];
	char want[SITE_NAME_BYTES_MAX + 1]; /* who must answer, "": any of opts.peers */
	char host[NAMES_HOST_BYTES]; /* where he answers, when that must be in his certificate */
	bool is_server;
	uint32_t peer;	/* of opts.peers, 1..; 0: not known */
	bool is_clear;	/* dialed so */
	bool must_recheck; /* the revocation lists may differ from those of its handshake */
	struct tls_observer *observer;
	void *observed; /* its record of the peer's certificate, or NULL */
	bool has_begun; /* its first byte was looked at */
	bool is_heard;	/* the other side has sent something, so TLS_ANSWER_NS applies */
	struct handshake_ticket ticket;
	struct tls_burst burst;

	/* the local path */
	struct rendezvous *rendezvous;
	char tcp_peer[128];
	bool is_local; /* `below` is its socket */

	/* the owner's */
	struct net_connect_req *connect;
	struct net_io_req *recv, *send;
	bool given_back; /* net_close was called */

	/* below */
	struct net_connect_req dial;
	struct net_io_req below_recv, below_send;
	struct iovec recv_iov, send_iov;
	bool receiving, sending; /* started, result not yet looked at */
	bool wants_more;	 /* TLS cannot go on without bytes */
	bool end_of_stream;
	int end_rc;	   /* 0: the other side closed it */
	bool is_lingering; /* waits for the other side to hear why */
	bool is_down;	   /* the stream below is shut down */
	struct timer timer;
	bool timing;
	uint64_t key_bytes;    /* sent with the present key */
	uint32_t in_bytes, out_bytes;
	uint32_t busy_buffers; /* of these two */
	uint32_t in_at, in_end;
	uint32_t out_at, out_end; /* [at, end) is to be sent */
	uint32_t out_flying;	  /* of them */
	uint8_t *in, *out;
};

enum { TLS_WAIT_CONNECT = 1, TLS_WAIT_RECV = 2, TLS_WAIT_SEND = 4, TLS_WAIT_TIMER = 8, TLS_WAIT_BURST = 16 };

extern const struct net_ops tls_conn_ops;

/* Memory for a connection and its handshake, not started; NULL: none. */
struct tls_conn *tls_conn_new(struct tls *t, bool is_server);
/* Takes *below and begins the handshake. */
void tls_conn_start(struct tls_conn *c, struct net_conn **below);
void tls_conn_dial(struct tls_conn *c, struct net_connect_req *req);

/* For tls_local.c.  A deadline of 0 is none. */
void tls_conn_set_deadline(struct tls_conn *c, uint64_t ns);
void tls_conn_break(struct tls_conn *c, int rc, const char *why);

/* For tls_threads.c.  These two run in any thread, and return what OpenSSL said last: positive if all is well. */
int tls_conn_decrypt(struct tls_conn *c, const struct net_io_req *r, int *ret_bytes);
int tls_conn_encrypt(struct tls_conn *c, struct net_io_req *r, uint8_t gather[TLS_RECORD_BYTES]);
void tls_conn_grow_buffer(struct tls_conn *c, uint8_t **buffer, uint32_t *bytes);

int tls_offer_local(struct net_sealer *s, struct net_conn *conn, uint8_t ret[NET_OFFER_BYTES]);
void tls_recv_stream(struct net_conn *conn, struct net_io_req *req);
void tls_local_step(struct tls_conn *c); /* while there is a rendezvous */

int tls_bio_open(struct tls *t);
BIO *tls_bio_new(struct tls_conn *c);

/* A failure that somebody should hear of. */
void tls_note(struct tls *t, const char *text);
void tls_check_idle(struct tls *t);

#endif
