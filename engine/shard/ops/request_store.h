/* SPDX-License-Identifier: Apache-2.0 */
/* The requests that grow a store or check its data.  A scrub without a group checks all groups. */
#ifndef TS_OPS_REQUEST_STORE_H
#define TS_OPS_REQUEST_STORE_H

#include "engine/shard/ops/command.h"

struct grow_args {
	uint64_t bytes; /* 0: what the disk has */
};
REQUEST_ARGUMENTS(grow_args);

/* What a scrub found, in blocks except for `bytes`. */
struct scrub_totals {
	uint64_t bytes, bad, repaired, unrepairable;
	bool data_only; /* in: read the group alone, without the pages of the whole store */
};
REQUEST_ARGUMENTS(scrub_totals);

/* What a comparison of all sites of a group found. */
#define VERIFY_RANGES_MAX 16u
struct verify_site {
	char name[SITE_NAME_BYTES_MAX + 1];
	char state[16]; /* same | differs | damaged | lags | away | no answer | failed */
	bool known;
	uint64_t digest;		   /* of the whole content */
	char snapshot[NAME_BYTES_MAX + 1]; /* the point at which this site was compared */
	struct lsn lsn;
};
struct verify_range {  /* not the same as here */
	uint32_t site; /* index of sites */
	char volume[NAME_BYTES_MAX + 1];
	uint64_t offset, bytes;
};
struct verify_result {
	char snapshot[NAME_BYTES_MAX + 1]; /* that was compared */
	bool current;			   /* it was taken for this comparison */
	bool deep;			   /* also in: compare the bytes */
	bool kept;			   /* DIFFERENCE_SNAPSHOT has each site's version */
	struct lsn lsn;
	uint32_t site_count; /* the first is this one */
	struct verify_site sites[SITES_MAX];
	uint32_t range_count;
	bool more; /* than are told */
	struct verify_range ranges[VERIFY_RANGES_MAX];
};
REQUEST_ARGUMENTS(verify_result);
extern const struct request_kind REQUEST_STORE_GROW[], REQUEST_SCRUB[], REQUEST_VERIFY[];

#endif
