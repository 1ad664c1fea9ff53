/* SPDX-License-Identifier: Apache-2.0 */
/* engine/quorum/authority/authority_mail.h: what member.c and authority.c send each other. A mail is made by
 * malloc and freed by whoever takes it. */
#ifndef TS_QUORUM_AUTHORITY_MAIL_H
#define TS_QUORUM_AUTHORITY_MAIL_H

#include "engine/port/mailbox.h"
#include "engine/quorum/authority/authority.h"

enum authority_mail_kind {
	AUTHORITY_STATUS,  /* member to engine: status */
	AUTHORITY_CHANGED, /* the same and: these groups changed (or are deleted) */
	AUTHORITY_RESET, /* the same and: these are all groups, the last deleted ones too, and all boots */
	AUTHORITY_HEADS, /* the same and: heads (heads.h), in the place of views */
	AUTHORITY_ROSTER, /* an encoded roster in the place of views; of the status, only `self` */
};

struct authority_mail {
	struct mail mail;
	enum authority_mail_kind kind;
	struct authority_status status;
	struct {
		uint32_t site;
		uint64_t boot;
	} boot[VG_NODE_MAX];
	uint32_t boot_count;
	uint32_t view_count;
	uint32_t heads_bytes; /* or those of the roster */
	struct vg_view views[];
};

/* -ERR_NOMEM */
MUST_CHECK int authority_mail_roster(struct mailbox *engine, const struct roster *r, uint32_t self);

/* Is there news between two?  What moves all the time is none. */
bool authority_status_differs(const struct authority_status *a, const struct authority_status *b);

#define MEMBERS_ASK_MAGIC 0x414d5354u /* "TSMA", before a struct members_ask */

#define ROSTER_SEED_MAGIC 0x44535354u /* "TSSD", before a struct roster_seed */

#define SESSION_ASK_MAGIC 0x53535354u /* "TSSS", before a mark of 8 bytes */

#define YIELD_MAGIC 0x44595354u /* "TSYD", alone */

/* Engine to member: an encoded batch, heads (heads_is), or a magic and what belongs to it. */
struct authority_proposal {
	struct mail mail;
	uint32_t bytes;
	uint8_t data[];
};

/* If the mail is this magic followed by `bytes`, copy those to `ret`. */
bool authority_proposal_is(const struct authority_proposal *p, uint32_t magic, void *ret,
			   size_t bytes);

#endif
