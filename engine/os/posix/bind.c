/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Creation of listening sockets.
 *
 * A Unix socket replaces a file only if that is a socket on which nobody listens.  For a host name,
 * the first address that this machine has is used, and loopback addresses come last because Debian
 * maps the machine's own name to 127.0.1.1.  An address that no interface has yet is bound with
 * IP_FREEBIND, so the daemon starts before the network does and serves once the address appears.
 */
#include "engine/os/posix/bind.h"

#include <errno.h>
#include <netinet/in.h>
#include <poll.h>
#include <signal.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "engine/base/err.h"
#include "engine/base/log.h"

#define BACKLOG 4096 /* after a failover, all clients connect at once */
#define CLOSING_MS 3000u
#define CLOSING_POLL_MS 50

static int bind_error(void)
{
	if (errno == EADDRINUSE)
		return -ERR_IN_USE;
	if (errno == EACCES || errno == EPERM)
		return -ERR_PERMISSION;
	if (errno == EADDRNOTAVAIL)
		return -ERR_UNREACHABLE;
	return errno == ENOENT ? -ERR_NOT_FOUND : err_from_errno(errno);
}

/* kill() still finds a zombie, whose parent may be slow to reap it. */
static bool process_has_ended(pid_t pid)
{
	struct pollfd process = {.fd = (int)syscall(SYS_pidfd_open, pid, 0), .events = POLLIN};
	bool ended;

	if (process.fd < 0)
		return kill(pid, 0) < 0 && errno == ESRCH;
	ended = poll(&process, 1, 0) > 0;
	close(process.fd);
	return ended;
}

/* Whether the process that created the listener at the other end of `fd` has ended. */
static bool listener_has_ended(int fd)
{
	struct ucred peer;
	socklen_t bytes = sizeof(peer);

	return getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &peer, &bytes) == 0 && peer.pid > 0 &&
	       process_has_ended(peer.pid);
}

/* -ERR_AGAIN if the socket may be about to close. */
static int unix_probe(const char *path, const struct address_socket *s)
{
	int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0), rc;

	if (fd < 0)
		return err_from_errno(errno);
	rc = connect(fd, (const struct sockaddr *)(const void *)s->storage, (socklen_t)s->bytes);
	if (rc == 0)
		rc = listener_has_ended(fd) ? -ERR_AGAIN : -ERR_IN_USE;
	else if (errno == ECONNREFUSED)
		rc = unlink(path) < 0 && errno != ENOENT ? bind_error() : 0;
	else
		rc = errno == EACCES ? -ERR_PERMISSION : -ERR_IN_USE;
	close(fd);
	return rc;
}

/* The io_uring of a killed process keeps its listeners open for a moment after the process has ended. */
static int unix_clear_stale(const char *path, const struct address_socket *s)
{
	struct stat st;
	int rc;

	if (lstat(path, &st) < 0)
		return 0; /* bind will say what is wrong, if anything is */
	if (!S_ISSOCK(st.st_mode))
		return -ERR_IN_USE;
	rc = unix_probe(path, s);
	for (uint32_t ms = 0; rc == -ERR_AGAIN && ms < CLOSING_MS; ms += CLOSING_POLL_MS) {
		(void)poll(NULL, 0, CLOSING_POLL_MS);
		rc = unix_probe(path, s);
	}
	return rc == -ERR_AGAIN ? -ERR_IN_USE : rc;
}

/* A listening descriptor, or a negative code. */
static int listen_on(const struct address_socket *s, uint32_t unix_mode, int freebind, int v6only)
{
	const struct sockaddr *sa = (const struct sockaddr *)(const void *)s->storage;
	int fd = socket(sa->sa_family, SOCK_STREAM | SOCK_CLOEXEC, 0), one = 1, rc;

	if (fd < 0)
		return errno == EAFNOSUPPORT ? -ERR_UNREACHABLE : err_from_errno(errno);
	if (sa->sa_family == AF_UNIX) {
		(void)fchmod(fd, unix_mode); /* the file is never more open than requested */
	} else {
		(void)setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &one, sizeof(one));
		(void)setsockopt(fd, IPPROTO_IP, IP_FREEBIND, &freebind, sizeof(freebind));
		if (v6only)
			(void)setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &one, sizeof(one));
	}
	if (bind(fd, sa, (socklen_t)s->bytes) == 0 && listen(fd, BACKLOG) == 0)
		return fd;
	rc = bind_error();
	close(fd);
	return rc;
}

static int bind_unix(struct bound_socket *b, const struct address_socket *s, uint32_t mode)
{
	const char *path = b->address.host;
	struct stat st;
	int rc;

	if (path[0] == '@') { /* an abstract socket has no file */
		b->fd = listen_on(s, mode, false, false);
		return b->fd < 0 ? b->fd : 0;
	}
	rc = unix_clear_stale(path, s);
	if (rc < 0)
		return rc;
	b->fd = listen_on(s, mode, false, false);
	if (b->fd < 0)
		return b->fd;
	if (chmod(path, mode) < 0 || stat(path, &st) < 0) {
		rc = bind_error();
		unlink(path);
		close(b->fd);
		return rc;
	}
	b->dev = st.st_dev;
	b->ino = st.st_ino;
	return 0;
}

static int bind_tcp(struct bound_socket *b, const struct address_socket *sockets, int count,
		    bool v6only, struct log *log)
{
	static const struct {
		bool loopback, freebind;
	} passes[] = {{false, false}, {false, true}, {true, false}, {true, true}};

	for (uint32_t pass = 0; pass < ARRAY_COUNT(passes); pass++) {
		for (int i = 0; i < count; i++) {
			char text[ADDRESS_BYTES_MAX + 1];
			struct address numeric;
			bool loopback;

			address_format(&sockets[i], text, sizeof(text));
			loopback =
				address_parse(text, &numeric) == 0 && address_is_loopback(&numeric);
			if (loopback != passes[pass].loopback)
				continue;
			b->fd = listen_on(&sockets[i], 0, passes[pass].freebind, v6only);
			if (b->fd == -ERR_UNREACHABLE)
				continue;
			if (b->fd < 0)
				return b->fd;
			if (passes[pass].freebind)
				log_warn(log, "net",
					 "no interface has the address %s yet; connections "
					 "will be accepted once it is configured",
					 text);
			if (loopback && !address_is_loopback(&b->address))
				log_warn(log, "net",
					 "%s resolves to the loopback address %s, which other "
					 "machines cannot reach; correct /etc/hosts or listen on "
					 "an IP address",
					 b->address.host, text);
			return 0;
		}
	}
	return -ERR_UNREACHABLE;
}

int bind_parse(const char *address, struct address *ret)
{
	bool v6only = strncmp(address, BIND_V6ONLY, strlen(BIND_V6ONLY)) == 0;
	int rc = address_parse_for_port(address + (v6only ? strlen(BIND_V6ONLY) : 0), ret);

	return rc < 0 ? rc : v6only;
}

int bind_listen(const char *address, uint32_t unix_mode, struct log *log, struct bound_socket *ret)
{
	struct address_socket sockets[ADDRESS_RESOLVED_MAX];
	int rc = bind_parse(address, &ret->address), count;

	if (rc < 0)
		return rc;
	count = address_resolve(&ret->address, true, sockets);
	if (count < 0)
		return count;
	return ret->address.is_unix ? bind_unix(ret, &sockets[0], unix_mode)
				    : bind_tcp(ret, sockets, count, rc == 1, log);
}

void bind_unlink(const struct bound_socket *b)
{
	struct stat st;

	if (b->address.host[0] == '/' && lstat(b->address.host, &st) == 0 && st.st_dev == b->dev &&
	    st.st_ino == b->ino)
		unlink(b->address.host);
}
