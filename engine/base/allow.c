/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/base/allow.c
 * Purpose.     Lists of who may: read, checked, compared with an address.
 * Invariants.  L1  An IPv4 address that came over an IPv6 socket (::ffff:a.b.c.d) is the IPv4 address.
 *              L2  What cannot be read fits nobody.
 */
#include "engine/base/allow.h"

#include <arpa/inet.h>
#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct ip {
	uint32_t bits; /* 32 or 128; 0: none */
	uint8_t b[16];
};

/* Stored lists may contain leading zeros ("010.0.0.1", decimal), which inet_pton() rejects. */
static void strip_leading_zeros(const char *text, char *ret)
{
	bool starts_number = true;

	for (; *text != '\0'; text++) {
		if (starts_number && *text == '0' && isdigit((unsigned char)text[1]))
			continue;
		starts_number = *text == '.' || *text == ':';
		*ret++ = *text;
	}
	*ret = '\0';
}

static struct ip ip_parse(const char *text)
{
	static const uint8_t mapped[12] = {[10] = 0xff, 0xff};
	char plain[ALLOW_ENTRY_BYTES];
	struct ip ip = {0};

	if (strlen(text) >= sizeof(plain))
		return ip;
	strip_leading_zeros(text, plain);
	if (inet_pton(AF_INET, plain, ip.b) == 1)
		ip.bits = 32;
	else if (inet_pton(AF_INET6, plain, ip.b) == 1)
		ip.bits = 128;
	if (ip.bits == 128 && memcmp(ip.b, mapped, sizeof(mapped)) == 0) { /* L1 */
		memmove(ip.b, ip.b + 12, 4);
		ip.bits = 32;
	}
	return ip;
}

/* "10.1.0.0/16"; without a length it is one address.  bits 0: it is none. */
static struct ip network_parse(const char *entry, uint32_t *ret_length)
{
	char host[ALLOW_ENTRY_BYTES];
	const char *slash = strchr(entry, '/');
	size_t n = slash != NULL ? (size_t)(slash - entry) : strlen(entry);
	struct ip ip = {0};
	char *end;

	if (n >= sizeof(host))
		return ip;
	memcpy(host, entry, n);
	host[n] = '\0';
	ip = ip_parse(host);
	*ret_length = ip.bits;
	if (slash == NULL || ip.bits == 0)
		return ip;
	*ret_length = (uint32_t)strtoul(slash + 1, &end, 10);
	if (slash[1] < '0' || slash[1] > '9' || *end != '\0' || end - slash > 4 ||
	    *ret_length > ip.bits)
		ip.bits = 0;
	return ip;
}

bool allow_next(const char **at, char entry[ALLOW_ENTRY_BYTES])
{
	size_t n = strcspn(*at, ",");

	if (**at == '\0')
		return false;
	entry[0] = '\0'; /* L2 */
	if (n < ALLOW_ENTRY_BYTES) {
		memcpy(entry, *at, n);
		entry[n] = '\0';
	}
	*at += n + ((*at)[n] == ',');
	return true;
}

bool allow_strip_read_only(char *entry)
{
	char *suffix = strrchr(entry, ':');

	if (suffix == NULL || strcmp(suffix, ALLOW_READ_ONLY) != 0)
		return false;
	*suffix = '\0';
	return true;
}

void allow_canonical(const char *entry, char ret[ALLOW_ENTRY_BYTES])
{
	uint32_t length = 0;
	struct ip ip = network_parse(entry, &length);
	char host[INET6_ADDRSTRLEN];

	for (uint32_t bit = length; bit < ip.bits; bit++)
		ip.b[bit / 8] &= (uint8_t) ~(0x80u >> bit % 8);
	if (ip.bits == 0 ||
	    inet_ntop(ip.bits == 32 ? AF_INET : AF_INET6, ip.b, host, sizeof(host)) == NULL)
		snprintf(ret, ALLOW_ENTRY_BYTES, "%s", entry);
	else if (length == ip.bits)
		snprintf(ret, ALLOW_ENTRY_BYTES, "%s", host);
	else
		snprintf(ret, ALLOW_ENTRY_BYTES, "%s/%u", host, length);
}

uint32_t allow_specificity(const char *entry)
{
	uint32_t length = 0;

	return network_parse(entry, &length).bits != 0 ? length : UINT32_MAX;
}

void allow_root_and_user(uint32_t uid, char ret[ALLOW_ENTRY_BYTES])
{
	snprintf(ret, ALLOW_ENTRY_BYTES, uid != 0 ? "uid:0,uid:%u" : "uid:%u", uid);
}

static enum allow_kind client_kind(const char *entry)
{
	uint32_t length;

	if (strncmp(entry, "uid:", 4) == 0)
		return entry[4] != '\0' && strlen(entry + 4) <= 10 &&
				       strspn(entry + 4, "0123456789") == strlen(entry + 4)
			       ? ALLOW_UID
			       : ALLOW_BAD;
	if (network_parse(entry, &length).bits != 0)
		return ALLOW_NETWORK;
	if (entry[0] == '\0' || strpbrk(entry, "/:") != NULL || strlen(entry) >= ALLOW_ENTRY_BYTES)
		return ALLOW_BAD;
	for (const char *c = entry; *c != '\0'; c++)
		if (*c <= ' ' || *c > '~' || *c == '"' || *c == '\\')
			return ALLOW_BAD;
	return ALLOW_NAME;
}

enum allow_kind allow_kind(const char *entry)
{
	char client[ALLOW_ENTRY_BYTES];

	if (strlen(entry) >= sizeof(client))
		return ALLOW_BAD;
	memcpy(client, entry, strlen(entry) + 1);
	allow_strip_read_only(client);
	return client_kind(client);
}

bool allow_is_mistyped_address(const char *entry)
{
	return allow_kind(entry) == ALLOW_NAME && strpbrk(entry, ".*") != NULL &&
	       strspn(entry, "0123456789.*-") == strcspn(entry, ":");
}

bool allow_is_valid(const char *list)
{
	size_t bytes = strnlen(list, ALLOW_BYTES_MAX + 1);
	char entry[ALLOW_ENTRY_BYTES];

	if (bytes > ALLOW_BYTES_MAX || (bytes > 0 && list[bytes - 1] == ','))
		return false;
	while (allow_next(&list, entry))
		if (allow_kind(entry) == ALLOW_BAD)
			return false;
	return true;
}

bool allow_fits_peer(const char *entry, const char *peer)
{
	char host[ALLOW_ENTRY_BYTES];
	const char *begin = peer[0] == '[' ? peer + 1 : peer;
	size_t n = strcspn(begin, peer[0] == '[' ? "]" : ":");
	uint32_t length = 0, at = 0;
	struct ip net, ip;

	if (strncmp(entry, "uid:", 4) == 0) {
		const char *uid = strstr(peer, ",uid=");

		return strncmp(peer, "unix:", 5) == 0 && uid != NULL &&
		       strcmp(uid + 5, entry + 4) == 0;
	}
	if (n >= sizeof(host))
		return false;
	memcpy(host, begin, n);
	host[n] = '\0';
	net = network_parse(entry, &length);
	ip = ip_parse(host);
	if (net.bits == 0 || net.bits != ip.bits)
		return false;
	for (; length >= 8; length -= 8, at++)
		if (net.b[at] != ip.b[at])
			return false;
	return length == 0 || (net.b[at] ^ ip.b[at]) >> (8 - length) == 0;
}

/* The most specific matching entry decides; of equals, a read-only one.  Only the daemon writes "!NAME", a refusal. */
enum allow_access allow_decide(const char *list, const char *peer, allow_name_check *is_named,
			       void *client)
{
	enum allow_access access = ALLOW_NO_ACCESS;
	bool local = strncmp(peer, "unix", 4) == 0, names_users = false;
	char entry[ALLOW_ENTRY_BYTES];
	uint32_t best = 0;

	if (list[0] == '\0')
		return ALLOW_WRITE;
	while (allow_next(&list, entry)) {
		bool read_only = allow_strip_read_only(entry);
		uint32_t rank = allow_specificity(entry);
		bool matches = allow_kind(entry) == ALLOW_NAME ? is_named(client, entry)
							       : allow_fits_peer(entry, peer);

		if (entry[0] == '!' && is_named(client, entry + 1))
			return ALLOW_NO_ACCESS;
		names_users |= allow_kind(entry) == ALLOW_UID;
		if (matches &&
		    (access == ALLOW_NO_ACCESS || rank > best || (rank == best && read_only))) {
			access = read_only ? ALLOW_READ : ALLOW_WRITE;
			best = rank;
		}
	}
	return access == ALLOW_NO_ACCESS && local && !names_users ? ALLOW_WRITE : access;
}
