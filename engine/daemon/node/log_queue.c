/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Log output that cannot stall the daemon.
 *
 * Callers append lines to one of two buffers while a writer thread writes the other.  The lock is
 * never held across a write, so a full pipe or a hung log disk stops only the writer.  Once the
 * buffer is full, lines are counted and dropped until the writer takes it; the count is then
 * logged at the position of the gap.
 */
#include "engine/daemon/node/log_queue.h"

#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "engine/base/err.h"

#define BUFFER_BYTES (512u << 10)
#define LINGER_MS 200

struct log_queue {
	int fd;
	log_queue_notice *notice;
	pthread_t writer;
	pthread_mutex_t lock; /* protects the fields below, except the buffer being written */
	pthread_cond_t changed;
	bool closing;
	uint64_t dropped;
	uint32_t filling; /* index of the buffer that takes new lines */
	size_t bytes;
	char buffers[2][BUFFER_BYTES];
};

/* One write per line keeps lines whole in a pipe that other processes share. */
static void write_lines(int fd, const char *text, size_t bytes)
{
	while (bytes > 0) {
		const char *end = memchr(text, '\n', bytes);
		ssize_t n = write(fd, text, end != NULL ? (size_t)(end - text) + 1 : bytes);

		if (n > 0) {
			text += n;
			bytes -= (size_t)n;
		} else if (n < 0 && (errno == EAGAIN || errno == EINTR)) {
			(void)poll(&(struct pollfd){.fd = fd, .events = POLLOUT}, 1, -1);
		} else {
			return; /* there is nowhere to report it */
		}
	}
}

static void *writer_main(void *arg)
{
	struct log_queue *q = arg;
	bool closing = false;

	while (!closing) {
		char notice[LOG_QUEUE_LINE_BYTES];
		const char *text;
		uint64_t dropped;
		size_t bytes;

		pthread_mutex_lock(&q->lock);
		while (q->bytes == 0 && !q->closing)
			pthread_cond_wait(&q->changed, &q->lock);
		text = q->buffers[q->filling];
		bytes = q->bytes;
		dropped = q->dropped;
		closing = q->closing;
		q->filling ^= 1;
		q->bytes = 0;
		q->dropped = 0;
		pthread_mutex_unlock(&q->lock);
		write_lines(q->fd, text, bytes);
		if (dropped != 0)
			write_lines(q->fd, notice, q->notice(dropped, notice));
	}
	return NULL;
}

void log_queue_linger(void)
{
	(void)poll(NULL, 0, LINGER_MS);
}

/* The lines before a failed assertion explain it. */
static void on_abort(int number)
{
	log_queue_linger();
	(void)raise(number);
}

static void queue_free(struct log_queue *q)
{
	pthread_cond_destroy(&q->changed);
	pthread_mutex_destroy(&q->lock);
	free(q);
}

int log_queue_open(int fd, log_queue_notice *notice, struct log_queue **ret_queue)
{
	const struct sigaction action = {.sa_handler = on_abort, .sa_flags = (int)SA_RESETHAND};
	struct log_queue *q = calloc(1, sizeof(*q));
	sigset_t all, before;
	int rc;

	if (q == NULL)
		return -ERR_NOMEM;
	q->fd = fd;
	q->notice = notice;
	pthread_mutex_init(&q->lock, NULL);
	pthread_cond_init(&q->changed, NULL);
	sigfillset(&all);
	pthread_sigmask(SIG_SETMASK, &all, &before);
	rc = pthread_create(&q->writer, NULL, writer_main, q);
	pthread_sigmask(SIG_SETMASK, &before, NULL);
	if (rc != 0) {
		queue_free(q);
		return -ERR_NOMEM;
	}
	pthread_setname_np(q->writer, "log");
	sigaction(SIGABRT, &action, NULL);
	*ret_queue = q;
	return 0;
}

void log_queue_put(struct log_queue *q, const char *line, size_t bytes)
{
	pthread_mutex_lock(&q->lock);
	if (q->dropped != 0 || bytes > BUFFER_BYTES - q->bytes) {
		q->dropped++;
	} else {
		memcpy(q->buffers[q->filling] + q->bytes, line, bytes);
		q->bytes += bytes;
	}
	pthread_mutex_unlock(&q->lock);
	pthread_cond_signal(&q->changed);
}

void log_queue_close(struct log_queue **queue)
{
	struct log_queue *q = *queue;
	struct timespec deadline;

	*queue = NULL;
	pthread_mutex_lock(&q->lock);
	q->closing = true;
	pthread_mutex_unlock(&q->lock);
	pthread_cond_signal(&q->changed);
	clock_gettime(CLOCK_REALTIME, &deadline);
	deadline.tv_sec++;
	if (pthread_timedjoin_np(q->writer, NULL, &deadline) == 0)
		queue_free(q);
	else
		pthread_detach(q->writer); /* the blocked writer keeps the queue until exit */
}
