/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The least work that a synchronous pair can do, as a ceiling for bench/fio.
 *
 *     floor secondary FILE PORT_FILE
 *     floor primary FILE SOCKET PORT
 *
 * The primary serves one NBD client at a time, and forwards its writes over TCP on loopback.  Both
 * sites write in place and flush; a flush covers all writes that completed before it began.  A write
 * is answered once both sites have flushed it.  There is no TLS, checksum, map or recovery, and any
 * error ends the program.
 */
#include <endian.h>
#include <err.h>
#include <errno.h>
#include <fcntl.h>
#include <liburing.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/un.h>
#include <unistd.h>

#define SLOTS 128u
#define DATA_BYTES_MAX ((size_t)1 << 20)
#define INPUT_BYTES ((size_t)256 << 10)
enum { NBD_READ, NBD_WRITE, NBD_DISCONNECT };
enum { CLIENT_READY = SLOTS, PEER_READY, FLUSHED }; /* the tags of other completions are slots */

struct __attribute__((packed)) request {
	uint32_t magic;
	uint16_t flags, type;
	uint64_t cookie, offset;
	uint32_t bytes;
};

struct reply {
	uint32_t magic, error;
	uint64_t cookie;
};

struct slot {
	enum { FREE, AT_DISK, WRITTEN, FLUSHING, DONE } state;
	bool awaits_peer;
	struct request request;
	struct reply reply;
};

struct input {
	int fd;
	size_t begin, end;
	char data[INPUT_BYTES];
};

/* What one turn of the loop sends to a socket. */
struct output {
	int count;
	struct iovec iov[2 * SLOTS];
};

struct site {
	struct io_uring ring;
	int disk;
	bool is_flushing;
	char *buffers;
	struct slot slots[SLOTS];
	struct input client, peer;
};

static long must(long rc, const char *what)
{
	if (rc < 0)
		err(1, "%s", what);
	return rc;
}

static void add(struct output *out, void *data, size_t bytes)
{
	out->iov[out->count++] = (struct iovec){data, bytes};
}

/* A completion of the ring cuts a blocking call short. */
static void send_all(int fd, struct output *out)
{
	struct iovec *iov = out->iov, *end = iov + out->count;

	while (iov < end) {
		size_t sent = (size_t)must(writev(fd, iov, (int)(end - iov)), "write to a socket");

		for (; iov < end && sent >= iov->iov_len; iov++)
			sent -= iov->iov_len;
		if (iov < end)
			*iov = (struct iovec){(char *)iov->iov_base + sent, iov->iov_len - sent};
	}
}

/* Returns false at the end of the stream.  The rest of a large payload bypasses the buffer. */
static bool take(struct input *in, void *to, size_t bytes)
{
	size_t done, n = 1;

	if (in->begin == in->end && bytes < INPUT_BYTES) {
		in->begin = 0;
		in->end = (size_t)must(read(in->fd, in->data, INPUT_BYTES), "read a socket");
	}
	done = in->end - in->begin < bytes ? in->end - in->begin : bytes;
	memcpy(to, in->data + in->begin, done);
	in->begin += done;
	for (; done < bytes && n > 0; done += n)
		n = (size_t)must(read(in->fd, (char *)to + done, bytes - done), "read a socket");
	return done == bytes;
}

/* Refills an empty buffer.  A poll can complete for data that the previous read has already taken. */
static bool is_readable(struct input *in)
{
	ssize_t bytes;

	if (in->begin < in->end)
		return true;
	bytes = recv(in->fd, in->data, INPUT_BYTES, MSG_DONTWAIT);
	if (bytes < 0 && errno == EAGAIN)
		return false;
	in->begin = 0;
	in->end = (size_t)must(bytes, "read a socket");
	return true;
}

static struct io_uring_sqe *entry(struct site *s, uint64_t tag)
{
	struct io_uring_sqe *sqe = io_uring_get_sqe(&s->ring);

	io_uring_sqe_set_data64(sqe, tag);
	return sqe;
}

/* The handshake with NBD_OPT_EXPORT_NAME.  Clients fall back to that if all other options are refused. */
static bool greet(struct site *s)
{
	struct {
		uint64_t magic;
		uint32_t option, bytes;
	} option;
	struct __attribute__((packed)) {
		uint64_t bytes;
		uint16_t flags;
	} export = {htobe64((uint64_t)lseek(s->disk, 0, SEEK_END)), htobe16(1 | 4)};
	uint32_t flags;

	must(write(s->client.fd, "NBDMAGICIHAVEOPT\0\3", 18), "greet");
	if (!take(&s->client, &flags, sizeof(flags)))
		return false;
	while (take(&s->client, &option, sizeof(option)) &&
	       be32toh(option.bytes) <= DATA_BYTES_MAX) {
		uint32_t unsupported[] = {htobe32(0x3e889), htobe32(0x045565a9), option.option,
					  htobe32(0x80000001), 0};

		if (option.bytes > 0 && !take(&s->client, s->buffers, be32toh(option.bytes)))
			break;
		if (be32toh(option.option) == 1)
			return write(s->client.fd, &export, sizeof(export)) > 0;
		must(write(s->client.fd, unsupported, sizeof(unsupported)), "refuse an option");
	}
	return false;
}

/* Starts the requests that have arrived.  Returns false once the client has left. */
static bool receive(struct site *s)
{
	struct output forward = {0};
	uint32_t i = 0;

	for (bool more = is_readable(&s->client); more; more = s->client.begin < s->client.end) {
		struct request r;
		uint32_t bytes;
		char *data;

		while (i < SLOTS && s->slots[i].state != FREE)
			i++;
		if (!take(&s->client, &r, sizeof(r)) || be16toh(r.type) == NBD_DISCONNECT)
			return false;
		bytes = be32toh(r.bytes);
		if (i == SLOTS || bytes > DATA_BYTES_MAX)
			errx(1, "the limits are %u requests of 1 MiB", SLOTS);
		data = s->buffers + i * DATA_BYTES_MAX;
		s->slots[i] = (struct slot){AT_DISK, false, r, {htobe32(0x67446698), 0, r.cookie}};
		if (be16toh(r.type) == NBD_READ) {
			io_uring_prep_read(entry(s, i), s->disk, data, bytes, be64toh(r.offset));
		} else if (be16toh(r.type) == NBD_WRITE) {
			if (!take(&s->client, data, bytes))
				return false;
			io_uring_prep_write(entry(s, i), s->disk, data, bytes, be64toh(r.offset));
			s->slots[i].awaits_peer = s->peer.fd >= 0;
			s->slots[i].request.cookie = i;
			add(&forward, &s->slots[i].request, sizeof(r));
			add(&forward, data, bytes);
		} else {
			s->slots[i].state = DONE; /* a flush: every answered write is durable */
		}
	}
	if (s->peer.fd >= 0)
		send_all(s->peer.fd, &forward);
	io_uring_prep_poll_add(entry(s, CLIENT_READY), s->client.fd, POLLIN);
	return true;
}

static void receive_acknowledgments(struct site *s)
{
	for (bool more = is_readable(&s->peer); more; more = s->peer.begin < s->peer.end) {
		struct reply reply;

		if (!take(&s->peer, &reply, sizeof(reply)))
			errx(1, "the secondary has ended");
		s->slots[reply.cookie % SLOTS].awaits_peer = false;
	}
	io_uring_prep_poll_add(entry(s, PEER_READY), s->peer.fd, POLLIN);
}

/* Answers what is done, and starts a flush for what has been written. */
static void advance(struct site *s, bool has_flushed)
{
	struct output answers = {0};
	bool may_flush = !s->is_flushing || has_flushed;

	s->is_flushing = !may_flush;
	for (uint32_t i = 0; i < SLOTS; i++) {
		struct slot *slot = &s->slots[i];

		if (slot->state == FLUSHING && has_flushed)
			slot->state = DONE;
		if (slot->state == WRITTEN && may_flush) {
			slot->state = FLUSHING;
			s->is_flushing = true;
		}
		if (slot->state != DONE || slot->awaits_peer)
			continue;
		slot->state = FREE;
		add(&answers, &slot->reply, sizeof(slot->reply));
		if (be16toh(slot->request.type) == NBD_READ)
			add(&answers, s->buffers + i * DATA_BYTES_MAX,
			    be32toh(slot->request.bytes));
	}
	if (may_flush && s->is_flushing)
		io_uring_prep_fsync(entry(s, FLUSHED), s->disk, IORING_FSYNC_DATASYNC);
	must(io_uring_submit(&s->ring), "submit");
	send_all(s->client.fd, &answers);
}

/* A client leaves only when it has all of its answers. */
static void serve(struct site *s)
{
	bool is_connected = true;

	io_uring_prep_poll_add(entry(s, CLIENT_READY), s->client.fd, POLLIN);
	while (is_connected) {
		struct io_uring_cqe *cqe;
		bool has_flushed = false;

		(void)io_uring_submit_and_wait(&s->ring, 1);
		while (io_uring_peek_cqe(&s->ring, &cqe) == 0) {
			uint64_t tag = cqe->user_data;

			errno = -cqe->res;
			must(cqe->res, "complete a request");
			io_uring_cqe_seen(&s->ring, cqe);
			if (tag == CLIENT_READY)
				is_connected = receive(s);
			else if (tag == PEER_READY)
				receive_acknowledgments(s);
			else if (tag == FLUSHED)
				has_flushed = true;
			else
				s->slots[tag].state =
					be16toh(s->slots[tag].request.type) == NBD_READ ? DONE
											: WRITTEN;
		}
		advance(s, has_flushed);
	}
}

static int listen_at(const void *address, socklen_t bytes)
{
	int fd = (int)must(socket(*(const sa_family_t *)address, SOCK_STREAM, 0), "socket");

	must(bind(fd, address, bytes), "bind");
	must(listen(fd, 8), "listen");
	return fd;
}

static int without_delay(long fd)
{
	must(setsockopt((int)fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int)), "set up TCP");
	return (int)fd;
}

static void run_secondary(struct site *s, struct sockaddr_in *tcp, const char *port_file)
{
	int listener = listen_at(tcp, sizeof(*tcp));
	char port[8];

	must(getsockname(listener, (void *)tcp, &(socklen_t){sizeof(*tcp)}), "get the port");
	snprintf(port, sizeof(port), "%u", ntohs(tcp->sin_port));
	must(symlink(port, port_file), port_file);
	s->peer.fd = -1;
	s->client.fd = without_delay(accept(listener, NULL, NULL));
	serve(s);
}

static void run_primary(struct site *s, const struct sockaddr_in *tcp, const char *path)
{
	struct sockaddr_un local = {.sun_family = AF_UNIX};
	int listener;

	s->peer.fd = without_delay(socket(AF_INET, SOCK_STREAM, 0));
	must(connect(s->peer.fd, (const void *)tcp, sizeof(*tcp)), "connect");
	io_uring_prep_poll_add(entry(s, PEER_READY), s->peer.fd, POLLIN);
	snprintf(local.sun_path, sizeof(local.sun_path), "%s", path);
	listener = listen_at(&local, sizeof(local));
	for (;;) {
		s->client.fd = (int)must(accept(listener, NULL, NULL), "accept");
		s->client.begin = s->client.end = 0;
		must(setsockopt(s->client.fd, SOL_SOCKET, SO_SNDBUF, &(int){4 << 20}, sizeof(int)),
		     "set up a socket");
		if (greet(s))
			serve(s);
		close(s->client.fd);
	}
}

int main(int argc, char **argv)
{
	struct sockaddr_in tcp = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
	struct site s = {0};

	if (argc != (argc > 1 && strcmp(argv[1], "primary") == 0 ? 5 : 4))
		errx(2, "usage: floor secondary FILE PORT_FILE | floor primary FILE SOCKET PORT");
	s.disk = (int)must(open(argv[2], O_RDWR | O_DIRECT), argv[2]);
	s.buffers = aligned_alloc(2 * DATA_BYTES_MAX, SLOTS * DATA_BYTES_MAX);
	if (s.buffers == NULL || io_uring_queue_init(2 * SLOTS, &s.ring, 0) < 0)
		errx(1, "cannot allocate the buffers and the ring");
	(void)madvise(s.buffers, SLOTS * DATA_BYTES_MAX, MADV_HUGEPAGE);
	if (argc == 5) {
		tcp.sin_port = htons((uint16_t)strtoul(argv[4], NULL, 10));
		run_primary(&s, &tcp, argv[3]);
	}
	run_secondary(&s, &tcp, argv[3]);
	free(s.buffers);
	return 0;
}
