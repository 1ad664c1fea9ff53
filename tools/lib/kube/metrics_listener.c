/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A metrics endpoint.
 *
 * One thread of libmicrohttpd answers every scrape from the caller's function.  That thread must not use
 * the scopes of scope.h, and the function must not wait for anything, because nobody is authenticated.
 */
#include "tools/lib/kube/metrics_listener.h"

#include <microhttpd.h>
#include <netdb.h>
#include <stdlib.h>

#include "tools/lib/common/util.h"

#define CONNECTIONS_MAX 32U
#define IDLE_SECONDS 10U

static enum MHD_Result answer(void *arg, struct MHD_Connection *connection, const char *url,
			      const char *method, const char *version, const char *upload,
			      size_t *upload_bytes, void **state)
{
	const struct metrics_page *page = arg;
	bool found = strcmp(url, "/metrics") == 0 &&
		     (strcmp(method, "GET") == 0 || strcmp(method, "HEAD") == 0);
	struct MHD_Response *response = NULL;
	enum MHD_Result result = MHD_NO;
	char *text = NULL;
	size_t bytes = 0;
	FILE *out = open_memstream(&text, &bytes);

	if (out == NULL)
		return MHD_NO;
	if (found)
		page->write(page->arg, out);
	else
		fputs("Not found. Use GET /metrics.\n", out);
	if (fclose(out) == 0)
		response = MHD_create_response_from_buffer(bytes, text, MHD_RESPMEM_MUST_COPY);
	free(text);
	if (response == NULL)
		return MHD_NO;
	if (MHD_add_response_header(response, "Content-Type", "text/plain; version=0.0.4") ==
	    MHD_YES)
		result = MHD_queue_response(connection, found ? MHD_HTTP_OK : MHD_HTTP_NOT_FOUND,
					    response);
	MHD_destroy_response(response);
	return result;
}

/* Brackets are allowed around any address, because the chart cannot know the family of a pod's. */
static struct addrinfo *resolve(const char *address)
{
	const struct addrinfo hints = {.ai_flags = AI_NUMERICHOST | AI_NUMERICSERV,
				       .ai_socktype = SOCK_STREAM};
	char text[PATH_BYTES], *host = text, *port;
	struct addrinfo *found;

	COPY(text, address);
	port = strrchr(host, ':');
	if (port == NULL || strtoul(port + 1, NULL, 10) - 1 >= UINT16_MAX)
		return NULL;
	*port = '\0';
	if (host[0] == '[' && port[-1] == ']') {
		host++;
		port[-1] = '\0';
	}
	return getaddrinfo(host, port + 1, &hints, &found) == 0 ? found : NULL;
}

int metrics_listen(const char *address, struct metrics_page *page, struct ts_error *error)
{
	struct addrinfo *to = resolve(address);
	int fd, on = 1, rc = 0;

	if (to == NULL)
		return FAIL(
			error, "usage",
			"invalid --metrics '%.80s': expected ADDRESS:PORT, such as 127.0.0.1:9770",
			address);
	fd = socket(to->ai_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	if (fd < 0 || setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on)) < 0 ||
	    bind(fd, to->ai_addr, to->ai_addrlen) < 0 || listen(fd, SOMAXCONN) < 0 ||
	    MHD_start_daemon(MHD_USE_AUTO_INTERNAL_THREAD, 0, NULL, NULL, answer, page,
			     MHD_OPTION_LISTEN_SOCKET, fd, MHD_OPTION_CONNECTION_LIMIT,
			     CONNECTIONS_MAX, MHD_OPTION_CONNECTION_TIMEOUT, IDLE_SECONDS,
			     MHD_OPTION_END) == NULL)
		rc = FAIL_ERRNO(error, "serve metrics at", address); /* the program then exits */
	freeaddrinfo(to);
	return rc;
}
