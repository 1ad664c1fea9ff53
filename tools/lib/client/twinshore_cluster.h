/* SPDX-License-Identifier: Apache-2.0 */
/*
 * libtwinshore: all sites of a cluster, from the address of any one.
 *
 * The first site that answers and has a quorum is the entry.  It lists the others, and the library contacts each of
 * them with the caller's own certificate; daemons never forward a request.  A site that does not
 * accept a connection within 2 s (or 1/15 of a longer timeout) is skipped until ts_cluster_refresh.
 * Once a site has answered, a query to all sites waits only 2 s for a silent one, whatever the timeout.
 * The handle learns the cluster's revocation lists, and saves them in the file `tls_ca` + ".crl", which
 * all handles read.  The conventions of twinshore.h apply.  Threads are used only while a function runs.
 */
#ifndef TWINSHORE_CLUSTER_H
#define TWINSHORE_CLUSTER_H

#include "twinshore.h"

#ifdef __cplusplus
extern "C" {
#endif

struct ts_cluster;

struct ts_site {
	const char *name;
	const char *admin, *nbd, *version; /* "" if unknown */
	bool failed;			   /* it was needed, and `error` says why it is left out */
	struct ts_error error;
	const Adm__Request *request; /* if set, the next ts_cluster_ask sends this one here */
	Adm__Response **responses;   /* to the last ts_cluster_ask */
	size_t response_count;
};

struct ts_cluster_group {
	const char *name;
	const Adm__Group *status; /* the newest report; NULL if none of its sites has answered */
	struct ts_site *site;	  /* that sent the report */
};

struct ts_cluster_groups {
	struct ts_cluster_group *items; /* ordered by name */
	size_t count;
	bool complete; /* every site has answered, or the quorum's records have named the rest */
};

/* Connects to the entry. */
int ts_cluster_open(const struct ts_options *options, struct ts_cluster **ret,
		    struct ts_error *error);
struct ts_cluster_hints {
	const struct ts_known_site *sites; /* that the caller remembers from an earlier run */
	size_t count;
	/* Fail if none of the addresses answers, and never replace the site at a single one. */
	bool keep_entry;
	bool given_only; /* only the sites at the caller's addresses are asked who is a member */
};

int ts_cluster_open_with(const struct ts_options *options, const struct ts_cluster_hints *hints,
			 struct ts_cluster **ret, struct ts_error *error);
/*
 * Frees all responses and lists, and finds the entry and the sites again, even if those at the caller's
 * addresses are gone.  After a failure, the handle can only be refreshed or closed.
 */
int ts_cluster_refresh(struct ts_cluster *cluster, struct ts_error *error);
void ts_cluster_close(struct ts_cluster *cluster); /* accepts NULL */
/* Responses and lists stay valid until this frees all of them. */
void ts_cluster_forget(struct ts_cluster *cluster);

/* The entry has the index 0.  NULL beyond the end, or for an unknown name. */
struct ts_site *ts_cluster_site(struct ts_cluster *cluster, size_t index);
struct ts_site *ts_cluster_site_named(struct ts_cluster *cluster, const char *name);
/* Whether the library has chosen the entry, among several addresses or in place of the only one. */
bool ts_cluster_entry_is_arbitrary(const struct ts_cluster *cluster);
bool ts_cluster_entry_has_quorum(const struct ts_cluster *cluster);

/*
 * Sends a query to all sites at once, and collects every part and page of their answers.  A site that
 * does not have the object has no responses.  Returns the number of failed sites.
 */
size_t ts_cluster_ask(struct ts_cluster *cluster, const Adm__Request *request);
/* Each group once.  Afterwards, the responses of each site are its status. */
int ts_cluster_list(struct ts_cluster *cluster, struct ts_cluster_groups *ret,
		    struct ts_error *error);

/* These four return NULL after an error.  This one checks that the named site answers. */
struct ts_site *ts_cluster_select(struct ts_cluster *cluster, const char *name,
				  struct ts_error *error);
/*
 * The primary of the group's newest epoch.  If that does not answer, it is marked as failed, and the result is the newest
 * replica, unless that is a deposed primary.  The error is "not_found" if no site that answers knows of the group.
 */
struct ts_site *ts_cluster_locate(struct ts_cluster *cluster, const char *group,
				  struct ts_error *error);
/*
 * A site that can be entrusted with secrets or data: it is not revoked or removed according to any site
 * that answers.  It is the named one, or with NULL the entry, which this may replace.  Nor is it named in
 * `crl`, a revocation list in PEM format that is not published yet; that may be NULL.
 */
struct ts_site *ts_cluster_confirm(struct ts_cluster *cluster, const char *name, const char *crl,
				   struct ts_error *error);
/* The site at which a request must run. */
struct ts_site *ts_cluster_route(struct ts_cluster *cluster, const Adm__Request *request,
				 struct ts_error *error);
/* Whether to route a query again, because the site at `address` went away.  Marks that site as failed. */
bool ts_cluster_reroute(struct ts_cluster *cluster, const char *address,
			const Adm__Request *request, const struct ts_error *error);
/*
 * The site `name` has answered without a quorum.  If the caller did not choose it, and another site has a
 * quorum, make that one the entry and return true.
 */
bool ts_cluster_replace_entry(struct ts_cluster *cluster, const char *name);
/* A new handle that starts at the site, and follows a group whose primary has changed since. */
int ts_cluster_connect(const struct ts_cluster *cluster, const struct ts_site *site,
		       struct ts_client **ret, struct ts_error *error);
/* The next request of such a handle has just been routed to its site, and need not wait for others. */
void ts_cluster_rebind(const struct ts_cluster *cluster, struct ts_client *client);

#define TS_REVOCATIONS_SUFFIX ".crl" /* after `tls_ca`, the file of the saved lists */
/* Saves the revocation lists and withdrawals among the settings of a trusted site, for all later handles. */
int ts_revocations_learn(const char *tls_ca, const Adm__Settings *settings, struct ts_error *error);

#ifdef __cplusplus
}
#endif

#endif
