/* SPDX-License-Identifier: Apache-2.0 */
/* The lock that makes a standby group read-only; see standby_lock.c. */
#ifndef TS_VOLUME_STANDBY_LOCK_H
#define TS_VOLUME_STANDBY_LOCK_H

#include "engine/base/attr.h"
#include "engine/base/types.h"
#include "proto/standby.h"

/* A seeded bug, numbered apart from enum rules_mutant. */
enum { STANDBY_MUTANT_KEEP_CLIENTS = 5000 };

struct group;
struct volume;

struct standby_lock {
	char token[STANDBY_TOKEN_BYTES + 1];
	char snapshot[NAME_BYTES_MAX + 1]; /* the recovery point; "": none */
};

/* False if the group is not locked; `ret` is then empty. */
bool standby_lock_get(const struct group *g, struct standby_lock *ret);
/* Whether a client with this token, or with none for "", must not use the volume. */
bool standby_lock_excludes(const struct volume *v, const char *token);
/* Replace the volume part of an export name by VOLUME@SNAPSHOT of the recovery point, and find that. */
MUST_CHECK int standby_lock_redirect(struct group *g, const char *name, uint32_t name_bytes,
				     struct volume **ret, char *message, uint32_t message_bytes);

#endif
