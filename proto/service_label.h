/* SPDX-License-Identifier: Apache-2.0 */
/* A service that fails over with its volumes, as it is stored in the labels of their group. */
#ifndef TS_PROTO_SERVICE_LABEL_H
#define TS_PROTO_SERVICE_LABEL_H

#include "engine/base/types.h"
#include "proto/labels.h"

#define LABEL_SERVICE ".service/"		  /* group: followed by the first volume's name */
#define LABEL_SERVICE_FAILURE ".service-failure/" /* the same */
#define SERVICE_HOLDER_MODE "service"

#define SERVICE_VOLUMES_MAX 4U
#define SERVICE_MACHINES_MAX 8U
#define SERVICE_INSTANCE_BYTES 12U /* hexadecimal digits */
#define SERVICE_FAILURE_BYTES_MAX 255U
#define SERVICE_OPTIONS_BYTES_MAX 63U
#define SERVICE_AFTER_MS_MIN 5000U
#define SERVICE_AFTER_MS_MAX 3600000U
#define SERVICE_MOVE_TIMEOUT_S_DEFAULT 1800U

struct service_names {
	uint32_t count;
	char items[SERVICE_MACHINES_MAX][NAME_BYTES_MAX + 1];
};

struct service_record {
	struct uuid group;   /* in another group, such as an imported one, the record is void */
	uint64_t generation; /* increases whenever a machine takes the service, or is invited to */
	uint64_t since_s;    /* when the owner last changed */
	uint32_t after_ms;   /* the owner's lease */
	uint32_t failures;   /* in a row */
	uint64_t maintenance_due_s; /* 0: it is not in maintenance */
	bool stopped;
	char owner[NAME_BYTES_MAX + 1], instance[SERVICE_INSTANCE_BYTES + 1]; /* "": nobody */
	char target[NAME_BYTES_MAX + 1];				      /* of a move, or "" */
	char receiver[SERVICE_INSTANCE_BYTES +
		      1];	      /* the target's instance; "": the move is not live */
	uint32_t timeout_s;	      /* of a live move; 0: it is recalled */
	struct service_names volumes; /* the first names it */
	struct service_names machines;
};

struct service_failure {
	uint64_t time_s; /* 0: there was none */
	char machine[NAME_BYTES_MAX + 1], text[SERVICE_FAILURE_BYTES_MAX + 1];
};

/* The index of a name, or -1. */
int service_names_find(const struct service_names *names, const char *name);

/* False if the group has no such service. */
bool service_record_get(const struct label_set *set, const struct uuid *group, const char *name,
			struct service_record *ret);
/* Iterate in order of name from *cursor = 0; false at the end. */
bool service_record_next(const struct label_set *set, const struct uuid *group, uint32_t *cursor,
			 struct service_record *ret);
void service_failure_get(const struct label_set *set, const char *name,
			 struct service_failure *ret);

/* These append label changes.  A record without machines is removed, together with its failure. */
void service_record_put(struct cursor *c, const struct service_record *record);
void service_failure_put(struct cursor *c, const char *name, const struct service_failure *failure);

#endif
