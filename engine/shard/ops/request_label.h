/* SPDX-License-Identifier: Apache-2.0 */
/* The requests whose effect is stored in labels. */
#ifndef TS_OPS_REQUEST_LABEL_H
#define TS_OPS_REQUEST_LABEL_H

#include "engine/shard/ops/command.h"

struct label_args {
	struct holder holder; /* the token comes out */
	bool release, add;
	uint64_t silent_ms; /* a release needs its holders to have been silent for so long */
	char others_mode_prefix[64];
	struct wall_ns hold_until;
	uint64_t quota_bytes; /* 0: none */
};
REQUEST_ARGUMENTS(label_args);
extern const struct request_kind REQUEST_LABEL[], REQUEST_HOLDER[], REQUEST_HOLD[], REQUEST_QUOTA[];

#endif
