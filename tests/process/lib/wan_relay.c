/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tests/process/lib/wan_relay.c: a long line between sites, where the kernel has no netem.
 *
 *   wan_relay relay [LINE] FROM=TO...   forwards TCP; FROM and TO are [NETNS/]ADDRESS:PORT
 *   wan_relay echo AT                   answers each request of `ping`
 *   wan_relay ping TO --count N         round trips: 4 KiB and a header there, 64 bytes back; JSON
 *   wan_relay disk FILE --count N       8 KiB written durably, one after the other; JSON
 *
 * LINE: --delay-us N (one way)  --jitter-us N  --loss PERCENT (of 1448 bytes)  --rate BYTES_PER_SECOND (each way,
 * all connections together)  --seed N.  The same words may be said on stdin while it runs, a line at a time; `stats` answers
 * with one JSON line: bytes each way and by how much bytes were later than the line says; `hold` and `go` stop and
 * restart the line.  It ends with its stdin.
 *
 * What is modelled.  Bytes are released in order, at the time they came plus their turn at the rate, the delay and
 * jitter.  A lost segment is what TCP makes of it for the reader: nothing for one more round trip (200 ms when nothing follows
 * that tells of the gap), then everything.  The sender's congestion window is not modelled: say --rate.
 * Each direction of a connection holds at most WINDOW_BYTES; then its sender is not read any more, as on a real line.
 */
#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sched.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

#define WINDOW_BYTES (8u << 20)
#define CHUNKS_MAX 8192u
#define READ_BYTES 65536u
#define QUEUE_NS 20000000ull /* in front of the rate: more is not read */
#define SEGMENT_BYTES 1448.0
#define RTO_NS 200000000ull
#define PAIRS_MAX 64u
#define PORTS_MAX 32u
#define PING_BYTES 4352u
#define PONG_BYTES 64u
#define LATE_MAX 65536u

struct chunk {
	uint64_t due_ns;
	uint32_t bytes;
};

/* One direction of one connection. */
struct way {
	int from, to;
	uint8_t *ring;	  /* WINDOW_BYTES */
	uint64_t in, out; /* bytes ever read and written */
	struct chunk chunks[CHUNKS_MAX];
	uint64_t chunk_in, chunk_out;
	uint64_t last_due_ns;
	bool ended;   /* from has said its last */
	bool closed;  /* and to has been told */
	bool blocked; /* to takes nothing now */
	uint64_t unblocked_ns;
	unsigned line; /* 0: from the connecting side to the listening one */
};

struct pair {
	bool used, connecting;
	struct way ways[2];
};

struct port {
	int fd, to_netns;
	struct sockaddr_in to;
};

struct line {
	uint64_t delay_ns, jitter_ns, rate;
	double loss;
	uint64_t seed;
	bool held;
	uint64_t free_ns[2], bytes[2], stalls;
	uint64_t late_ns[LATE_MAX];
	uint64_t late_count;
};

static struct pair *pairs[PAIRS_MAX];
static struct port ports[PORTS_MAX];
static unsigned port_count;
static struct line line = {.seed = 1};

static uint64_t now_ns(void)
{
	struct timespec t;

	clock_gettime(CLOCK_MONOTONIC, &t);
	return (uint64_t)t.tv_sec * 1000000000ull + (uint64_t)t.tv_nsec;
}

static void die(const char *what)
{
	fprintf(stderr, "wan_relay: %s: %s\n", what, strerror(errno));
	exit(1);
}

static double chance(void)
{
	uint64_t z = (line.seed += 0x9e3779b97f4a7c15ull);

	z = (z ^ (z >> 30)) * 0xbf58476d1ce4e5b9ull;
	z = (z ^ (z >> 27)) * 0x94d049bb133111ebull;
	return (double)((z ^ (z >> 31)) >> 11) / 9007199254740992.0;
}

/* --- places: [NETNS/]ADDRESS:PORT --- */

static int netns_open(const char *name)
{
	char path[256];
	int fd;

	snprintf(path, sizeof(path), "/run/netns/%s", name);
	fd = open(path, O_RDONLY | O_CLOEXEC);
	if (fd < 0)
		die(path);
	return fd;
}

static struct sockaddr_in parse_place(char *text, int *ret_netns)
{
	struct sockaddr_in a = {.sin_family = AF_INET};
	char *slash = strchr(text, '/'), *colon;

	*ret_netns = -1;
	if (slash != NULL) {
		*slash = '\0';
		*ret_netns = netns_open(text);
		text = slash + 1;
	}
	colon = strrchr(text, ':');
	if (colon != NULL)
		*colon = '\0';
	if (colon == NULL || inet_pton(AF_INET, text, &a.sin_addr) != 1) {
		fprintf(stderr, "wan_relay: not a place: %s\n", text);
		exit(2);
	}
	a.sin_port = htons((uint16_t)strtoul(colon + 1, NULL, 10));
	return a;
}

/* A socket belongs for ever to the namespace in which it was made. */
static int socket_in(int netns)
{
	int one = 1, idle = 5, often = 2, fd;

	if (netns >= 0 && setns(netns, CLONE_NEWNET) < 0)
		die("setns");
	fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
	if (fd < 0)
		die("socket");
	setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &one, sizeof(one));
	setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &one, sizeof(one));
	setsockopt(fd, SOL_SOCKET, SO_KEEPALIVE, &one,
		   sizeof(one)); /* who vanished leaves no pair */
	setsockopt(fd, IPPROTO_TCP, TCP_KEEPIDLE, &idle, sizeof(idle));
	setsockopt(fd, IPPROTO_TCP, TCP_KEEPINTVL, &often, sizeof(often));
	return fd;
}

static int listen_at(char *text)
{
	int netns;
	struct sockaddr_in a = parse_place(text, &netns);
	int fd = socket_in(netns);

	if (bind(fd, (struct sockaddr *)&a, sizeof(a)) < 0 || listen(fd, 64) < 0)
		die("listen");
	return fd;
}

static void nonblocking(int fd)
{
	fcntl(fd, F_SETFL, fcntl(fd, F_GETFL) | O_NONBLOCK);
}

/* --- connections --- */

static void pair_close(struct pair *p, bool reset)
{
	struct linger hard = {.l_onoff = 1, .l_linger = 0};

	for (int i = 0; i < 2; i++) {
		if (reset)
			setsockopt(p->ways[i].from, SOL_SOCKET, SO_LINGER, &hard, sizeof(hard));
		close(p->ways[i].from);
		munmap(p->ways[i].ring, WINDOW_BYTES);
	}
	p->used = false;
}

static struct pair *pair_free(void)
{
	for (unsigned i = 0; i < PAIRS_MAX; i++) {
		if (pairs[i] == NULL)
			pairs[i] = calloc(1, sizeof(*pairs[i]));
		if (pairs[i] == NULL)
			die("memory");
		if (!pairs[i]->used)
			return pairs[i];
	}
	return NULL;
}

static void pair_accept(const struct port *port)
{
	int one = 1, from = accept4(port->fd, NULL, NULL, SOCK_CLOEXEC | SOCK_NONBLOCK), to;
	struct pair *p = pair_free();

	if (from < 0)
		return;
	if (p == NULL) {
		close(from); /* more than PAIRS_MAX: as a host that is full */
		return;
	}
	setsockopt(from, IPPROTO_TCP, TCP_NODELAY, &one, sizeof(one));
	to = socket_in(port->to_netns);
	nonblocking(to);
	memset(p, 0, sizeof(*p));
	p->used = true;
	p->connecting = connect(to, (const struct sockaddr *)&port->to, sizeof(port->to)) < 0;
	for (unsigned i = 0; i < 2; i++) {
		p->ways[i].from = i == 0 ? from : to;
		p->ways[i].to = i == 0 ? to : from;
		p->ways[i].line = i;
		p->ways[i].ring = mmap(NULL, WINDOW_BYTES, PROT_READ | PROT_WRITE,
				       MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
		if (p->ways[i].ring == MAP_FAILED)
			die("memory");
	}
	if (p->connecting && errno != EINPROGRESS)
		pair_close(p, true);
}

/* --- the line --- */

/* When bytes that came now leave it. */
static uint64_t due_of(struct way *w, uint32_t bytes, uint64_t now)
{
	uint64_t *free_ns = &line.free_ns[w->line], due = now;

	if (line.rate > 0) {
		if (*free_ns < now)
			*free_ns = now;
		*free_ns += (uint64_t)((double)bytes * 1e9 / (double)line.rate);
		due = *free_ns;
	}
	due += line.delay_ns + (uint64_t)(chance() * (double)line.jitter_ns);
	if (line.loss > 0 && chance() < line.loss / 100 * (1 + (double)bytes / SEGMENT_BYTES)) {
		bool told = bytes > 3 * SEGMENT_BYTES; /* later segments tell of the gap */

		due += told ? 2 * line.delay_ns : RTO_NS;
		line.stalls++;
	}
	if (due < w->last_due_ns)
		due = w->last_due_ns; /* in order */
	w->last_due_ns = due;
	return due;
}

static bool may_read(const struct way *w, uint64_t now)
{
	return !w->ended && !line.held && w->in - w->out < WINDOW_BYTES &&
	       w->chunk_in - w->chunk_out < CHUNKS_MAX &&
	       (line.rate == 0 || line.free_ns[w->line] < now + QUEUE_NS);
}

/* false: the connection is broken */
static bool way_read(struct way *w, uint64_t now)
{
	uint64_t at = w->in % WINDOW_BYTES, room = WINDOW_BYTES - (w->in - w->out);
	uint64_t most =
		line.rate > 0 && line.rate / 500 < READ_BYTES ? line.rate / 500 + 1448 : READ_BYTES;
	ssize_t n;

	if (most > room)
		most = room;
	if (most > WINDOW_BYTES - at)
		most = WINDOW_BYTES - at;
	n = recv(w->from, w->ring + at, most, MSG_DONTWAIT);
	if (n < 0)
		return errno == EAGAIN;
	if (n == 0)
		w->ended = true;
	w->chunks[w->chunk_in % CHUNKS_MAX] =
		(struct chunk){due_of(w, (uint32_t)n, now), (uint32_t)n};
	w->chunk_in++;
	w->in += (uint64_t)n;
	line.bytes[w->line] += (uint64_t)n;
	return true;
}

/* What is due goes out; false: the connection is broken. */
static bool way_write(struct way *w)
{
	while (w->chunk_out < w->chunk_in && !line.held && !w->blocked) {
		struct chunk *c = &w->chunks[w->chunk_out % CHUNKS_MAX];
		uint64_t at = w->out % WINDOW_BYTES, now = now_ns();
		ssize_t n = 0;

		if (c->due_ns > now)
			return true;
		if (c->due_ns >= w->unblocked_ns)
			line.late_ns[line.late_count++ % LATE_MAX] = now - c->due_ns;
		if (c->bytes > 0) {
			n = send(w->to, w->ring + at, c->bytes, MSG_DONTWAIT | MSG_NOSIGNAL);
			if (n < 0 && errno != EAGAIN)
				return false;
		}
		w->blocked = n < (ssize_t)c->bytes;
		if (n > 0) {
			w->out += (uint64_t)n;
			c->bytes -= (uint32_t)n;
		}
		if (w->blocked)
			return true;
		w->chunk_out++;
	}
	if (w->ended && !w->closed && w->chunk_out == w->chunk_in) {
		w->closed = true;
		shutdown(w->to, SHUT_WR);
	}
	return true;
}

/* --- what is said on stdin --- */

static int compare_u64(const void *a, const void *b)
{
	uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;

	return x < y ? -1 : x > y;
}

static void print_times(const char *name, uint64_t *ns, uint64_t count)
{
	if (count == 0) {
		printf("\"%s\": null", name);
		return;
	}
	qsort(ns, count, sizeof(*ns), compare_u64);
	printf("\"%s\": {\"count\": %llu, \"p50\": %.1f, \"p99\": %.1f, \"max\": %.1f}", name,
	       (unsigned long long)count, (double)ns[count / 2] / 1000,
	       (double)ns[count * 99 / 100] / 1000, (double)ns[count - 1] / 1000);
}

static void stats(void)
{
	printf("{\"bytes\": [%llu, %llu], \"stalls\": %llu, ", (unsigned long long)line.bytes[0],
	       (unsigned long long)line.bytes[1], (unsigned long long)line.stalls);
	print_times("added_us", line.late_ns,
		    line.late_count < LATE_MAX ? line.late_count : LATE_MAX);
	printf("}\n");
	line.late_count = line.bytes[0] = line.bytes[1] = line.stalls = 0;
}

/* One option with its value; false: none of that name. */
static bool line_option(const char *name, const char *value)
{
	if (strcmp(name, "--loss") == 0)
		line.loss = strtod(value, NULL);
	else if (strcmp(name, "--delay-us") == 0)
		line.delay_ns = strtoull(value, NULL, 10) * 1000;
	else if (strcmp(name, "--jitter-us") == 0)
		line.jitter_ns = strtoull(value, NULL, 10) * 1000;
	else if (strcmp(name, "--rate") == 0)
		line.rate = strtoull(value, NULL, 10);
	else if (strcmp(name, "--seed") == 0)
		line.seed = strtoull(value, NULL, 10);
	else
		return false;
	return true;
}

static void command(char *text)
{
	char *save, *word = strtok_r(text, " \n", &save);

	if (word != NULL && strcmp(word, "stats") == 0) {
		stats();
	} else {
		for (; word != NULL; word = strtok_r(NULL, " \n", &save))
			if (strcmp(word, "hold") == 0 || strcmp(word, "go") == 0)
				line.held = word[0] == 'h';
			else if (!line_option(word, strtok_r(NULL, " \n", &save)))
				printf("{\"error\": \"%s\"}", word);
		printf("{}\n");
	}
	fflush(stdout);
}

/* --- the loop --- */

/* Which descriptors matter for this pair; when the next byte is due. */
static unsigned pair_watch(struct pair *p, struct pollfd *fds, uint64_t now, uint64_t *wake)
{
	for (unsigned i = 0; i < 2; i++) {
		struct way *w = &p->ways[i], *back = &p->ways[1 - i];

		fds[i] = (struct pollfd){.fd = w->from};
		if (may_read(w, now))
			fds[i].events |= POLLIN;
		else if (!w->ended && !line.held && line.rate > 0 && *wake > now + 1000000)
			*wake = now + 1000000; /* a place in front of the rate */
		if (back->blocked || (p->connecting && i == 1))
			fds[i].events |= POLLOUT;
		if (fds[i].events == 0)
			fds[i].fd = ~w->from; /* ended on one side: no POLLHUP over and over */
		if (w->chunk_out < w->chunk_in && !w->blocked && !line.held && !p->connecting &&
		    w->chunks[w->chunk_out % CHUNKS_MAX].due_ns < *wake)
			*wake = w->chunks[w->chunk_out % CHUNKS_MAX].due_ns;
	}
	return 2;
}

static void pair_serve(struct pair *p, const struct pollfd *fds)
{
	uint64_t now = now_ns();
	bool ok = true;

	if (p->connecting && fds[1].revents != 0) {
		int error = 0;
		socklen_t bytes = sizeof(error);

		getsockopt(p->ways[1].from, SOL_SOCKET, SO_ERROR, &error, &bytes);
		p->connecting = false;
		ok = error == 0;
	}
	for (unsigned i = 0; i < 2 && ok; i++) {
		struct way *w = &p->ways[i];

		if ((fds[i].revents & (POLLIN | POLLHUP | POLLERR)) != 0 && may_read(w, now))
			ok = way_read(w, now);
		if (w->blocked && (fds[1 - i].revents & POLLOUT) != 0) {
			w->blocked = false;
			w->unblocked_ns = now;
		}
		if (ok && !p->connecting)
			ok = way_write(w);
	}
	if (!ok || (p->ways[0].closed && p->ways[1].closed))
		pair_close(p, !ok);
}

static void relay(void)
{
	static struct pollfd fds[1 + PORTS_MAX + 2 * PAIRS_MAX];
	char text[256];

	for (;;) {
		uint64_t now = now_ns(), wake = now + 1000000000ull;
		unsigned n = 0, first;
		struct timespec t;

		fds[n++] = (struct pollfd){.fd = 0, .events = POLLIN};
		for (unsigned i = 0; i < port_count; i++)
			fds[n++] = (struct pollfd){.fd = ports[i].fd, .events = POLLIN};
		first = n;
		for (unsigned i = 0; i < PAIRS_MAX; i++)
			if (pairs[i] != NULL && pairs[i]->used)
				n += pair_watch(pairs[i], &fds[n], now, &wake);
		wake = wake > now ? wake - now : 0;
		t = (struct timespec){(time_t)(wake / 1000000000u), (long)(wake % 1000000000u)};
		if (ppoll(fds, n, &t, NULL) < 0 && errno != EINTR)
			die("poll");
		n = first;
		for (unsigned i = 0; i < PAIRS_MAX; i++)
			if (pairs[i] != NULL && pairs[i]->used) {
				pair_serve(pairs[i], &fds[n]);
				n += 2;
			}
		for (unsigned i = 0; i < port_count; i++)
			if (fds[1 + i].revents != 0)
				pair_accept(&ports[i]);
		if (fds[0].revents != 0) {
			if (fgets(text, sizeof(text), stdin) == NULL)
				return;
			command(text);
		}
	}
}

/* --- what a round trip, and a disk, cost by themselves --- */

static bool transfer(int fd, uint8_t *data, uint32_t bytes, bool sends)
{
	for (uint32_t at = 0; at < bytes;) {
		ssize_t n = sends ? send(fd, data + at, bytes - at, MSG_NOSIGNAL)
				  : recv(fd, data + at, bytes - at, 0);

		if (n <= 0)
			return false;
		at += (uint32_t)n;
	}
	return true;
}

static void echo(char *place)
{
	static uint8_t data[PING_BYTES];
	int at = listen_at(place), one = 1;

	for (;;) {
		int fd = accept4(at, NULL, NULL, SOCK_CLOEXEC);

		setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &one, sizeof(one));
		while (transfer(fd, data, sizeof(data), false) &&
		       transfer(fd, data, PONG_BYTES, true))
			;
		close(fd);
	}
}

static void print_samples(uint64_t *ns, uint64_t count)
{
	printf("{");
	print_times("us", ns, count);
	printf("}\n");
}

static bool round_trip(int fd)
{
	static uint8_t data[PING_BYTES];

	return transfer(fd, data, sizeof(data), true) && transfer(fd, data, PONG_BYTES, false);
}

static void ping(char *place, uint64_t count)
{
	int netns, fd;
	struct sockaddr_in a = parse_place(place, &netns);
	uint64_t *ns = calloc(count, sizeof(*ns));

	fd = socket_in(netns);
	/* A line accepts before the far end does: the first answer says that it is there. */
	for (int tries = 0; connect(fd, (struct sockaddr *)&a, sizeof(a)) < 0 || !round_trip(fd);
	     tries++) {
		if (tries > 100)
			die("no answer to the ping");
		close(fd);
		poll(NULL, 0, 20);
		fd = socket_in(-1);
	}
	for (uint64_t i = 0; i < count && ns != NULL; i++) {
		uint64_t began = now_ns();

		if (!round_trip(fd))
			die("the other side of the ping");
		ns[i] = now_ns() - began;
	}
	print_samples(ns, ns != NULL ? count : 0);
	free(ns);
}

static void disk(const char *path, uint64_t count)
{
	static _Alignas(4096) uint8_t data[8192];
	struct iovec v = {data, sizeof(data)};
	int fd = open(path, O_WRONLY | O_CREAT | O_DIRECT | O_CLOEXEC, 0600);
	uint64_t *ns = calloc(count, sizeof(*ns));

	if (fd < 0)
		die(path);
	for (uint64_t i = 0; i < 2 * count && ns != NULL;
	     i++) { /* the first round gives the file its blocks */
		uint64_t began = now_ns();

		data[0] = (uint8_t)i;
		if (pwritev2(fd, &v, 1, (off_t)(i % count * sizeof(data)), RWF_DSYNC) !=
		    sizeof(data))
			die(path);
		ns[i % count] = now_ns() - began;
	}
	print_samples(ns, ns != NULL ? count : 0);
	free(ns);
	close(fd);
}

static void add_port(char *text)
{
	char *to = strchr(text, '=');

	if (to == NULL || port_count == PORTS_MAX) {
		fprintf(stderr, "wan_relay: FROM=TO is wanted, at most %u: %s\n", PORTS_MAX, text);
		exit(2);
	}
	*to++ = '\0';
	ports[port_count].to = parse_place(to, &ports[port_count].to_netns);
	ports[port_count].fd = listen_at(text);
	port_count++;
}

int main(int argc, char **argv)
{
	const char *mode = argc > 2 ? argv[1] : "";
	uint64_t count =
		argc > 4 && strcmp(argv[3], "--count") == 0 ? strtoull(argv[4], NULL, 10) : 200;

	prctl(PR_SET_TIMERSLACK, 1);
	prctl(PR_SET_PDEATHSIG, 9);
	setvbuf(stdin, NULL, _IONBF, 0);
	if (strcmp(mode, "relay") == 0) {
		for (int i = 2; i < argc; i++)
			if (i + 1 < argc && line_option(argv[i], argv[i + 1]))
				i++;
			else
				add_port(argv[i]);
		printf("{}\n");
		fflush(stdout);
		relay();
	} else if (strcmp(mode, "echo") == 0) {
		echo(argv[2]);
	} else if (strcmp(mode, "ping") == 0 && count > 0) {
		ping(argv[2], count);
	} else if (strcmp(mode, "disk") == 0 && count > 0) {
		disk(argv[2], count);
	} else {
		fprintf(stderr,
			"usage: wan_relay relay|echo|ping|disk ...: see tests/process/lib/wan_relay.c\n");
		return 2;
	}
	return 0;
}
