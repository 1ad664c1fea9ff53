/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/os/posix/address.c
 * Purpose.     Text to socket addresses and back, in one place for the net port, the configuration
 *              and messages.
 * Failure.     Text from outside is checked character by character; a wrong one is -ERR_INVALID.
 */
#include "engine/os/posix/address.h"

#include <arpa/inet.h>
#include <errno.h>
#include <ifaddrs.h>
#include <netdb.h>
#include <netinet/in.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "engine/base/allow.h"
#include "engine/base/assert.h"
#include "engine/base/err.h"

_Static_assert(sizeof(struct sockaddr_storage) <= sizeof(((struct address_socket *)NULL)->storage),
	       "every socket address fits");

static int parse_host_port(const char *text, struct address *a);
static bool host_is_numeric(const char *host);

int address_parse(const char *text, struct address *ret_address)
{
	struct address a;

	memset(&a, 0, sizeof(a));
	if (strlen(text) > ADDRESS_BYTES_MAX)
		return -ERR_INVALID;
	if (strncmp(text, "unix:", 5) == 0) {
		text += 5;
		if (text[0] != '/' || strlen(text) > ADDRESS_UNIX_BYTES_MAX)
			return -ERR_INVALID;
		a.is_unix = true;
		a.numeric = true;
		memcpy(a.host, text, strlen(text) + 1);
	} else {
		int rc = parse_host_port(strncmp(text, "tcp:", 4) == 0 ? text + 4 : text, &a);

		if (rc < 0)
			return rc;
	}
	*ret_address = a;
	return 0;
}

int address_parse_for_port(const char *text, struct address *ret_address)
{
	if (strncmp(text, "unix:@", 6) != 0 || strlen(text + 5) > ADDRESS_UNIX_BYTES_MAX)
		return address_parse(text, ret_address);
	*ret_address = (struct address){.is_unix = true, .numeric = true};
	memcpy(ret_address->host, text + 5, strlen(text + 5));
	return 0;
}

static int parse_host_port(const char *text, struct address *a)
{
	const char *colon = strrchr(text, ':'), *host = text;
	uint32_t port = 0;
	size_t bytes;

	if (colon == NULL || colon[1] == '\0' || strlen(colon + 1) > 5)
		return -ERR_INVALID;
	for (const char *p = colon + 1; *p != '\0'; p++) {
		if (*p < '0' || *p > '9')
			return -ERR_INVALID;
		port = port * 10 + (uint32_t)(*p - '0');
	}
	bytes = (size_t)(colon - text);
	if (bytes > 2 && host[0] == '[' && host[bytes - 1] == ']') {
		host++;
		bytes -= 2;
	} else if (memchr(host, ':', bytes) != NULL) {
		return -ERR_INVALID; /* IPv6 without brackets */
	}
	if (port > 65535 || bytes == 0 || bytes >= sizeof(a->host))
		return -ERR_INVALID;
	for (size_t i = 0; i < bytes; i++)
		if (strchr("abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.:-_%",
			   host[i]) == NULL ||
		    host[i] == '\0')
			return -ERR_INVALID;
	memcpy(a->host, host, bytes);
	a->host[bytes] = '\0';
	a->port = (uint16_t)port;
	a->numeric = host_is_numeric(a->host);
	if (!a->numeric && strchr(a->host, ':') != NULL)
		return -ERR_INVALID;
	return 0;
}

static bool host_is_numeric(const char *host)
{
	struct addrinfo hints = {.ai_flags = AI_NUMERICHOST, .ai_socktype = SOCK_STREAM}, *info;

	if (getaddrinfo(host, NULL, &hints, &info) != 0)
		return false;
	freeaddrinfo(info);
	return true;
}

bool address_is_loopback(const struct address *address)
{
	struct in6_addr six;
	struct in_addr four;

	if (address->is_unix || strcmp(address->host, "localhost") == 0)
		return true;
	if (inet_pton(AF_INET, address->host, &four) == 1)
		return ntohl(four.s_addr) >> 24 == 127;
	return inet_pton(AF_INET6, address->host, &six) == 1 && IN6_IS_ADDR_LOOPBACK(&six);
}

static const uint8_t *ip_bytes(const struct sockaddr *a)
{
	return (const uint8_t *)a + (a->sa_family == AF_INET ? offsetof(struct sockaddr_in, sin_addr)
							     : offsetof(struct sockaddr_in6, sin6_addr));
}

bool address_network(const struct address *address, char ret[ADDRESS_NETWORK_BYTES])
{
	bool any = !address->numeric || address->host[strspn(address->host, ":.0")] == '\0';
	struct ifaddrs *all;

	ret[0] = '\0';
	if (getifaddrs(&all) < 0)
		return false;
	for (const struct ifaddrs *i = all; i != NULL && ret[0] == '\0'; i = i->ifa_next) {
		int family = i->ifa_addr != NULL && i->ifa_netmask != NULL ? i->ifa_addr->sa_family : 0;
		char network[ADDRESS_NETWORK_BYTES];
		struct address own = {0};
		int bits = 0;

		if ((family != AF_INET && family != AF_INET6) ||
		    inet_ntop(family, ip_bytes(i->ifa_addr), own.host, sizeof(own.host)) == NULL ||
		    (any ? address_is_loopback(&own) : strcmp(own.host, address->host) != 0))
			continue;
		for (int k = 0; k < (family == AF_INET ? 4 : 16); k++)
			bits += __builtin_popcount(ip_bytes(i->ifa_netmask)[k]);
		snprintf(network, sizeof(network), "%.46s/%d", own.host, bits);
		allow_canonical(network, ret);
	}
	freeifaddrs(all);
	return ret[0] != '\0';
}

/* The first entry from `i` on that fits a socket address, and is of this family or, with `other`, is not. */
static const struct addrinfo *next_of_family(const struct addrinfo *i, int family, bool other)
{
	while (i != NULL && ((i->ai_family == family) == other ||
			     i->ai_addrlen > sizeof(((struct address_socket *)NULL)->storage)))
		i = i->ai_next;
	return i;
}

/* The preferred family comes first, as in RFC 8305. */
static uint32_t interleave_families(const struct addrinfo *info,
				    struct address_socket ret[ADDRESS_RESOLVED_MAX])
{
	const struct addrinfo *rest[2] = {info, info};
	uint32_t count = 0;

	for (uint32_t turn = 0; count < ADDRESS_RESOLVED_MAX && (rest[0] != NULL || rest[1] != NULL);
	     turn ^= 1) {
		const struct addrinfo *i = next_of_family(rest[turn], info->ai_family, turn == 1);

		rest[turn] = i != NULL ? i->ai_next : NULL;
		if (i == NULL)
			continue;
		memcpy(ret[count].storage, i->ai_addr, i->ai_addrlen);
		ret[count++].bytes = (uint32_t)i->ai_addrlen;
	}
	return count;
}

int address_resolve(const struct address *address, bool to_listen,
		    struct address_socket ret_sockets[ADDRESS_RESOLVED_MAX])
{
	struct addrinfo hints = {.ai_socktype = SOCK_STREAM, .ai_flags = AI_NUMERICSERV}, *info;
	uint32_t count;
	char port[8];

	memset(ret_sockets, 0, ADDRESS_RESOLVED_MAX * sizeof(ret_sockets[0]));
	if (address->is_unix) {
		struct sockaddr_un *un = (struct sockaddr_un *)(void *)ret_sockets[0].storage;

		assert(strlen(address->host) < sizeof(un->sun_path));
		un->sun_family = AF_UNIX;
		memcpy(un->sun_path, address->host, strlen(address->host) + 1);
		ret_sockets[0].bytes = sizeof(*un);
		if (address->host[0] == '@') {
			un->sun_path[0] = '\0';
			ret_sockets[0].bytes = (uint32_t)(offsetof(struct sockaddr_un, sun_path) +
							  strlen(address->host));
		}
		return 1;
	}
	hints.ai_flags |= (to_listen ? AI_PASSIVE : 0) | (address->numeric ? AI_NUMERICHOST : 0);
	snprintf(port, sizeof(port), "%u", (unsigned)address->port);
	if (getaddrinfo(address->host, port, &hints, &info) != 0)
		return -ERR_UNRESOLVED;
	count = interleave_families(info, ret_sockets);
	freeaddrinfo(info);
	return count > 0 ? (int)count : -ERR_UNRESOLVED;
}

void address_format(const struct address_socket *socket, char *text, uint32_t bytes)
{
	const struct sockaddr *sa = (const struct sockaddr *)(const void *)socket->storage;
	char host[INET6_ADDRSTRLEN + 16], port[8];

	if (sa->sa_family == AF_UNIX) {
		const struct sockaddr_un *un =
			(const struct sockaddr_un *)(const void *)socket->storage;

		snprintf(text, bytes, "unix:%.107s",
			 socket->bytes > sizeof(sa_family_t) ? un->sun_path : "");
		return;
	}
	if (getnameinfo(sa, (socklen_t)socket->bytes, host, sizeof(host), port, sizeof(port),
			NI_NUMERICHOST | NI_NUMERICSERV) != 0)
		snprintf(text, bytes, "unknown");
	else
		snprintf(text, bytes, sa->sa_family == AF_INET6 ? "[%s]:%s" : "%s:%s", host, port);
}

bool address_may_be_translated(const struct address *address)
{
	static const struct {
		uint8_t first, second, bits;
	} local[] = {{0, 0, 8},	     {10, 0, 8},    {100, 64, 10}, {127, 0, 8},
		     {169, 254, 16}, {172, 16, 12}, {192, 168, 16}};
	uint8_t b[4];

	if (address->is_unix || inet_pton(AF_INET, address->host, b) != 1)
		return false;
	for (size_t i = 0; i < sizeof(local) / sizeof(local[0]); i++)
		if (b[0] == local[i].first && (b[1] ^ local[i].second) >> (16 - local[i].bits) == 0)
			return false;
	return true;
}

bool address_is_missing(const struct address *address)
{
	struct address_socket sockets[ADDRESS_RESOLVED_MAX];
	const struct sockaddr *own = (const void *)sockets[0].storage;
	struct address any_port = *address;
	bool missing;
	int fd;

	any_port.port = 0;
	if (address->is_unix || !address->numeric || address_resolve(&any_port, true, sockets) < 1)
		return false;
	fd = socket(own->sa_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
	if (fd < 0)
		return false;
	missing = bind(fd, own, sockets[0].bytes) < 0 && errno == EADDRNOTAVAIL;
	close(fd);
	return missing;
}
