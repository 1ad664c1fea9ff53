/* SPDX-License-Identifier: Apache-2.0 */
/* The records in a repository that say which cluster owns a group; see proto/standby.md. */
#ifndef TS_BACKUP_OWNERSHIP_H
#define TS_BACKUP_OWNERSHIP_H

#include "tools/lib/backup/backup.h"

#define OWNERS "owners/"
#define GENERATION_DIGITS 10U

struct ownership {
	int64_t generation; /* 0: there is no record */
	char cluster[NAME_BYTES], group_id[UUID_TEXT_BYTES];
	int64_t first_lsn;	     /* the group's earlier backups are of another history */
	int64_t forced;		     /* the generation of the last failover, or 0 */
	int64_t point_s;	     /* the recovery point from which the owner started */
	char final[UUID_TEXT_BYTES]; /* the last backup, if the owner has released the group */
	char base[UUID_TEXT_BYTES];  /* the backup of that recovery point, or "" */
	int64_t replaced; /* the generation of the last takeover by a group that was no standby, or 0 */
	int64_t locked_until_s; /* not stored */
};

struct blob;
MUST_CHECK int ownership_decode(const char *key, const struct blob *blob, struct ownership *ret,
				struct ts_error *error);
/* Read the newest record. */
MUST_CHECK int ownership_read(struct backup_repo *repo, const char *group, struct ownership *ret,
			      struct ts_error *error);
/* Fails with "conflict" if the generation already has another record. */
MUST_CHECK int ownership_append(struct backup_repo *repo, const char *group,
				const struct ownership *record, struct ts_error *error);
/* Add each group that has a record to a JSON object, with its newest generation. */
MUST_CHECK int ownership_list(struct backup_repo *repo, json_t *groups, struct ts_error *error);

#endif
