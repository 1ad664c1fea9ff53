/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The gRPC server's sockets and threads.
 *
 * The main thread polls all connections.  Up to a limit, each request gets its own thread, so a
 * handler can block on a site or on mkfs without delaying other calls.  One mutex protects all
 * sessions; a handler takes it only to queue its reply, and then wakes the main thread.  Handlers
 * ignore the client's deadline: the change completes, and the client's retry finds it done.
 */
#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <unistd.h>

#include "tools/cmd/csi/discovery.h"
#include "tools/cmd/csi/grpc.h"
#include "tools/cmd/csi/grpc_session.h"
#include "tools/cmd/csi/metrics.h"
#include "tools/cmd/csi/system.h"

#define CONNECTIONS_MAX 256u
#define WORKERS_MAX 64u
#define CALLS_MAX 4096u		       /* running or queued */
#define BACKLOG_BYTES_MAX (256u << 10) /* of a streamed reply */
#define STALL_SECONDS_MAX 120

struct connection {
	struct grpc_session *session; /* NULL: the slot is free */
	const struct grpc_endpoint *endpoint;
	int fd;
};

struct job {
	struct job *next;
	struct call call;
	const struct grpc_method *method;
	const ProtobufCMethodDescriptor *types;
};

static struct {
	pthread_mutex_t mutex;
	pthread_cond_t flushed;
	const struct csi_config *config;
	struct connection connections[CONNECTIONS_MAX];
	struct job *queue, **queue_end;
	unsigned calls, workers;
	int wake_fd;
} server = {PTHREAD_MUTEX_INITIALIZER, PTHREAD_COND_INITIALIZER};

int grpc_send(struct call *call, const ProtobufCMessage *message)
{
	struct grpc_stream *stream = call->stream;
	struct timespec end = {.tv_sec = (time_t)(monotonic_ms() / 1000) + STALL_SECONDS_MAX};
	int stalled = 0;
	bool sent;

	pthread_mutex_lock(&server.mutex);
	while (!stalled && stream->session != NULL && stream->reply.bytes > BACKLOG_BYTES_MAX)
		stalled = pthread_cond_clockwait(&server.flushed, &server.mutex, CLOCK_MONOTONIC,
						 &end);
	sent = !stalled && grpc_stream_send(stream, message);
	pthread_mutex_unlock(&server.mutex);
	eventfd_write(server.wake_fd, 1);
	return sent ? 0 : call_fail(call, GRPC_CANCELLED, "the client is not reading the reply");
}

static int job_run(struct job *job)
{
	struct call *call = &job->call;
	const struct grpc_method *method = job->method;
	const struct grpc_buffer *in = &call->stream->request;
	ProtobufCMessage *request, *response = call_message(call, job->types->output);
	int rc = grpc_decode(call, job->types->input, method->required,
			     in->data + GRPC_PREFIX_BYTES, in->bytes - GRPC_PREFIX_BYTES, &request);
	const char *subject = rc == 0 ? grpc_subject(request, method->required) : "";
	uint64_t began_ms = monotonic_ms();

	metrics_call_began(method->name);
	if (rc == 0 && method->lock != NULL)
		rc = call_lock(call, method->lock, subject, 0);
	if (rc == 0)
		rc = method->handle(call, request, response);
	if (rc != 0)
		csi_log("%s %.128s: error %d: %s", method->name, subject, rc, call->error);
	else if (method->lock != NULL)
		csi_log("%s %.128s: done", method->name, subject);
	if (rc == 0 && !method->streams)
		rc = grpc_send(call, response);
	call_end(call); /* before the status, so that the client's next call finds no lock */
	metrics_call_ended(method->name, rc, monotonic_ms() - began_ms);
	return rc;
}

/* Runs its first job and then queued ones.  A job that was canceled before it began is dropped. */
static void *work(void *first)
{
	pthread_mutex_lock(&server.mutex);
	for (struct job *job = first; job != NULL;) {
		int rc = GRPC_CANCELLED;

		if (job->call.stream->session != NULL) {
			pthread_mutex_unlock(&server.mutex);
			rc = job_run(job);
			pthread_mutex_lock(&server.mutex);
		}
		grpc_stream_finish(job->call.stream, rc, job->call.error);
		eventfd_write(server.wake_fd, 1);
		server.calls--;
		free(job);
		job = server.queue;
		if (job != NULL)
			server.queue = job->next;
	}
	server.workers--;
	pthread_mutex_unlock(&server.mutex);
	return NULL;
}

static bool job_submit(struct job *job)
{
	if (server.workers < WORKERS_MAX && thread_start(work, job)) {
		server.workers++;
		return true;
	}
	if (server.workers == 0)
		return false;
	*(server.queue != NULL ? server.queue_end : &server.queue) = job;
	server.queue_end = &job->next;
	return true;
}

/* `path` is /PACKAGE.SERVICE/METHOD. */
static bool route(const struct grpc_endpoint *endpoint, const char *path, struct job *job)
{
	for (const struct grpc_service *const *s = endpoint->services; *s != NULL; s++) {
		const ProtobufCServiceDescriptor *service = (*s)->descriptor;
		size_t length = strlen(service->name);

		if (path[0] != '/' || strncmp(path + 1, service->name, length) != 0 ||
		    path[length + 1] != '/')
			continue;
		for (job->method = (*s)->methods; job->method->name != NULL; job->method++) {
			if (!streq(job->method->name, path + length + 2))
				continue;
			job->types = protobuf_c_service_descriptor_get_method_by_name(
				service, job->method->name);
			return true;
		}
	}
	return false;
}

static void dispatch(void *arg, struct grpc_stream *stream)
{
	const struct connection *connection = arg;
	struct job routed = {.call = {.config = discovery_config(server.config), .stream = stream}},
		   *job;

	if (!route(connection->endpoint, stream->path, &routed)) {
		call_set_error(&routed.call, "this endpoint does not serve %s", stream->path);
		grpc_stream_finish(stream, GRPC_UNIMPLEMENTED, routed.call.error);
		return;
	}
	job = server.calls < CALLS_MAX ? malloc(sizeof(*job)) : NULL;
	if (job != NULL)
		*job = routed;
	if (job != NULL && job_submit(job)) {
		server.calls++;
		return;
	}
	free(job);
	grpc_stream_finish(stream, GRPC_UNAVAILABLE, "too many calls are in progress");
}

static ssize_t connection_write(void *arg, const uint8_t *data, size_t bytes)
{
	const struct connection *connection = arg;
	ssize_t written = send(connection->fd, data, bytes, MSG_NOSIGNAL);

	return written < 0 && errno == EAGAIN ? 0 : written;
}

static void connection_accept(const struct grpc_endpoint *endpoint)
{
	static const struct grpc_session_ops ops = {dispatch, connection_write};
	int fd = accept4(endpoint->listener, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC);

	if (fd < 0)
		return;
	for (size_t i = 0; i < CONNECTIONS_MAX; i++) {
		struct connection *connection = &server.connections[i];

		if (connection->session != NULL)
			continue;
		*connection =
			(struct connection){grpc_session_open(&ops, connection), endpoint, fd};
		if (connection->session != NULL)
			return;
	}
	close(fd);
}

/* Handle the events in `watch` and set it up for the next poll. */
static void connection_step(struct connection *connection, struct pollfd *watch)
{
	bool alive = true;

	watch->fd = -1;
	if (connection->session == NULL)
		return;
	if ((watch->revents & ~POLLOUT) != 0) {
		uint8_t data[16384];
		ssize_t bytes = read(connection->fd, data, sizeof(data));

		alive = bytes > 0 ? grpc_session_receive(connection->session, data, (size_t)bytes)
				  : bytes < 0 && errno == EAGAIN;
	}
	if (alive && grpc_session_flush(connection->session)) {
		watch->fd = connection->fd;
		watch->events =
			grpc_session_wants_write(connection->session) ? POLLIN | POLLOUT : POLLIN;
		return;
	}
	grpc_session_close(connection->session);
	close(connection->fd);
	connection->session = NULL;
}

int grpc_serve(struct call *call, const struct grpc_endpoint *endpoints, size_t count, int stop_fd)
{
	enum { STOP = CONNECTIONS_MAX, WAKE, LISTENERS };
	struct pollfd watches[LISTENERS + GRPC_ENDPOINTS_MAX] = {0};
	eventfd_t wakes;

	server.config = call->config;
	server.wake_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
	if (server.wake_fd < 0)
		return system_fail(call, "create", "an event descriptor");
	watches[STOP] = (struct pollfd){stop_fd, POLLIN};
	watches[WAKE] = (struct pollfd){server.wake_fd, POLLIN};
	for (size_t i = 0; i < count; i++)
		watches[LISTENERS + i] = (struct pollfd){endpoints[i].listener, POLLIN};
	while (watches[STOP].revents == 0) {
		eventfd_read(server.wake_fd, &wakes);
		pthread_mutex_lock(&server.mutex);
		for (size_t i = 0; i < count; i++)
			if (watches[LISTENERS + i].revents != 0)
				connection_accept(&endpoints[i]);
		for (size_t i = 0; i < CONNECTIONS_MAX; i++)
			connection_step(&server.connections[i], &watches[i]);
		pthread_cond_broadcast(&server.flushed);
		pthread_mutex_unlock(&server.mutex);
		if (poll(watches, LISTENERS + count, discovery_tick()) < 0 && errno != EINTR)
			return system_fail(call, "poll", "the connections");
	}
	return 0;
}
