/* SPDX-License-Identifier: Apache-2.0 */
/* A service as this machine runs it; see definition.c. */
#ifndef TS_SERVICE_DEFINITION_H
#define TS_SERVICE_DEFINITION_H

#include "proto/endpoints.h"
#include "proto/service_label.h"
#include "tools/lib/attach/attachment.h"
#include "tools/lib/common/error.h"

#define SERVICE_CONFIG_DIRECTORY "/etc/twinshore/services"
#define SERVICE_STATE_DIRECTORY "/var/lib/twinshore-service"
#define SERVICE_RUN_DIRECTORY "/run/twinshore-service"

#define SERVICE_GUEST_UNIT "twinshore-guest@"
#define SERVICE_URI_MACHINE "{machine}"
#define SERVICE_URI_DEFAULT "qemu+ssh://" SERVICE_URI_MACHINE "/system"

#define SERVICE_AFTER_MS_DEFAULT 10000U
#define SERVICE_CHECK_TIMEOUT_MS_DEFAULT 5000U
#define SERVICE_START_TIMEOUT_MS_DEFAULT 3600000U
#define SERVICE_TIMEOUT_MS_MIN 1000U
#define SERVICE_TIMEOUT_MS_MAX 86400000U
#define SERVICE_LIST_MAX 8U /* of units, of addresses and of sites */
#define SERVICE_TEXT_BYTES 256U

struct service_list {
	uint32_t count;
	char items[SERVICE_LIST_MAX][SERVICE_TEXT_BYTES];
};

struct service_definition {
	char group[NAME_BYTES_MAX + 1], machine[NAME_BYTES_MAX + 1];
	char near[SITE_NAME_BYTES_MAX + 1]; /* "": the site on this machine, if there is one */
	uint32_t after_ms;
	struct service_list volumes; /* the first names the service */
	struct service_list mounts;  /* for each volume; "": it is not mounted */
	struct service_list sockets; /* for the first volumes, instead of devices */
	struct service_list addresses, units;
	struct service_list admin, sites; /* admin and NBD addresses */
	char certs[SERVICE_TEXT_BYTES];
	char check[4 * SERVICE_TEXT_BYTES]; /* a shell command, or "" */
	uint32_t check_timeout_ms, start_timeout_ms;
	char health_listen[SERVICE_TEXT_BYTES], socket_group[SERVICE_TEXT_BYTES]; /* or "" */
	bool address_last; /* the addresses follow the units */
	char live
		[SERVICE_TEXT_BYTES]; /* libvirt's URI of a live move's target; "": moves are cold */
};

#define SERVICE_NAME_BYTES (2 * (NAME_BYTES_MAX + 1))
/* "GROUP/VOLUME", or with the separator ':' the name of its files and unit.  Returns `ret`. */
const char *service_name(const struct service_definition *d, char separator,
			 char ret[SERVICE_NAME_BYTES]);
#define SERVICE_NAME(d) service_name(d, '/', (char[SERVICE_NAME_BYTES]){0})
#define SERVICE_FILE_NAME(d) service_name(d, ':', (char[SERVICE_NAME_BYTES]){0})

/* The libvirt domain of that unit, or "" for any other unit.  Returns `ret`. */
const char *service_guest(const struct service_definition *d, uint32_t unit,
			  char ret[SERVICE_TEXT_BYTES]);
#define SERVICE_GUEST(d, unit) service_guest(d, unit, (char[SERVICE_TEXT_BYTES]){0})

/* `what` names the items in an error. */
MUST_CHECK int service_list_add(struct service_list *list, const char *what, const char *text,
				struct ts_error *error);
bool service_list_has(const struct service_list *list, const char *text);

/* Checks the form of each value, but nothing outside the definition.  The error is "usage". */
MUST_CHECK int service_definition_check(const struct service_definition *d, struct ts_error *error);
/* The error is "not_found" if this machine does not have that service. */
MUST_CHECK int service_definition_load(const char *group, const char *volume,
				       struct service_definition *ret, struct ts_error *error);
/* The valid definitions in order of name, from *cursor = 0; false at the end. */
bool service_definition_next(size_t *cursor, struct service_definition *ret);
MUST_CHECK int service_definition_save(const struct service_definition *d, struct ts_error *error);
void service_definition_delete(const struct service_definition *d);
bool service_definition_equal(const struct service_definition *a,
			      const struct service_definition *b);
bool service_has_path(const struct service_definition *d, const char *path); /* on a volume */

/* Digests of the options that should be the same on all machines.  They are too short to reveal a value. */
void service_options_digest(const struct service_definition *d,
			    char ret[SERVICE_OPTIONS_BYTES_MAX + 1]);
/* The next option that differs from another machine's digest, from *cursor = 0; NULL at the end. */
const char *service_options_next_difference(const struct service_definition *d, const char *other,
					    size_t *cursor);

/* What tells this boot of the machine from all others, and from a machine with the same name. */
MUST_CHECK int service_instance(char ret[SERVICE_INSTANCE_BYTES + 1], struct ts_error *error);

#endif
