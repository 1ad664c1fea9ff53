/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What a load balancer asks.
 *
 * The application's own port stays open on a machine that is cut off from the storage, beside that of its successor.
 * This port answers "200 OK" only within the lease.  The runner's loop serves it, so a runner that hangs answers nothing.
 * Every request gets the same answer, and so none is parsed.
 */
#include "tools/lib/service/health_port.h"

#include <errno.h>
#include <stdlib.h>
#include <unistd.h>

#define CLIENT_NS (5 * SEC_NS)
#define RESPONSE(status) "HTTP/1.1 " status "\r\nContent-Length: 0\r\nConnection: close\r\n\r\n"

int health_port_parse(const char *text, struct service_address *ret, uint16_t *ret_port,
		      struct ts_error *error)
{
	const char *colon = strrchr(text, ':');
	char host[2 * INET6_ADDRSTRLEN], *end = NULL;
	unsigned long port = colon != NULL ? strtoul(colon + 1, &end, 10) : 0;

	if (port != 0 && port <= UINT16_MAX && *end == '\0') {
		int brackets = text[0] == '[' && colon[-1] == ']';

		FORMAT(host, "%.*s", (int)(colon - text) - 2 * brackets, text + brackets);
		*ret_port = (uint16_t)port;
		if (service_address_parse(host, ret, error) == 0 && ret->prefix == 0 &&
		    (ret->family == AF_INET6) == brackets)
			return 0;
	}
	return FAIL(error, "usage",
		    "invalid --health-listen '%s': expected ADDRESS:PORT, such as 10.0.0.1:8008",
		    text);
}

/* The address may be absent while its link is down. */
int health_port_open(struct health_port *p, const char *text, struct ts_error *error)
{
	struct sockaddr_in6 six = {.sin6_family = AF_INET6};
	struct sockaddr_in four = {.sin_family = AF_INET};
	struct service_address a = {0};
	uint16_t port = 0;
	const int on = 1;

	if (p->is_open || text[0] == '\0')
		return 0;
	if (health_port_parse(text, &a, &port, error) < 0)
		return -1;
	four.sin_port = six.sin6_port = htons(port);
	memcpy(&four.sin_addr, a.bytes, sizeof(four.sin_addr));
	memcpy(&six.sin6_addr, a.bytes, sizeof(six.sin6_addr));
	p->fd = socket(a.family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	p->is_open =
		p->fd >= 0 && setsockopt(p->fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on)) == 0 &&
		setsockopt(p->fd, IPPROTO_IP, IP_FREEBIND, &on, sizeof(on)) == 0 &&
		(a.family == AF_INET ? bind(p->fd, (struct sockaddr *)&four, sizeof(four))
				     : bind(p->fd, (struct sockaddr *)&six, sizeof(six))) == 0 &&
		listen(p->fd, SOMAXCONN) == 0;
	if (p->is_open)
		return 0;
	error_set(error, "io", "", "cannot listen at %s: %s", text, strerror(errno));
	if (p->fd >= 0)
		close(p->fd);
	return -1;
}

static void drop_client(struct health_port *p, uint32_t index)
{
	close(p->clients[index].fd);
	p->count--;
	memmove(p->clients + index, p->clients + index + 1,
		(p->count - index) * sizeof(p->clients[0]));
}

void health_port_close(struct health_port *p)
{
	while (p->count != 0)
		drop_client(p, 0);
	if (p->is_open)
		close(p->fd);
	p->is_open = false;
}

/* False when it is done.  The client closes first, because unread input would turn our close into a reset. */
static bool serve_client(struct health_client *c, uint64_t healthy_until_ns)
{
	char request[4096];
	ssize_t bytes = recv(c->fd, request, sizeof(request), 0);

	if (bytes == 0 || (bytes < 0 && errno != EAGAIN))
		return false;
	if (bytes > 0 && !c->is_answered) {
		const char *response = monotonic_ns() < healthy_until_ns
					       ? RESPONSE("200 OK")
					       : RESPONSE("503 Service Unavailable");

		(void)send(c->fd, response, strlen(response), MSG_NOSIGNAL);
		(void)shutdown(c->fd, SHUT_WR);
		c->is_answered = true;
	}
	return monotonic_ns() - c->accepted_ns < CLIENT_NS;
}

void health_port_serve(struct health_port *p, uint64_t healthy_until_ns)
{
	for (uint32_t i = 0; p->is_open && i < HEALTH_CLIENTS_MAX / 2; i++) {
		int fd = accept4(p->fd, NULL, NULL, SOCK_CLOEXEC | SOCK_NONBLOCK);

		if (fd < 0)
			break;
		if (p->count == HEALTH_CLIENTS_MAX)
			drop_client(p, 0);
		p->clients[p->count++] = (struct health_client){fd, false, monotonic_ns()};
	}
	for (uint32_t i = p->count; i-- > 0;)
		if (!serve_client(&p->clients[i], healthy_until_ns))
			drop_client(p, i);
}
