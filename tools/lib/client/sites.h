/* SPDX-License-Identifier: Apache-2.0 */
/* The sites that a handle knows, and queries to them; see sites.c.  Private to the library. */
#ifndef TS_CLIENT_SITES_H
#define TS_CLIENT_SITES_H

#include <pthread.h>

#include "tools/lib/client/connection.h"
#include "tools/lib/client/twinshore_cluster.h"

#define TSI_SITES_MAX (TS_ADDRESSES_MAX + CLUSTER_SITES_MAX)

struct tsi_site {
	struct ts_site info; /* first, so that the two pointers convert */
	struct tsi_sites *table;
	struct site_endpoints listed; /* the name is "" until it is known */
	struct tsi_connection link;
	uint64_t retry_ms; /* until then, a failed site is skipped */
	bool hurried;	   /* it has failed at a cutoff, so a caller that needs it waits again */
	bool surveyed, has_quorum; /* see survey.c */
	const Adm__Error *refusal; /* of the last query, or NULL */
	Adm__Response **all;	   /* since tsi_sites_forget */
	size_t count;
	pthread_t thread;
	bool has_thread;
};

struct tsi_sites {
	struct ts_options options; /* owns its strings; no addresses */
	bool follow;	    /* it learns of further sites from those that it reaches over TCP */
	bool from_sockets;  /* and from those on a Unix socket */
	bool whole_cluster; /* every listed site counts, and a failed one is not tried again */
	bool given_only;    /* a survey leaves out the listed sites */
	bool pinned;	    /* the only given site stays the entry while it answers */
	struct tsi_revocations revocations;
	struct {
		void (*work)(struct tsi_site *s, void *arg);
		void *arg;
		uint64_t began_ms;
	} run;
	_Atomic uint64_t cutoff_ms;	/* of the current waits, or TSI_NEVER */
	uint32_t patience_ms;		/* for a site that the caller can do without */
	uint32_t connect_ms, answer_ms; /* the limits of tsi_site_ask */
	uint64_t learned_ms;		/* on the clock of tsi_now_ms; 0: never */
	uint32_t given, count; /* the caller's addresses come first; an entry keeps its place */
	struct tsi_site sites[TSI_SITES_MAX];
};

#define FOR_EACH_SITE(s, table) \
	for (struct tsi_site * (s) = (table)->sites; (s) < (table)->sites + (table)->count; (s)++)

/* `t` starts zeroed.  Close it also after a failure. */
MUST_CHECK int tsi_sites_open(struct tsi_sites *t, const struct ts_options *options,
			      struct ts_error *error);
void tsi_sites_close(struct tsi_sites *t);
void tsi_sites_forget(struct tsi_sites *t); /* frees the responses */
/* Copies the revocation lists, the listed sites, and which of those do not answer. */
void tsi_sites_inherit(struct tsi_sites *t, const struct tsi_sites *from);
/* Takes in the list that `s` sent when it connected.  With `prune`, sites that it lacks are dropped. */
void tsi_sites_learn(struct tsi_site *s, bool prune);
/* Adds sites that the caller remembers.  Call it before the first connection. */
void tsi_sites_recall(struct tsi_sites *t, const struct ts_known_site *sites, size_t count);
bool tsi_hello_lists(const Adm__Hello *hello, const char *name);

bool tsi_site_is_given(const struct tsi_site *s);
/* The best way to the site of that name, or NULL. */
struct tsi_site *tsi_site_named(struct tsi_sites *t, const char *name);
/* Whether `s` is a given address, or a listed site to which none of those leads. */
bool tsi_site_is_distinct(struct tsi_site *s);
/* Whether `s` has failed too recently to be worth another wait. */
bool tsi_site_is_skipped(const struct tsi_site *s);
void tsi_site_fail(struct tsi_site *s, const struct ts_error *error, uint64_t began_ms);

/* Connects unless it is connected, even if the site is being skipped.  Records the outcome. */
MUST_CHECK int tsi_site_connect(struct tsi_site *s, uint64_t deadline_ms, struct ts_error *error);
/* These return false, with the cause in `info`, if the site is skipped or does not answer. */
bool tsi_site_reach(struct tsi_site *s);
bool tsi_site_ask(struct tsi_site *s, const Adm__Request *request);
/* The first response to a query that the site may refuse without being marked as failed; or NULL. */
const Adm__Response *tsi_site_try(struct tsi_site *s, const Adm__Request *request);
/* Sends each site its info.request, if it has one, all at once. */
void tsi_sites_ask(struct tsi_sites *t);
/* Calls `work` for the chosen sites, all at once.  A `silence_ms` other than 0 is as in tsi_sites_hurry. */
void tsi_sites_run(struct tsi_sites *t, const bool chosen[TSI_SITES_MAX], uint32_t silence_ms,
		   void (*work)(struct tsi_site *s, void *arg), void *arg);
/* For `work`: give up on the sites that have been silent for this long since the run began. */
void tsi_sites_hurry(struct tsi_sites *t, uint32_t silence_ms);

/* client.c */
struct tsi_sites *tsi_client_sites(struct ts_client *client);
/* The router has just chosen the handle's only address, and need not confirm that at once. */
void tsi_client_start_routed(struct ts_client *client, const struct tsi_sites *from);

#endif
