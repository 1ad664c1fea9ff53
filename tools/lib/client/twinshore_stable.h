/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The typed interface of libtwinshore, whose ABI stays the same from release to release.
 *
 * Link with `pkg-config twinshore-stable`, or include twinshore.h to send any request.  Messages are
 * opaque here.  Enums only get new values at their end, so treat one that you do not know as UNKNOWN.
 * The two structs never change.
 *
 * The library does not print, raise signals or keep global state.  A handle belongs to one thread
 * at a time.  Functions that can fail return 0, or fill in `error` and return -1.
 */
#ifndef TWINSHORE_STABLE_H
#define TWINSHORE_STABLE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

#define TS_ADDRESSES_MAX 16

struct ts_client;

struct ts_options {
	/* Separated by commas: a socket (PATH or unix:PATH) or a TLS listener (HOST:PORT or tcp:HOST). */
	const char *addresses;
	/* PEM files, required for TLS except for the CRL.  Each new connection reads them again. */
	const char *tls_ca, *tls_cert, *tls_key, *tls_crl;
	const char *program; /* the caller's name and version; may be NULL */
	uint32_t timeout_ms; /* for requests that set none; 0 means 30 s */
};

struct ts_error {
	char code[32]; /* stable, such as "not_found", "not_primary", "unreachable" or "timeout" */
	char message[1024];
	char hint[256];	 /* may be empty */
	int exit_code;	 /* as in twinshore(1) */
	int sys_errno;	 /* why a connection failed, or 0 */
	bool uncertain;	 /* the change may have been made, or may still be made */
	bool incomplete; /* some site was unreachable and might have answered differently */
	/* The daemon's own error, or NULL.  Valid until the next call on the handle. */
	const struct Adm__Error *detail;
};

/* Validates and copies the options.  Does not connect. */
int ts_open(const struct ts_options *options, struct ts_client **ret_client,
	    struct ts_error *error);
void ts_close(struct ts_client *client); /* accepts NULL */

/* Connects to a site now instead of at the next request. */
int ts_connect(struct ts_client *client, struct ts_error *error);
/* Closes the connections, which ends an export or import.  The next request connects again. */
void ts_disconnect(struct ts_client *client);

/*
 * Restricts the following requests to the site of that name; NULL lifts the restriction.  A handle
 * with several addresses needs this for changes that act on the receiving site, such as Promote.
 */
void ts_select_site(struct ts_client *client, const char *site);

/*
 * Lets the handle follow a group to a primary, or go to a selected site, whose address it was not
 * given.  It learns such addresses from the sites that it reaches over TCP.
 */
void ts_follow(struct ts_client *client);

/* The site that was used last.  The name is empty until its daemon has reported it. */
const char *ts_site_name(const struct ts_client *client);
const char *ts_site_address(const struct ts_client *client);

bool ts_error_is(const struct ts_error *error, const char *code);

/* --- status --- */

typedef struct Adm__StatusReply ts_status; /* what one site reports */
typedef struct Adm__Group ts_group;
typedef struct Adm__Peer ts_peer; /* another replica of a group */
typedef struct Adm__Quorum ts_quorum;
typedef struct Adm__Store ts_store;
typedef struct Adm__ProtectTask ts_task;

/* This site's role in a group. */
enum ts_role {
	TS_ROLE_UNKNOWN,
	TS_ROLE_NONE,
	TS_ROLE_PRIMARY,
	TS_ROLE_SECONDARY,
};

/* How a replica receives data. */
enum ts_mode {
	TS_MODE_UNKNOWN,
	TS_MODE_SYNC,
	TS_MODE_ASYNC,
	TS_MODE_SNAPSHOT,
};

enum ts_group_state {
	TS_GROUP_UNKNOWN,
	TS_GROUP_STARTING,
	TS_GROUP_SINGLE,
	TS_GROUP_IN_SYNC,
	TS_GROUP_DEGRADED,
	TS_GROUP_RESYNCING,
	TS_GROUP_SUSPENDED,
	TS_GROUP_FAILED,
	TS_GROUP_BLOCKED,
	TS_GROUP_ASYNC,
	TS_GROUP_REMOVED,
};

enum ts_peer_state {
	TS_PEER_UNKNOWN,
	TS_PEER_STREAMING,
	TS_PEER_CATCHING_UP,
	TS_PEER_RESYNCING,
	TS_PEER_JOINING,
	TS_PEER_CONNECTING,
	TS_PEER_DOWN,
	TS_PEER_PAUSED,
	TS_PEER_WAITING,
};

enum ts_quorum_state {
	TS_QUORUM_UNKNOWN,
	TS_QUORUM_OK,
	TS_QUORUM_ALONE,
	TS_QUORUM_NONE,
	TS_QUORUM_STARTING,
	TS_QUORUM_FORMING,
	TS_QUORUM_LOST,
	TS_QUORUM_FAILED,
};

enum ts_store_state {
	TS_STORE_UNKNOWN,
	TS_STORE_OK,
	TS_STORE_DEGRADED,
	TS_STORE_OPENING,
	TS_STORE_UNAVAILABLE,
	TS_STORE_FAILED,
};

/* Of a policy's snapshots, shipments, backups or drills. */
enum ts_task_state {
	TS_TASK_UNKNOWN,
	TS_TASK_OK,
	TS_TASK_PENDING,
	TS_TASK_PAUSED,
	TS_TASK_OVERDUE,
	TS_TASK_FAILING,
};

enum ts_verify_state {
	TS_VERIFY_UNKNOWN,
	TS_VERIFY_SAME,
	TS_VERIFY_DIFFERS,
	TS_VERIFY_DAMAGED,
	TS_VERIFY_LAGS
};

/* A site as another one sees it. */
enum ts_site_state {
	TS_SITE_UNKNOWN,
	TS_SITE_UP,
	TS_SITE_DOWN,
	TS_SITE_ASYNC,
	TS_SITE_OLDER_VERSION,
	TS_SITE_NO_SPACE,
	TS_SITE_STORE_FAILED,
};

/* What an administrator has asked of a site. */
enum ts_service_mode {
	TS_SERVICE_UNKNOWN,
	TS_SERVICE_NORMAL,
	TS_SERVICE_MAINTENANCE,
	TS_SERVICE_DRAIN,
};

/* Why a group moves between sites. */
enum ts_move_kind {
	TS_MOVE_UNKNOWN,
	TS_MOVE_NONE,
	TS_MOVE_REBUILD,
	TS_MOVE_MOVE,
	TS_MOVE_DRAIN,
	TS_MOVE_REBALANCE,
	TS_MOVE_SWITCHOVER,
	TS_MOVE_REVERT,
};

/* Of a move between the stores of a site. */
enum ts_store_move_stage {
	TS_STORE_MOVE_UNKNOWN,
	TS_STORE_MOVE_PLANNED,
	TS_STORE_MOVE_RECORDING,
	TS_STORE_MOVE_QUEUED,
	TS_STORE_MOVE_COPYING,
	TS_STORE_MOVE_SWITCHING,
	TS_STORE_MOVE_FINISHING,
	TS_STORE_MOVE_CANCELLING,
	TS_STORE_MOVE_DONE,
};

/* The main cause in a group's `reason`. */
enum ts_reason {
	TS_REASON_UNKNOWN,
	TS_REASON_NONE,		/* nothing is wrong */
	TS_REASON_OTHER,	/* only the text tells */
	TS_REASON_STARTING,	/* the site does not know its role yet */
	TS_REASON_NOT_A_MEMBER, /* the quorum does not list this copy */
	TS_REASON_DEMOTED,	/* or a switchover is in progress */
	TS_REASON_PEER_OUT_OF_SYNC,
	TS_REASON_RESYNCING,
	TS_REASON_PRIMARY_UNREACHABLE, /* it is the only in-sync site */
	TS_REASON_AWAITS_PEER,	/* after a restart, or because the policy requires both sites */
	TS_REASON_NO_WATERMARK, /* after a reboot, only the peer can confirm this copy */
	TS_REASON_AWAITS_QUORUM,
	TS_REASON_QUORUM_LOST_STATE,
	TS_REASON_NO_AUTOMATIC_FAILOVER,
	TS_REASON_STORE_FULL,
	TS_REASON_STORE_FAILED,	  /* or it is unavailable */
	TS_REASON_STORE_REPLACED, /* or it is outdated */
	TS_REASON_DESTAGE_STALLED,
	TS_REASON_JOURNAL_CORRUPT,
	TS_REASON_DIVERGED,
	TS_REASON_SPLIT_BRAIN,
	TS_REASON_BRANCH_KEPT,	   /* a branch awaits inspection */
	TS_REASON_DUPLICATE_SITE,  /* two processes run with one identity */
	TS_REASON_INCONSISTENT,	   /* the volumes may be no prefix of the writes */
	TS_REASON_REPLICAS_DIFFER, /* found by a deep comparison */
	TS_REASON_UNREADABLE_BLOCKS,
};

/* The status of one site, with all of its groups if `group` is NULL.  Free it with ts_status_free. */
int ts_status_get(struct ts_client *client, const char *group, ts_status **ret,
		  struct ts_error *error);
/* Asks every address of the handle, and with ts_follow the group's other sites.  Returns the newest
 * status with that group (ts_group_is_newer).
 * It works without a primary.  "not_found" means that every site has answered and none has a replica.
 * With another error, `incomplete` means that some have answered so. */
int ts_status_lookup(struct ts_client *client, const char *group, ts_status **ret,
		     struct ts_error *error);
void ts_status_free(ts_status *status); /* accepts NULL */

/* The results of the accessors belong to the status.  An index beyond the end gives NULL. */
const char *ts_status_site(const ts_status *status);
const ts_quorum *ts_status_quorum(const ts_status *status); /* may be NULL */
const ts_store *ts_status_store(const ts_status *status); /* the total of its stores; may be NULL */
const ts_group *ts_status_group(const ts_status *status, size_t index);
enum ts_quorum_state ts_quorum_state(const ts_quorum *quorum); /* accepts NULL */
enum ts_store_state ts_store_state(const ts_store *store);     /* accepts NULL */

const char *ts_group_name(const ts_group *group);
const char *ts_group_primary(const ts_group *group); /* the name of a site, or "" */
uint64_t ts_group_epoch(const ts_group *group);
enum ts_role ts_group_role(const ts_group *group);
enum ts_group_state ts_group_state(const ts_group *group);
enum ts_mode ts_group_mode(const ts_group *group); /* UNKNOWN if the site has no replica */
enum ts_reason ts_group_reason(
	const ts_group *group); /* before 0.4, a daemon gives NONE or OTHER */
const char *ts_group_reason_text(const ts_group *group);
bool ts_group_is_demoted(const ts_group *group);
bool ts_group_is_available(const ts_group *group); /* in this state, a primary serves clients */
bool ts_group_has_in_sync(const ts_group *group, const char *site);
const ts_peer *ts_group_peer(const ts_group *group, size_t index);
const ts_peer *ts_group_peer_named(const ts_group *group, const char *site); /* or NULL */
const ts_task *ts_group_task(const ts_group *group, size_t index);

const char *ts_peer_site(const ts_peer *peer);
enum ts_mode ts_peer_mode(const ts_peer *peer);
enum ts_peer_state ts_peer_state(const ts_peer *peer);
/* False if only a lower bound is known. */
bool ts_peer_lag(const ts_peer *peer, uint64_t *ret_bytes);

const char *ts_task_kind(const ts_task *task);
const char *ts_task_policy(const ts_task *task);
enum ts_task_state ts_task_state(const ts_task *task);

/* Which of two sites' reports to believe: the later epoch, then its primary, then the longer journal.
 * `b` may be NULL. */
bool ts_group_is_newer(const ts_group *a, const char *site_a, const ts_group *b,
		       const char *site_b);

/* --- promotion --- */

/* The mildest request that can make a site the primary. */
enum ts_promotion {
	TS_PROMOTION_NONE,	 /* it serves the group already */
	TS_PROMOTION_SWITCHOVER, /* at the primary */
	TS_PROMOTION_PROMOTE,	 /* at the site, because the group is demoted */
	TS_PROMOTION_FAILOVER,	 /* at the site; it may lose data */
};

/* `group` is the newest report, and `served` tells whether its primary has answered and serves it. */
enum ts_promotion ts_promotion_choose(const ts_group *group, bool served, const char *site);
/* Makes that site the primary.  A failover that could lose data is refused, and changes nothing. */
int ts_promote(struct ts_client *client, const char *group, const char *site,
	       struct ts_error *error);

/* --- holders of a volume --- */

#define TS_HOLDER_TOKEN_BYTES 17 /* with the terminator */
#define TS_HOLDER_READ_ONLY 1u
#define TS_HOLDER_ADD 2u   /* keep the other holders, as `twinshore holder add` does */
#define TS_HOLDER_FORCE 4u /* revoke all other holders; not with TS_HOLDER_ADD */

/* The node can then open the export GROUP/VOLUME+TOKEN. */
int ts_holder_set(struct ts_client *client, const char *group, const char *volume, const char *node,
		  unsigned flags, char ret_token[TS_HOLDER_TOKEN_BYTES], struct ts_error *error);
/* On success the node, or with NULL every holder, can no longer read or write. */
int ts_holder_release(struct ts_client *client, const char *group, const char *volume,
		      const char *node, struct ts_error *error);

/* --- ownership by Kubernetes clusters --- */

#define TS_LABEL_OWNER "csi/owner"	 /* of a group: the cluster that may use it */
#define TS_LABEL_RELEASED "csi/released" /* of a group: its owner lets any cluster take it */

enum ts_ownership {
	TS_OWNED_BY_NOBODY,
	TS_OWNED_BY_US,
	TS_OWNED_BY_OTHER,
	TS_RELEASED_BY_US,
	TS_RELEASED_BY_OTHER,
};

/* From the values of the two labels, "" for an absent one. */
enum ts_ownership ts_ownership_of(const char *owner, const char *released, const char *cluster);
/* The same from the group's primary. */
int ts_ownership_get(struct ts_client *client, const char *group, const char *cluster,
		     enum ts_ownership *ret, struct ts_error *error);

#ifdef __cplusplus
}
#endif

#endif
