/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tests/sim/client.h: an NBD client over the simulated network, with an oracle.
 *
 * Connects (fixed newstyle, GO), keeps up to `depth` requests in flight, checks every read, and when
 * a connection ends or a request takes too long aborts it, marks its writes as unanswered and goes
 * to the next address.  The client's own node never crashes.
 */
#ifndef TS_SIM_CLIENT_H
#define TS_SIM_CLIENT_H

#include "tests/sim/oracle.h"
#include "tests/sim/world.h"

#define CLIENT_DEPTH_MAX 64u
#define CLIENT_ADDRESSES_MAX 5u

struct client_opts {
	char name[24]; /* of its node */
	char export[130];
	char address[CLIENT_ADDRESSES_MAX][96];
	uint32_t address_count;
	uint64_t bytes; /* uses [0, bytes) of the volume, which must be at least so large */
	uint32_t depth;
	uint64_t think_ns;   /* mean pause between requests */
	uint64_t timeout_ns; /* of a request */
	uint64_t seed;
	/* percent of requests; the rest are writes */
	uint32_t read_percent, trim_percent, zero_percent, flush_percent, fua_percent;
	uint32_t align;	    /* of off and bytes: 512 or 4096 */
	uint32_t max_bytes; /* of one request; at most 1 MiB, TRIM and ZEROES up to 4 MiB */
	bool weak; /* a write counts when a flush after it is answered, or with FUA; read nothing while it may be lost */
	struct client *content_of; /* reads only, what that client writes; NULL: its own */
	uint64_t hot_bytes;	   /* three of four requests are in [0, hot_bytes); 0: none */
	bool names_session;	   /* as attach does */
	bool forces;		   /* its session displaces the writer, as with attach --force */
	bool copies; /* it writes [0, bytes) once in requests of max_bytes, and again after client_resume */
	bool stays_displaced;	   /* no operator readmits it */
};

struct client_stats {
	uint64_t connects, refused, lost, timeouts, acked, reads, errors, bytes_written, bytes_read;
	uint64_t denied;	 /* changes that got EPERM, which are not among the errors */
	uint64_t last_ack_at;	 /* world time of the last good answer */
	uint64_t last_write_ack; /* of a write */
	uint64_t gap_max;	 /* longest time between two answers to writes */
	int last_error;		 /* NBD errno */
};

struct client;

enum client_lockout { LOCKOUT_UNEXPLAINED, LOCKOUT_DISPLACED, LOCKOUT_IN_USE };

/* Whom a plain client turns to after EPERM.  It fails if the site's status keeps giving no reason. */
struct client_operator {
	enum client_lockout (*explain)(struct world_node *site, const struct client *c);
	void (*readmit)(struct world_node *site, const struct client *c);
};

struct client *client_new(struct world *w, const struct client_opts *opts);
void client_free(struct client **c);
void client_start(struct client *c);
void client_set_export(struct client *c, const char *export); /* from its next connection on */
/* Connect as a new attachment on this host (world_node.host). */
void client_restart_on(struct client *c, uint32_t host);
/* Replace the addresses, also from its next connection on. */
void client_set_addresses(struct client *c, const char *const *addresses, uint32_t count);
/* Stop issuing; requests in flight end. */
void client_quiesce(struct client *c);
/* It issues nothing more.  Its connection ends behind the requests in flight, as when a process is killed. */
void client_interrupt(struct client *c);
bool client_has_copied(const struct client *c); /* with `copies`: every write is acknowledged */
bool client_is_idle(const struct client *c);
/* Read everything back once, connected or not yet: true from client_verified when done. */
void client_verify(struct client *c);
bool client_verified(const struct client *c);
void client_resume(struct client *c);

/* NULL, or what was wrong first (a wrong read, a broken protocol). */
const char *client_violation(const struct client *c);
const struct client_stats *client_stats(const struct client *c);
struct oracle *client_oracle(struct client *c);
struct world_node *client_node(struct client *c);
const char *client_export(const struct client *c);
struct ready *client_ready_queue(const struct client *c);
const char *client_name(const struct client *c);

#endif
