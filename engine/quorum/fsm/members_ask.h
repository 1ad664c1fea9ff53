/* SPDX-License-Identifier: Apache-2.0 */
/* An administrator's request to change the quorum's members or the roster, and its result. */
#ifndef TS_QUORUM_MEMBERS_ASK_H
#define TS_QUORUM_MEMBERS_ASK_H

#include "engine/quorum/fsm/roster.h"
#include "engine/quorum/fsm/view.h"

#define QUORUM_MEMBERS_MAX 7u

/* Operators change the members one at a time (authority_members). */
enum members_ask_kind {
	MEMBERS_ADD = 1,
	MEMBERS_REMOVE,
	MEMBERS_REPLACE,
	MEMBERS_RESIZE,
	MEMBERS_RECOVER,
	/* These change the roster, and also work with etcd and at a site without a vote. */
	MEMBERS_SITE_ADD,
	MEMBERS_SITE_REMOVE,
};

struct members_ask {
	uint64_t ticket; /* set by authority_members */
	enum members_ask_kind kind;
	char name[SITE_NAME_BYTES_MAX + 1];
	char address[128]; /* "": as it is (REPLACE).  SITE_ADD: for replication */
	uint32_t timeout_ms;
	uint32_t voters; /* RESIZE */
	/* SITE_ADD */
	char quorum_address[128]; /* required with the built-in quorum, ignored with etcd */
	char zone[SITE_NAME_BYTES_MAX + 1]; /* optional; the site publishes that of its own file */
	bool async;
	bool update; /* change the addresses of an existing site, instead of refusing */
	/* RECOVER */
	bool accept_loss;
	bool force; /* replace a quorum that is working */
	uint32_t fenced_count;
	char fenced[CLUSTER_SITES_MAX + QUORUM_MEMBERS_MAX][SITE_NAME_BYTES_MAX + 1];
};

struct members_answer {
	uint64_t ticket; /* 0: nothing was asked yet */
	bool done;	 /* else it is under way */
	int rc;
	char text[240]; /* rc < 0: a sentence */
	uint32_t site;	/* SITE_ADD, SITE_REMOVE: the site's id */
	bool unchanged; /* it had been added or removed before */
};

#endif
