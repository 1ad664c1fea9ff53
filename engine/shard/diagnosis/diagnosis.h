/* SPDX-License-Identifier: Apache-2.0 */
/* The causes of causes.tbl, and an ordered list of those that apply to a group, a site or a cluster. */
#ifndef TS_DIAGNOSIS_DIAGNOSIS_H
#define TS_DIAGNOSIS_DIAGNOSIS_H

#include <stddef.h>

#include "engine/base/types.h"
#include "engine/base/uuid.h"
#include "proto/level.h"

#define CAUSE_NAME_BYTES 32U
#define FINDINGS_MAX 16U
#define FINDING_TEXT_BYTES 512U
#define REASON_OF_STATE 0U /* the group's state selects the reason code */

enum cause {
#define SECTION(title)
#define CAUSE(id, ...) CAUSE_##id,
#include "engine/shard/diagnosis/causes.tbl"
#undef CAUSE
#undef SECTION
	CAUSE_COUNT
};

/* These values are sent (proto/repl.md). */
enum severity { SEVERITY_OK, SEVERITY_NOTICE, SEVERITY_WARNING, SEVERITY_ERROR };

enum cause_flag {
	CAUSE_FLAG_STATE = 1,  /* explains a group's state; only the first such cause is reported */
	CAUSE_FLAG_ROOT = 2,   /* later causes that concern the same site take its advice */
	CAUSE_FLAG_INLINE = 4, /* a group's one-line reason includes the advice */
	CAUSE_FLAG_CONTENT = 8, /* never the reason why a client is refused */
};

/* What advice offers to a program.  Each is an alternative to the others. */
enum remedy {
	REMEDY_DELETE_DATA = 1,
	REMEDY_GROW_STORE = 2,
	REMEDY_RESYNC_IN_PLACE = 4,
	REMEDY_REPLACE_STORE = 8,
	REMEDY_SWITCHOVER = 16,
	REMEDY_READMIT = 32,
};

/* Only a refusal offers this one. */
#define REMEDY_DISCONNECT_WORD "disconnect-clients"

struct remedies {
	unsigned set;			    /* of enum remedy */
	char words[80];			    /* the same for the admin API */
	char site[SITE_NAME_BYTES_MAX + 1]; /* where they apply; of a switchover, the new primary */
	uint64_t missing_bytes;		    /* at least; 0: not known */
};

struct cause_info {
	const char *name;
	unsigned reason_code; /* Reason.Code of the admin API */
	enum severity severity;
	unsigned flags;
	const char *text, *advice, *next; /* templates; `next` may be NULL */
	const char *last_resort;	  /* a template for advice that gives up data, or NULL */
	const char *with_peer; /* replaces `advice` if the subject's `peer_lacks_quorum`; or NULL */
	const char *alerts;    /* see cause_alerts */
	unsigned remedies;     /* of `advice`: a set of enum remedy */
};

/* The values of the placeholders that all causes of a group share.  Any may be NULL. */
struct cause_subject {
	const char *group, *self, *primary, *peer;
	const char *voters;	 /* members of the quorum that are unreachable */
	const char *bypass;	 /* the option that a failover needs here */
	const char *effect;	 /* of a lack of space on writes */
	const struct uuid *uuid; /* of the group */
	const char *best;	 /* the site whose copy should be promoted; NULL: this one */
	const char *best_bypass; /* the option that a failover needs there */
	bool peer_lacks_quorum;	 /* a synchronous peer is connected, but there is no majority */
	uint32_t audit_percent; /* of an audit that keeps deleted data at this site; 0: none does */
};

/* The values of the placeholders of one cause. */
struct cause_arguments {
	enum cause cause;
	const char *site, *name, *option, *detail;
	uint64_t n, size;
	const char *evidence;
};

struct finding {
	enum cause cause;
	char name[CAUSE_NAME_BYTES];
	enum severity severity;
	char site[SITE_NAME_BYTES_MAX + 1]; /* that it concerns, or "" */
	char text[FINDING_TEXT_BYTES], advice[FINDING_TEXT_BYTES];
	struct remedies remedies;	      /* of `advice` */
	char last_resort[FINDING_TEXT_BYTES]; /* only for `explain`; usually "" */
	uint32_t advice_bytes; /* of `advice`, before it refers to `explain` for the last resort */
	/* An error as it was reported.  It can quote paths, so it is only for authenticated callers. */
	char evidence[FINDING_TEXT_BYTES];
};

struct diagnosis {
	uint32_t count;
	struct finding findings[FINDINGS_MAX]; /* in the order of the table */
	char next[FINDING_TEXT_BYTES];	       /* what happens without intervention, or "" */
};

const struct cause_info *cause_info(enum cause cause);
/* The dedicated alerts that can report the cause of that name: words without their prefix, or "". */
const char *cause_alerts(const char *name);
const char *severity_word(enum severity severity);
/* Fill in a template.  Without `subject`, placeholders become their names in capitals. */
void cause_expand(const char *template, const struct cause_subject *subject,
		  const struct cause_arguments *arguments, char ret[FINDING_TEXT_BYTES]);

void diagnosis_init(struct diagnosis *d);
/* The order of the calls does not matter.  A full list drops its last finding. */
void diagnosis_add(struct diagnosis *d, const struct cause_subject *subject,
		   const struct cause_arguments *arguments);
/* For `explain`, which shows the last resorts: remove the references to it from the advice. */
void diagnosis_drop_references(struct diagnosis *d);
/* The first finding of the highest severity; NULL if there is none. */
const struct finding *diagnosis_worst(const struct diagnosis *d);
enum severity diagnosis_severity(const struct diagnosis *d);
/* All findings in one line; "" if there are none. */
void diagnosis_reason(const struct diagnosis *d, bool with_evidence, char *text, size_t bytes);

#endif
