/* SPDX-License-Identifier: Apache-2.0 */
#include "tools/lib/attach/background.h"

#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#define FACILITY_DAEMON (3 << 3)
#define LINE_BYTES 1280

void background_enter(void)
{
	int null = open("/dev/null", O_RDWR | O_CLOEXEC);

	for (int fd = 0; fd <= 2 && null >= 0; fd++)
		(void)dup2(null, fd);
}

void background_log(int severity, const char *room, const char *line)
{
	const struct sockaddr_un to = {.sun_family = AF_UNIX, .sun_path = "/dev/log"};
	int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	char text[LINE_BYTES];
	int n = snprintf(text, sizeof(text), "<%d>twinshore-attach[%d]: %s: %s",
			 FACILITY_DAEMON | severity, (int)getpid(), room, line);

	if (fd < 0)
		return;
	n = n < (int)sizeof(text) ? n : (int)sizeof(text) - 1;
	(void)sendto(fd, text, (size_t)n, MSG_NOSIGNAL, (const struct sockaddr *)(const void *)&to,
		     sizeof(to));
	close(fd);
}

void foreground_log(const char *room, const char *line)
{
	struct pollfd p = {.fd = STDERR_FILENO, .events = POLLOUT};

	if (poll(&p, 1, 0) > 0 && (p.revents & POLLOUT) != 0)
		dprintf(STDERR_FILENO, "twinshore: %s: %s\n", room, line);
}
