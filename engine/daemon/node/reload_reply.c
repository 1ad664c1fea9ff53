/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The result of a reload for the process that asked for it.
 *
 * SIGHUP carries no answer, and a witness has no admin socket.  `--reload PID` therefore listens on an abstract
 * socket that is named after the daemon's PID, and then sends the signal.  After each reload the daemon tries to
 * connect, and writes the lines that it has logged and a final status byte.  Abstract sockets have no
 * permissions, so each side checks the other's credentials.
 */
#include "engine/daemon/node/reload_reply.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <sched.h>
#include <signal.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "engine/daemon/node/log_stderr.h"

#define WAIT_S 30
#define STRANGERS_MAX 16
#define SUCCESS '\001'
#define FAILURE '\002'

static socklen_t socket_name(pid_t daemon, struct sockaddr_un *ret)
{
	*ret = (struct sockaddr_un){.sun_family = AF_UNIX};
	return (socklen_t)(offsetof(struct sockaddr_un, sun_path) + 1 +
			   (size_t)snprintf(ret->sun_path + 1, sizeof(ret->sun_path) - 1,
					    "twinshore-reload/%d", daemon));
}

static struct ucred peer_of(int fd)
{
	struct ucred peer = {.uid = (uid_t)-1};
	socklen_t bytes = sizeof(peer);

	(void)getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &peer, &bytes);
	return peer;
}

int reload_reply_open(void)
{
	int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	struct sockaddr_un name;
	socklen_t bytes = socket_name(getpid(), &name);

	if (fd < 0)
		return -1;
	if (connect(fd, (struct sockaddr *)&name, bytes) == 0 &&
	    (peer_of(fd).uid == 0 || peer_of(fd).uid == geteuid()))
		return fd;
	close(fd);
	return -1;
}

void reload_reply_add(int fd, const char *phrase, const char *text)
{
	if (fd >= 0)
		dprintf(fd, "%s%s\n", phrase, text);
}

void reload_reply_close(int fd, bool success)
{
	if (fd < 0)
		return;
	dprintf(fd, "%c", success ? SUCCESS : FAILURE);
	close(fd);
}

static int fail(const char *program, pid_t pid, const char *cause)
{
	fprintf(stderr, "%s%s: cannot reload process %d: %s\n",
		log_priority_prefix(STDERR_FILENO, LOG_ERROR), program, pid, cause);
	return 1;
}

/* The number of bytes, or -1 if the daemon has not connected in time. */
static ssize_t receive(int listener, pid_t daemon, char *text, size_t bytes)
{
	const struct timeval patience = {.tv_sec = WAIT_S};
	struct pollfd waiting = {listener, POLLIN};

	for (int i = 0; i < STRANGERS_MAX && poll(&waiting, 1, WAIT_S * 1000) > 0; i++) {
		int fd = accept4(listener, NULL, NULL, SOCK_CLOEXEC);
		ssize_t count = -1;

		if (fd < 0)
			continue;
		(void)setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &patience, sizeof(patience));
		if (peer_of(fd).pid == daemon)
			count = recv(fd, text, bytes, MSG_WAITALL);
		close(fd);
		if (count >= 0)
			return count;
	}
	return -1;
}

static int request(const char *program, pid_t pid, int listener)
{
	struct sockaddr_un name;
	socklen_t bytes = socket_name(pid, &name);
	bool listening = bind(listener, (struct sockaddr *)&name, bytes) == 0 &&
			 listen(listener, STRANGERS_MAX) == 0;
	char text[16384];
	ssize_t count;

	if (kill(pid, SIGHUP) < 0)
		return fail(program, pid, strerror(errno));
	if (!listening)
		return fail(program, pid,
			    "another process is waiting for its result; see the daemon's log");
	count = receive(listener, pid, text, sizeof(text));
	if (count <= 0 || (text[count - 1] != SUCCESS && text[count - 1] != FAILURE))
		return fail(program, pid,
			    "it has not answered; see its log. Version 0.3.1 and earlier reload "
			    "without answering");
	fwrite(text, 1, (size_t)count - 1, text[count - 1] == SUCCESS ? stdout : stderr);
	return text[count - 1] == SUCCESS ? 0 : 1;
}

/* Abstract sockets belong to a network namespace.  Entering another one takes privileges. */
static void enter_network_of(pid_t daemon)
{
	char path[64];
	struct stat own, other;
	int fd;

	snprintf(path, sizeof(path), "/proc/%d/ns/net", daemon);
	fd = open(path, O_RDONLY | O_CLOEXEC);
	if (fd < 0)
		return;
	/* The system call filter of a service may forbid even a redundant call. */
	if (stat("/proc/self/ns/net", &own) == 0 && fstat(fd, &other) == 0 &&
	    own.st_ino != other.st_ino)
		(void)setns(fd, CLONE_NEWNET);
	close(fd);
}

int reload_request(const char *program, const char *pid_text)
{
	char *end;
	long pid = strtol(pid_text, &end, 10);
	int listener, code;

	if (*end != '\0' || pid <= 0 || pid != (pid_t)pid) {
		fprintf(stderr, "%s: invalid value '%s' for --reload: expected a process ID\n",
			program, pid_text);
		return 2;
	}
	enter_network_of((pid_t)pid);
	listener = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
	if (listener < 0)
		return fail(program, (pid_t)pid, strerror(errno));
	code = request(program, (pid_t)pid, listener);
	close(listener);
	return code;
}
