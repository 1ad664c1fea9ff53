/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Addresses as people type them.
 *
 * Input is rewritten once, where it enters the program, so that the rest of the engine and its
 * peers see only HOST:PORT and unix:/PATH.  Text that already has such a form is kept unchanged,
 * because quorum members compare their addresses as text.
 */
#include "engine/os/posix/address_input.h"

#include <arpa/inet.h>
#include <stdio.h>
#include <string.h>

#include "engine/base/allow.h"
#include "engine/base/err.h"

#define RESULT_BYTES (ADDRESS_BYTES_MAX + 1)

static bool skip(const char **text, const char *prefix)
{
	if (strncmp(*text, prefix, strlen(prefix)) != 0)
		return false;
	*text += strlen(prefix);
	return true;
}

static bool consists_of(const char *text, const char *characters)
{
	return text[strspn(text, characters)] == '\0';
}

/* Returns the length of the result, like snprintf, or -1. */
static int rewrite(const char *text, unsigned port, bool listener, char *ret)
{
	struct in6_addr ip;
	struct address a;

	if (skip(&text, "unix://") || text[0] == '/')
		return snprintf(ret, RESULT_BYTES, "unix:%s", text);
	(void)(skip(&text, "tcp://") || skip(&text, "nbd://") || skip(&text, "tcp:"));
	if (address_parse(text, &a) == 0)
		return snprintf(ret, RESULT_BYTES, "%s", text);
	if (inet_pton(AF_INET6, text, &ip) == 1)
		return snprintf(ret, RESULT_BYTES, "[%s]:%u", text, port);
	if (skip(&text, "*:") || skip(&text, ":") || consists_of(text, "0123456789"))
		return listener ? snprintf(ret, RESULT_BYTES, "0.0.0.0:%s", text) : -1;
	if (consists_of(text, "0123456789.") && inet_pton(AF_INET, text, &ip) != 1)
		return -1; /* a mistyped IP address, not a host name */
	return snprintf(ret, RESULT_BYTES, "%s:%u", text, port);
}

int address_complete(const char *text, uint16_t port, bool listener,
		     char ret[ADDRESS_BYTES_MAX + 1])
{
	struct address a;
	int n;

	if (strncmp(text, "unix:///", 8) != 0 && address_parse(text, &a) == 0)
		n = snprintf(ret, RESULT_BYTES, "%s", text);
	else
		n = rewrite(text, port, listener, ret);
	return n < 0 || n > (int)ADDRESS_BYTES_MAX ? -ERR_INVALID : address_parse(ret, &a);
}

bool address_of_peer(const char *text, uint16_t port, char ret_text[ADDRESS_BYTES_MAX + 1],
		     struct address *ret)
{
	return address_complete(text, port, false, ret_text) == 0 &&
	       address_parse(ret_text, ret) == 0 && !ret->is_unix &&
	       ret->host[strspn(ret->host, "0.:")] != '\0' && !allow_is_mistyped_address(ret->host);
}
