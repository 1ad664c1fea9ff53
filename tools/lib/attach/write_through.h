/* SPDX-License-Identifier: Apache-2.0 */
/* Answering flushes in the helper; see write_through.c. */
#ifndef TS_ATTACH_WRITE_THROUGH_H
#define TS_ATTACH_WRITE_THROUGH_H

#include "engine/port/bdev.h"

enum write_through_mode {
	WRITE_THROUGH_NEVER, /* clients of this attachment also write on other connections */
	WRITE_THROUGH_IF_FREE,
	WRITE_THROUGH_IF_REMOTE,     /* they do so only at a site on this machine, without TLS */
	WRITE_THROUGH_MUTANT_NO_FUA, /* a seeded bug */
};

/* Of one connection. */
struct write_through {
	enum write_through_mode mode; /* the owner's */
	bool is_bypassed; /* at this site, the mode allows writes on other connections */
	bool enabled, flushed;
	struct mono_ns changed_at;
};

void write_through_begin(struct write_through *w, bool fua_is_free, bool is_local);
bool write_through_adds_fua(const struct write_through *w, const struct volume_io *io);
/* The site has answered `io` with success. */
void write_through_note(struct write_through *w, const struct volume_io *io, struct mono_ns now);
/* Whether `io` is a flush that can succeed without being sent. */
bool write_through_answers(const struct write_through *w, const struct volume_io *io,
			   struct mono_ns now);

#endif
