/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/config/config_check.c
 * Purpose.     The rules that concern more than one key, and the defaults that follow from others.
 * Invariants.  H1  ping * 6 <= lease: five pings may be lost before a lease ends.
 *              H2  peer_drop < lease: the primary's decision to go on without a silent peer comes
 *                  before that peer may take over.
 *              H3  grace >= 1.1 * lease: clocks may differ by a tenth in speed.
 *              H4  3 * heartbeat <= election, 2 * ping < peer_drop: one lost message is no failure.
 *              H6  Sites have the same numbers everywhere (config_site_id), also where members are not listed.
 *              H5  Nothing goes from site to site in the clear unless it stays on this machine or
 *                  `insecure: true` says so.
 *              H7  Files of the section tls that would fail a handshake fail here.
 *              H8  Members or an etcd cluster decide, never both.
 * Failure.     The first broken rule is told with the line of the key to change.
 */
#include "engine/config/config_check.h"

#include <stdio.h>
#include <string.h>

#include "engine/base/assert.h"
#include "engine/base/err.h"
#include "engine/base/rate_hours.h"
#include "engine/config/certs.h"
#include "engine/config/config_access.h"
#include "engine/config/config_stores.h"
#include "engine/config/socket_access.h"
#include "engine/quorum/fsm/roster.h"
#include "engine/os/posix/address.h"
#include "engine/os/posix/file.h"

static int check_places(const struct config *c, const struct config_notes *n, const char *list,
			const struct config_place *places, uint32_t count);
static int check_site(struct config *c, const struct config_notes *n);
static int check_members(const struct config *c, const struct config_notes *n);
static int check_etcd_begun(const struct config *c, const struct config_notes *n);
static int check_etcd(struct config *c, const struct config_notes *n);
static int check_quorum(struct config *c, const struct config_notes *n);
static int check_secrecy(const struct config *c, const struct config_notes *n);
static int check_certs(const struct config *c, const struct config_notes *n);
static int check_listeners(const struct config *c, const struct config_notes *n);
static void timers_fill(struct config_timers *t);
static int check_timers(const struct config_timers *t, const struct config_notes *n);
static int check_hang(struct config_timers *t, const struct config_notes *n);
static uint32_t line_of(const struct config_notes *n, const char *path, uint32_t index);
static int check_sockets(const struct config *c, const struct config_notes *n);
static int check_urls(const struct config *c, const struct config_notes *n);

int config_check(struct config *config, const struct config_notes *notes)
{
	int rc = check_etcd_begun(config, notes);

	if (rc == 0 && config->kind == CONFIG_SITE)
		rc = config_stores_check(config, notes);
	if (rc == 0 && config->kind == CONFIG_SITE)
		rc = check_site(config, notes);
	if (rc == 0)
		rc = check_etcd(config, notes);
	if (rc == 0)
		rc = check_quorum(config, notes);
	if (rc == 0)
		rc = check_secrecy(config, notes);
	if (rc == 0)
		rc = check_certs(config, notes);
	if (rc == 0)
		rc = config_access_check(config, notes);
	if (rc == 0)
		rc = check_listeners(config, notes);
	if (rc == 0 && config->kind == CONFIG_SITE)
		rc = check_sockets(config, notes);
	if (rc == 0)
		rc = check_urls(config, notes);
	timers_fill(&config->timers);
	if (line_of(notes, "timers.peer_wait", 0) != 0 &&
	    line_of(notes, "timers.peer_wait_reboot", 0) == 0)
		config->timers.peer_wait_reboot_ms = config->timers.peer_wait_ms;
	if (rc == 0)
		rc = check_timers(&config->timers, notes);
	if (config->kind == CONFIG_SITE && line_of(notes, "journal", 0) != 0 &&
	    line_of(notes, "journal_max", 0) == 0)
		config->journal_max_bytes = config_row_find("journal_max", config->kind)->max;
	config->memory_is_set = config->kind == CONFIG_SITE && line_of(notes, "memory", 0) != 0;
	return rc < 0 ? rc : check_hang(&config->timers, notes);
}

static uint32_t line_of(const struct config_notes *n, const char *path, uint32_t index)
{
	const struct config_row *row = config_row_find(path, n->kind);

	return row == NULL ? 0 : n->lines[config_row_index(row)][index];
}

static int find_place(const struct config_place *places, uint32_t count, const char *name)
{
	for (uint32_t i = 0; i < count; i++)
		if (strcmp(places[i].name, name) == 0)
			return (int)i;
	return -1;
}

/* --- sites and members --- */

static int check_places(const struct config *c, const struct config_notes *n, const char *list,
			const struct config_place *places, uint32_t count)
{
	char name_path[64], address_path[64];

	snprintf(name_path, sizeof(name_path), "%s.name", list);
	snprintf(address_path, sizeof(address_path), "%s.address", list);
	for (uint32_t i = 0; i < count; i++) {
		uint32_t name_line = line_of(n, name_path, i),
			 address_line = line_of(n, address_path, i);

		if (name_line == 0)
			return config_fail(n, address_line, name_path, "is missing in entry %u",
					   i + 1);
		if (address_line == 0)
			return config_fail(n, name_line, address_path,
					   "is missing in entry %u ('%s')", i + 1, places[i].name);
		for (uint32_t j = 0; j < i; j++) {
			if (strcmp(places[j].name, places[i].name) == 0)
				return config_fail(n, name_line, name_path, "'%s' is listed twice",
						   places[i].name);
			if (!places[i].retired && !places[j].retired &&
			    strcmp(places[j].address, places[i].address) == 0)
				return config_fail(n, address_line, address_path,
						   "%s is used by two entries", places[i].address);
		}
	}
	if (count > 0 && places != c->moved_sites && find_place(places, count, c->name) < 0 &&
	    (places == c->sites || c->kind == CONFIG_WITNESS || c->sites[c->site_self].async))
		return config_fail(
			n, line_of(n, name_path, 0), list,
			"this machine's name '%s' is not listed; add it, or correct '%s'", c->name,
			c->kind == CONFIG_SITE ? "site" : "name");
	return 0;
}

static int check_join(struct config *c, const struct config_notes *n)
{
	uint32_t line = line_of(n, "join", 0);

	if (c->site_count == 0 && c->replication_listen[0] == '\0')
		return config_fail(n, line, "replication.listen", "is required with 'join: true'");
	if (c->etcd_endpoint_count != 0 && c->etcd_prefix[0] == '\0')
		return config_fail(n, line, "quorum.etcd.prefix",
				   "is required with 'join: true'; 'twinshored --check' at an "
				   "existing site prints it");
	if (c->etcd_endpoint_count == 0 && c->quorum_listen[0] == '\0' && !config_is_listed_member(c))
		return config_fail(n, line, "quorum.listen",
				   "is required with 'join: true', unless the cluster uses quorum.etcd");
	if (c->site_count != 0)
		return 0;
	memcpy(c->sites[0].name, c->name, sizeof(c->name));
	memcpy(c->sites[0].address, c->replication_listen, CONFIG_ADDRESS_BYTES);
	c->site_count = 1;
	return 0;
}

/* A site that has moved listens at its new addresses by default. */
static int check_moved_sites(struct config *c, const struct config_notes *n)
{
	int self = find_place(c->moved_sites, c->moved_site_count, c->name);

	if (self >= 0 && c->replication_listen[0] == '\0')
		memcpy(c->replication_listen, c->moved_sites[self].address, CONFIG_ADDRESS_BYTES);
	if (self >= 0 && c->quorum_listen[0] == '\0' && config_has_member(c))
		memcpy(c->quorum_listen, c->moved_sites[self].quorum_address, CONFIG_ADDRESS_BYTES);
	return check_places(c, n, "moved_sites[]", c->moved_sites, c->moved_site_count);
}

static int check_bandwidth(const struct config *c, const struct config_notes *n)
{
	uint16_t minutes[2];
	uint64_t bytes_s;

	if (c->bandwidth[0] == '\0' || quantity_is_off(c->bandwidth) ||
	    quantity_is_unlimited(c->bandwidth) ||
	    (rate_hours_parse(c->bandwidth, &bytes_s, minutes) == 0 && bytes_s >= 1024 &&
	     bytes_s <= 1ull << 40))
		return 0;
	return config_fail(n, line_of(n, "replication.bandwidth", 0), "replication.bandwidth",
			   "invalid value '%.40s': expected off, or 1KiB/s to 1TiB/s with optional "
			   "hours, as in 50MiB/s@08:00-18:00",
			   c->bandwidth);
}

static int check_site(struct config *c, const struct config_notes *n)
{
	int rc = check_places(c, n, "sites[]", c->sites, c->site_count);

	if (rc == 0)
		rc = check_moved_sites(c, n);
	if (rc == 0)
		rc = check_bandwidth(c, n);
	if (rc == 0 && c->join)
		rc = check_join(c, n);
	if (rc < 0)
		return rc;
	if (c->site_count == 1 && !c->join)
		return config_fail(
			n, line_of(n, "sites[].name", 0), "sites[]",
			"has only one entry; list every site, or remove 'sites' and 'quorum' for "
			"a standalone site");
	if (c->site_count == 0) {
		const char *extra = c->member_count > 0		       ? "quorum.members[].name"
				    : c->moved_site_count > 0	       ? "moved_sites[].name"
				    : c->etcd_endpoint_count > 0       ? "quorum.etcd.endpoints[]"
				    : c->quorum_listen[0] != '\0'      ? "quorum.listen"
				    : c->state[0] != '\0'	       ? "quorum.state"
				    : c->replication_listen[0] != '\0' ? "replication.listen"
								       : NULL;

		if (extra != NULL)
			return config_fail(n, line_of(n, extra, 0), extra,
					   "requires 'sites'; remove it for a standalone site");
		return 0;
	}
	c->site_self = (uint32_t)find_place(c->sites, c->site_count, c->name);
	if (c->sites[c->site_self].retired)
		return config_fail(n, line_of(n, "sites[].retired", c->site_self),
				   "sites[].retired",
				   "is true for this site; set it only at the sites that remain");
	if (c->replication_listen[0] == '\0')
		memcpy(c->replication_listen, c->sites[c->site_self].address, CONFIG_ADDRESS_BYTES);
	return c->join ? 0 : check_members(c, n);
}

static uint32_t sync_count(const struct config *c)
{
	uint32_t count = 0;

	for (uint32_t i = 0; i < c->site_count; i++)
		count += !c->sites[i].async;
	return count;
}

/* H6 */
static int check_members(const struct config *c, const struct config_notes *n)
{
	bool distant = false, followers = false;
	uint32_t place = 0, voters = 0;

	if (sync_count(c) == 0)
		return config_fail(n, line_of(n, "sites[].async", 0), "sites[].async",
				   "is true for every site; at least one site must not be async");
	if (c->member_count == 0 && c->etcd_endpoint_count == 0 && !c->sites[c->site_self].async &&
	    sync_count(c) > 1)
		return config_fail(
			n, line_of(n, "sites[].name", 0), "quorum.members[]",
			"is required for synchronous replication; list every site and a witness, "
			"or set 'async: true' for all sites but one");
	if (c->member_count == 0)
		return 0;
	for (uint32_t i = 0; i < c->site_count; i++) {
		distant = distant || config_site_is_distant(c, i);
		voters += find_place(c->members, c->member_count, c->sites[i].name) >= 0;
		followers |= config_site_id(c, i) >= ROSTER_FIRST_ID;
	}
	/* Most likely a misspelled name, which would silently turn a site into a follower. */
	for (uint32_t i = 0; voters < 2 && i < c->site_count; i++)
		if (!c->sites[i].async &&
		    find_place(c->members, c->member_count, c->sites[i].name) < 0)
			return config_fail(
				n, line_of(n, "quorum.members[].name", 0), "quorum.members[]",
				"site '%s' is not listed; at least two sites must be members",
				c->sites[i].name);
	for (uint32_t i = 0; distant && !followers && i < c->site_count; i++)
		if (!c->sites[i].async && strcmp(c->members[place++].name, c->sites[i].name) != 0)
			return config_fail(
				n, line_of(n, "quorum.members[].name", place - 1),
				"quorum.members[]",
				"entry %u is '%s' but must be '%s'; with an async site, list the "
				"synchronous sites first, in the order of 'sites'",
				place, c->members[place - 1].name, c->sites[i].name);
	return 0;
}

bool config_site_is_distant(const struct config *c, uint32_t index)
{
	if (c->sites[index].id != 0 || c->join)
		return c->sites[index].distant;
	return c->sites[index].async &&
	       find_place(c->members, c->member_count, c->sites[index].name) < 0;
}

uint32_t config_site_id(const struct config *c, uint32_t index)
{
	int member = find_place(c->members, c->member_count, c->sites[index].name);
	uint32_t place = 1;

	assert(index < c->site_count);
	if (c->sites[index].id != 0)
		return c->sites[index].id;
	if (member >= 0)
		return (uint32_t)member + 1;
	if (index >= SMALL_CLUSTER_SITES || (c->member_count != 0 && !c->sites[index].async))
		return ROSTER_FIRST_ID + index;
	if (c->sites[index].async)
		return CONFIG_DISTANT_ID + index + 1;
	for (uint32_t i = 0; i < index; i++)
		place += !c->sites[i].async;
	return place;
}

bool config_has_member(const struct config *c)
{
	return c->member_count != 0 || (c->join && c->etcd_endpoint_count == 0);
}

bool config_is_listed_member(const struct config *c)
{
	return find_place(c->members, c->member_count, c->name) >= 0;
}

void config_quorum_address(const struct config *c, uint32_t index, char ret[CONFIG_ADDRESS_BYTES])
{
	const struct config_place *site = &c->sites[index];
	int member = find_place(c->members, c->member_count, site->name);
	const char *port = strrchr(site->address, ':');

	memset(ret, 0, CONFIG_ADDRESS_BYTES);
	if (member >= 0)
		memcpy(ret, c->members[member].address, CONFIG_ADDRESS_BYTES);
	else if (config_has_member(c) && site->quorum_address[0] != '\0')
		memcpy(ret, site->quorum_address, CONFIG_ADDRESS_BYTES);
	else if (config_has_member(c) && port != NULL)
		snprintf(ret, CONFIG_ADDRESS_BYTES, "%.*s:%u", (int)(port - site->address),
			 site->address,
			 (unsigned)config_row_find("quorum.listen", CONFIG_SITE)->min);
}

uint32_t config_journal_percent(const struct config *c, uint64_t store_bytes)
{
	uint64_t bytes = c->journal.bytes, most = config_row_find("journal", c->kind)->max;
	uint64_t share = bytes < store_bytes ? (bytes * 100 + store_bytes - 1) / store_bytes : most;

	if (bytes == 0)
		return c->journal.percent;
	return (uint32_t)(share < most ? share : most);
}

/* The folder "quorum" beside a store that is a file. */
static int state_default(struct config *c, const struct config_notes *n)
{
	size_t bytes = (size_t)(strrchr(c->store, '/') - c->store) + 1;

	if (c->state[0] != '\0')
		return 0;
	if (strncmp(c->store, "/dev/", 5) == 0 && strncmp(c->store, "/dev/shm/", 9) != 0)
		return config_fail(
			n, line_of(n, "quorum.members[].name", 0), "quorum.state",
			"is required when the store is a block device; use a directory on "
			"another disk");
	if (bytes + strlen("quorum") >= sizeof(c->state))
		return config_fail(
			n, line_of(n, "store", 0), "quorum.state",
			"is required because the store's path is too long for the default");
	memcpy(c->state, c->store, bytes);
	memcpy(c->state + bytes, "quorum", sizeof("quorum"));
	return 0;
}

/* --- an etcd cluster in the place of members --- */

/* The names of the sites that decide: nobody else's keys begin with them by accident. */
static void prefix_default(struct config *c)
{
	size_t at = (size_t)snprintf(c->etcd_prefix, sizeof(c->etcd_prefix), "/twinshore/");

	for (uint32_t i = 0; i < c->site_count && i < SMALL_CLUSTER_SITES && at < sizeof(c->etcd_prefix); i++)
		if (!c->sites[i].async)
			at += (size_t)snprintf(c->etcd_prefix + at, sizeof(c->etcd_prefix) - at,
					       "%s%s", c->etcd_prefix[at - 1] == '/' ? "" : ",",
					       c->sites[i].name);
}

static void prefix_resolve(struct config *c)
{
	char given[sizeof(c->etcd_prefix)];

	memcpy(given, c->etcd_prefix, sizeof(given));
	prefix_default(c);
	c->etcd_prefix_is_default = !c->join && (given[0] == '\0' || strcmp(given, c->etcd_prefix) == 0);
	if (!c->etcd_prefix_is_default)
		memcpy(c->etcd_prefix, given, sizeof(given));
}

/* Whether they are good, the first connection tells. */
static int check_etcd_files(const struct config *c, const struct config_notes *n)
{
	const char *const files[] = {c->etcd_ca, c->etcd_cert, c->etcd_key, c->etcd_password_file};
	static const char *const paths[] = {"quorum.etcd.ca", "quorum.etcd.cert", "quorum.etcd.key",
					    "quorum.etcd.password_file"};

	for (uint32_t i = 0; i < ARRAY_COUNT(files) && !n->elsewhere; i++) {
		char first[1];
		int rc = files[i][0] == '\0' ? 0 : file_read(files[i], first, sizeof(first));

		if (rc < 0 && rc != -ERR_TOO_BIG)
			return config_fail(n, line_of(n, paths[i], 0), paths[i], "%s: %s", files[i],
					   rc == -ERR_NOT_FOUND ? "no such file" : err_text(rc));
	}
	if ((c->etcd_cert[0] == '\0') != (c->etcd_key[0] == '\0'))
		return config_fail(n, 0, paths[c->etcd_cert[0] == '\0' ? 1 : 2],
				   "is missing; cert and key must be set together");
	if ((c->etcd_user[0] == '\0') != (c->etcd_password_file[0] == '\0'))
		return config_fail(n, 0, c->etcd_user[0] == '\0' ? "quorum.etcd.user" : paths[3],
				   "is missing; user and password_file must be set together");
	return 0;
}

static int check_etcd_endpoints(const struct config *c, const struct config_notes *n)
{
	static const char path[] = "quorum.etcd.endpoints[]";

	for (uint32_t i = 0; i < c->etcd_endpoint_count; i++) {
		const char *host = strstr(c->etcd_endpoints[i], "://") + 3;
		struct address a;

		for (uint32_t k = 0; k < i; k++)
			if (strcmp(c->etcd_endpoints[k], c->etcd_endpoints[i]) == 0)
				return config_fail(n, line_of(n, path, i), path,
						   "%s is listed twice", c->etcd_endpoints[i]);
		if (strncmp(c->etcd_endpoints[i], "https:", 6) != 0 && !c->insecure &&
		    (address_parse(host, &a) < 0 || !address_is_loopback(&a)))
			return config_fail(
				n, line_of(n, path, i), path,
				"%s would be unencrypted; use https://, or set 'insecure: true' "
				"on a trusted network",
				c->etcd_endpoints[i]);
	}
	return 0;
}

/* The section is written, but not what it is about. */
static int check_etcd_begun(const struct config *c, const struct config_notes *n)
{
	static const char *const keys[] = {"quorum.etcd.prefix", "quorum.etcd.ca",
					   "quorum.etcd.cert",	 "quorum.etcd.key",
					   "quorum.etcd.user",	 "quorum.etcd.password_file"};

	for (uint32_t i = 0; c->etcd_endpoint_count == 0 && i < ARRAY_COUNT(keys); i++)
		if (line_of(n, keys[i], 0) != 0)
			return config_fail(n, line_of(n, keys[i], 0), "quorum.etcd.endpoints[]",
					   "is missing; list the members of the etcd cluster");
	return 0;
}

/* H8 */
static int check_etcd(struct config *c, const struct config_notes *n)
{
	static const char *const own[] = {"quorum.members[].name", "quorum.listen", "quorum.state"};
	int rc;

	if (c->etcd_endpoint_count == 0)
		return 0;
	for (uint32_t i = 0; i < ARRAY_COUNT(own); i++)
		if (line_of(n, own[i], 0) != 0)
			return config_fail(
				n, line_of(n, own[i], 0), own[i],
				"cannot be combined with quorum.etcd; remove one of them");
	if (config_site_is_distant(c, c->site_self))
		return config_fail(n, line_of(n, "quorum.etcd.endpoints[]", 0), "quorum.etcd",
				   "is not used at an async site; remove it");
	prefix_resolve(c);
	rc = check_etcd_endpoints(c, n);
	return rc < 0 ? rc : check_etcd_files(c, n);
}

static bool is_retired(const struct config *c, const char *name)
{
	int at = find_place(c->sites, c->site_count, name);

	return at >= 0 && c->sites[at].retired;
}

/* The default quorum address of a site without a vote is ambiguous if sites share a host. */
static int check_followers(const struct config *c, const struct config_notes *n)
{
	char address[CONFIG_ADDRESS_BYTES], other[CONFIG_ADDRESS_BYTES];

	for (uint32_t i = 0; i < c->site_count && !c->join; i++) {
		if (c->sites[i].async || find_place(c->members, c->member_count, c->sites[i].name) >= 0)
			continue;
		config_quorum_address(c, i, address);
		for (uint32_t k = 0; k < i + c->member_count; k++) {
			const struct config_place *p = k < i ? &c->sites[k] : &c->members[k - i];

			memcpy(other, p->address, sizeof(other));
			if (k < i)
				config_quorum_address(c, k, other);
			if (!p->async && strcmp(address, other) == 0 && !c->sites[i].retired &&
			    !is_retired(c, p->name))
				return config_fail(n, line_of(n, "sites[].name", i), "sites[].quorum_address",
						   "'%s' and '%s' both use %s; set another one for '%s'",
						   p->name, c->sites[i].name, address, c->sites[i].name);
		}
	}
	return 0;
}

static int check_quorum(struct config *c, const struct config_notes *n)
{
	int rc = check_places(c, n, "quorum.members[]", c->members, c->member_count);
	uint32_t line = line_of(n, "quorum.members[].name", 0);

	if (rc < 0)
		return rc;
	if (c->member_count == 0 && c->kind == CONFIG_WITNESS)
		return config_fail(n, 0, "quorum.members[]",
				   "is missing; list every site and this witness");
	if (c->member_count == 0)
		return config_has_member(c) ? state_default(c, n) : 0;
	if (c->member_count < 3 || c->member_count % 2 == 0)
		return config_fail(
			n, line, "quorum.members[]",
			"has %u entries but needs 3, 5 or 7 to keep a majority after a failure; "
			"add a witness",
			c->member_count);
	c->member_self = (uint32_t)find_place(c->members, c->member_count, c->name);
	if (c->quorum_listen[0] == '\0' && !config_is_listed_member(c))
		config_quorum_address(c, c->site_self, c->quorum_listen);
	else if (c->quorum_listen[0] == '\0')
		memcpy(c->quorum_listen, c->members[c->member_self].address, CONFIG_ADDRESS_BYTES);
	rc = check_followers(c, n);
	return rc == 0 && c->kind == CONFIG_SITE ? state_default(c, n) : rc;
}

/* --- addresses --- */

static bool stays_here(const char *text)
{
	struct address a;

	return text[0] == '\0' || (address_parse(text, &a) == 0 && address_is_loopback(&a));
}

static int secrecy_fail(const struct config_notes *n, const char *path, uint32_t index,
			const char *address)
{
	return config_fail(
		n, line_of(n, path, index), path,
		"traffic to %s would be unencrypted; add a 'tls' section (see 'twinshore "
		"pki'), or set 'insecure: true' on a trusted network",
		address);
}

/* H5 */
static int check_secrecy(const struct config *c, const struct config_notes *n)
{
	if (c->insecure || c->tls_ca[0] != '\0')
		return 0;
	for (uint32_t i = 0; i < c->site_count; i++)
		if (!stays_here(c->sites[i].address) && line_of(n, "sites[].address", i) != 0)
			return secrecy_fail(n, "sites[].address", i, c->sites[i].address);
	for (uint32_t i = 0; i < c->site_count; i++)
		if (!stays_here(c->sites[i].quorum_address))
			return secrecy_fail(n, "sites[].quorum_address", i, c->sites[i].quorum_address);
	for (uint32_t i = 0; i < c->member_count; i++)
		if (!stays_here(c->members[i].address))
			return secrecy_fail(n, "quorum.members[].address", i,
					    c->members[i].address);
	for (uint32_t i = 0; i < c->moved_site_count; i++) {
		const struct config_place *p = &c->moved_sites[i];

		if (!stays_here(p->address))
			return secrecy_fail(n, "moved_sites[].address", i, p->address);
		if (!stays_here(p->quorum_address))
			return secrecy_fail(n, "moved_sites[].quorum_address", i,
					    p->quorum_address);
	}
	for (uint32_t i = 0; i < c->contact_count; i++)
		if (!stays_here(c->contacts[i]))
			return secrecy_fail(n, "quorum.contacts[]", i, c->contacts[i]);
	if (!stays_here(c->replication_listen))
		return secrecy_fail(n, "replication.listen", 0, c->replication_listen);
	if (!stays_here(c->quorum_listen))
		return secrecy_fail(n, "quorum.listen", 0, c->quorum_listen);
	return 0;
}

/* H7 */
static int check_certs(const struct config *c, const struct config_notes *n)
{
	static const char *const paths[IDENTITY_PARTS] = {"tls.ca", "tls.cert", "tls.key"};
	struct identity_fault fault;
	struct identity *identity;
	uint32_t count = 0;

	for (uint32_t i = 0; i < IDENTITY_PARTS; i++)
		count += line_of(n, paths[i], 0) != 0;
	for (uint32_t i = 0; count > 0 && i < IDENTITY_PARTS; i++)
		if (line_of(n, paths[i], 0) == 0)
			return config_fail(
				n, 0, paths[i],
				"is missing; the 'tls' section requires ca, cert and key");
	if (count == 0 && c->nbd_tls != CONFIG_TLS_OFF)
		return config_fail(
			n, line_of(n, "nbd.tls", 0), "nbd.tls",
			"requires a certificate; add a 'tls' section (see 'twinshore pki')");
	if (count == 0 || n->elsewhere)
		return 0;
	if (certs_load(c,
		       c->site_count > 0 || c->kind == CONFIG_WITNESS ? IDENTITY_LINK
								      : IDENTITY_NBD,
		       &identity, &fault) < 0)
		return config_fail(n, line_of(n, paths[fault.part], 0), paths[fault.part], "%s",
				   fault.text);
	identity_close(&identity);
	return 0;
}

/* Two listeners of one process on one address cannot be. */
static int check_listeners(const struct config *c, const struct config_notes *n)
{
	const char *addresses[CONFIG_LISTEN_MAX + 4], *paths[CONFIG_LISTEN_MAX + 4];
	uint32_t indexes[CONFIG_LISTEN_MAX + 4] = {0}, count = 0;

	addresses[count] = c->replication_listen;
	paths[count++] = "replication.listen";
	addresses[count] = c->quorum_listen;
	paths[count++] = "quorum.listen";
	addresses[count] = c->metrics_listen;
	paths[count++] = "metrics.listen";
	addresses[count] = c->admin_listen;
	paths[count++] = "admin_listen";
	for (uint32_t i = 0; i < c->nbd_listen_count; i++) {
		indexes[count] = i;
		addresses[count] = c->nbd_listen[i];
		paths[count++] = "nbd.listen[]";
	}
	for (uint32_t i = 0; i < count; i++)
		for (uint32_t j = 0; j < i; j++) {
			const char *a = addresses[i], *b = addresses[j];

			a += strncmp(a, "tcp:", 4) == 0 ? 4 : 0;
			b += strncmp(b, "tcp:", 4) == 0 ? 4 : 0;
			if (a[0] != '\0' && strcmp(a, b) == 0)
				return config_fail(n, line_of(n, paths[i], indexes[i]), paths[i],
						   "%s is already used by %s", a, paths[j]);
		}
	return 0;
}

static int check_socket(const struct config_socket *s, const char *group_key, const char *mode_key,
			const struct config_notes *n)
{
	if (!n->elsewhere && !socket_access_group_exists(s->group))
		return config_fail(n, line_of(n, group_key, 0), group_key,
				   "group '%s' does not exist; create it with groupadd", s->group);
	if (socket_access_mode(s->mode) < 0)
		return config_fail(n, line_of(n, mode_key, 0), mode_key,
				   "invalid mode '%s': expected octal permissions such as 0660",
				   s->mode);
	return 0;
}

static int check_sockets(const struct config *c, const struct config_notes *n)
{
	int rc = check_socket(&c->admin_socket, "admin_group", "admin_mode", n);

	return rc < 0 ? rc : check_socket(&c->nbd_socket, "nbd.socket_group", "nbd.socket_mode", n);
}

static bool is_http_url(const char *url)
{
	size_t scheme = strncmp(url, "https://", 8) == 0 ? 8 : strncmp(url, "http://", 7) == 0 ? 7 : 0;

	return scheme != 0 && strchr("/?#", url[scheme]) == NULL && strchr(url, ' ') == NULL;
}

static int check_urls(const struct config *c, const struct config_notes *n)
{
	const struct config_webhook *w = &c->webhook;

	if (w->url[0] == '\0' && (w->token_file[0] != '\0' || w->ca[0] != '\0'))
		return config_fail(n, 0, "webhook.url", "is missing in the 'webhook' section");
	if (w->url[0] != '\0' && !is_http_url(w->url))
		return config_fail(n, line_of(n, "webhook.url", 0), "webhook.url",
				   "is not a URL such as https://alerts.example.com/twinshore");
	for (uint32_t i = 0; i < c->link_count; i++)
		if (c->links[i].name[0] == '\0' || !is_http_url(c->links[i].url))
			return config_fail(n, line_of(n, "metrics.links[].url", i), "metrics.links[]",
					   "entry %u needs a name and a URL such as http://west:9780/", i + 1);
	return 0;
}

/* --- timers --- */

static void fill(uint32_t *value, uint32_t preset)
{
	if (*value == 0)
		*value = preset;
}

static void timers_fill(struct config_timers *t)
{
	static const struct config_timers presets[] = {
		[CONFIG_PRESET_DEFAULT] = {.heartbeat_ms = 100,
					   .election_ms = 500,
					   .ping_ms = 100,
					   .peer_drop_ms = 600,
					   .lease_ms = 800},
		[CONFIG_PRESET_TUNED] = {.heartbeat_ms = 30,
					 .election_ms = 150,
					 .ping_ms = 40,
					 .peer_drop_ms = 200,
					 .lease_ms = 300},
		[CONFIG_PRESET_FAR] = {.heartbeat_ms = 250,
				       .election_ms = 1500,
				       .ping_ms = 200,
				       .peer_drop_ms = 1500,
				       .lease_ms = 2000},
	};
	const struct config_timers *preset;

	assert(t->preset < ARRAY_COUNT(presets));
	preset = &presets[t->preset];
	fill(&t->heartbeat_ms, preset->heartbeat_ms);
	fill(&t->election_ms, preset->election_ms);
	fill(&t->ping_ms, preset->ping_ms);
	fill(&t->peer_drop_ms, preset->peer_drop_ms);
	fill(&t->lease_ms, preset->lease_ms);
	fill(&t->peer_slow_ms, t->peer_drop_ms / 2);
	t->grace_ms = (t->lease_ms * 11 + 9) / 10; /* H3 */
}

static int timer_fail(const struct config_notes *n, const char *path, const char *other,
		      uint32_t value_ms, const char *rule)
{
	uint32_t line = line_of(n, path, 0);

	if (line == 0)
		line = line_of(n, other, 0);
	return config_fail(n, line, path, "%u ms is invalid: %s; change %s or %s", value_ms, rule,
			   path, other);
}

/* A disk that does not answer is no hang, but a call may wait for it. */
static int check_hang(struct config_timers *t, const struct config_notes *n)
{
	if (line_of(n, "timers.hang", 0) == 0 && t->hang_ms != 0 &&
	    t->hang_ms < 2 * t->disk_stall_ms)
		t->hang_ms = 2 * t->disk_stall_ms;
	if (t->hang_ms != 0 && t->hang_ms <= t->disk_stall_ms)
		return timer_fail(n, "timers.hang", "timers.disk_stall", t->hang_ms,
				  "hang must be longer than disk_stall");
	return 0;
}

static int check_timers(const struct config_timers *t, const struct config_notes *n)
{
	if (t->election_ms < 3 * t->heartbeat_ms)
		return timer_fail(n, "timers.election", "timers.heartbeat", t->election_ms,
				  "election must be at least 3 times heartbeat"); /* H4 */
	if (t->ping_ms * 6 > t->lease_ms)
		return timer_fail(n, "timers.ping", "timers.lease", t->ping_ms,
				  "lease must be at least 6 times ping"); /* H1 */
	if (t->peer_drop_ms >= t->lease_ms)
		return timer_fail(n, "timers.peer_drop", "timers.lease", t->peer_drop_ms,
				  "peer_drop must be shorter than lease"); /* H2 */
	if (t->peer_drop_ms <= 2 * t->ping_ms)
		return timer_fail(n, "timers.peer_drop", "timers.ping", t->peer_drop_ms,
				  "peer_drop must be more than twice ping"); /* H4 */
	if (t->disk_stall_ms <= t->lease_ms)
		return timer_fail(n, "timers.disk_stall", "timers.lease", t->disk_stall_ms,
				  "disk_stall must be longer than lease");
	return 0;
}
