/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/base/allow.h: who may use something: names in certificates, networks, users of this machine.
 *
 * A list is text: entries separated by commas.  "alice" is a certificate's name; "10.1.0.0/16",
 * "fd00::/8" and "10.0.0.7" are addresses over TCP; "uid:1000" is a user over a unix socket.  Any entry may
 * end in ":ro" to grant read-only access.
 */
#ifndef TS_BASE_ALLOW_H
#define TS_BASE_ALLOW_H

#include <stdbool.h>
#include <stdint.h>

#define ALLOW_BYTES_MAX 383u /* six entries of any length */
#define ALLOW_ENTRY_BYTES 64u
#define ALLOW_READ_ONLY ":ro"
/* The list of a site that has none.  Its last entry matches nobody, and tells it from an administrator's list. */
#define ALLOW_LOOPBACK_ONLY "127.0.0.0/8,::1,/"

enum allow_kind { ALLOW_BAD, ALLOW_NAME, ALLOW_NETWORK, ALLOW_UID };

/* The entry at *at, which moves behind it; false: there is none any more. */
bool allow_next(const char **at, char entry[ALLOW_ENTRY_BYTES]);
/* Remove the suffix ":ro" from an entry; true if it had one. */
bool allow_strip_read_only(char *entry);
/* Of two matching entries without suffix the higher decides: names and users, then longer prefixes. */
uint32_t allow_specificity(const char *entry);
enum allow_kind allow_kind(const char *entry);
/* The one spelling of an address or network: 10.1.0.7/16 is 10.1.0.0/16.  Other entries are copied. */
void allow_canonical(const char *entry, char ret[ALLOW_ENTRY_BYTES]);
/* A "name" such as 127.0.0.300 or 10.0.0.*.  New input is rejected; stored lists stay valid. */
bool allow_is_mistyped_address(const char *entry);
/* At most ALLOW_BYTES_MAX and every entry of a kind; an empty list is valid: everybody. */
bool allow_is_valid(const char *list);
/* The list that admits only root and this user. */
void allow_root_and_user(uint32_t uid, char ret[ALLOW_ENTRY_BYTES]);

/* Is `peer` ("10.0.0.1:999", "[::1]:999", "unix:pid=1,uid=0", as net_peer_name says it) in a network
 * or user of an entry?  False for names. */
bool allow_fits_peer(const char *entry, const char *peer);

enum allow_access { ALLOW_NO_ACCESS, ALLOW_READ, ALLOW_WRITE };
typedef bool allow_name_check(void *client, const char *name); /* its certificate has this name */
/* What a list grants to `peer`. */
enum allow_access allow_decide(const char *list, const char *peer, allow_name_check *is_named,
			       void *client);

#endif
