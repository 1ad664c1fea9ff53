/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The CSI driver's gRPC framing and request decoding.
 *
 * The first byte selects the mode, and the second a method.  The rest is either raw HTTP/2, which
 * follows a valid start of a call, or the call's message.  Replies are given at once or after the
 * connection has closed, and the socket may accept only a few bytes at a time.
 */
#include <stdlib.h>

#include "tools/cmd/csi/csi.pb-c.h"
#include "tools/cmd/csi/grpc.h"
#include "tools/cmd/csi/grpc_session.h"

enum { AS_MESSAGE = 1, REPLY_LATE = 2, SLOW_SOCKET = 4, NODE_SERVICE = 8 };

#define PIECE_BYTES 23u
#define MESSAGE_BYTES_MAX 16000u

struct run {
	uint8_t mode;
	const ProtobufCMessageDescriptor *type;
	struct grpc_stream *pending[16];
	size_t pending_count, writes, dispatched;
};

/* The preface, empty SETTINGS, and the HEADERS of a POST on stream 1. */
static const uint8_t opening[] = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
				 "\0\0\0\4\0\0\0\0\0"
				 "\0\0\24\1\4\0\0\0\1\203\204\137\20application/grpc";

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes);

static void echo(const struct run *run, struct grpc_stream *stream)
{
	struct call call = {0};
	ProtobufCMessage *request;
	int rc = grpc_decode(&call, run->type, NULL, stream->request.data + GRPC_PREFIX_BYTES,
			     stream->request.bytes - GRPC_PREFIX_BYTES, &request);

	for (int i = 0; rc == 0 && i < 2; i++)
		rc = grpc_stream_send(stream, request) ? 0 : GRPC_CANCELLED;
	call_end(&call);
	grpc_stream_finish(stream, rc, call.error);
}

static void dispatch(void *arg, struct grpc_stream *stream)
{
	struct run *run = arg;

	run->dispatched++;
	if ((run->mode & REPLY_LATE) != 0 && run->pending_count < ARRAY_COUNT(run->pending))
		run->pending[run->pending_count++] = stream;
	else
		echo(run, stream);
}

static ssize_t discard(void *arg, const uint8_t *data, size_t bytes)
{
	struct run *run = arg;
	size_t limit = (run->mode & SLOW_SOCKET) != 0 ? run->writes++ % 8 : bytes;

	return (ssize_t)(bytes < limit ? bytes : limit);
}

static bool feed(struct grpc_session *session, const uint8_t *data, size_t bytes)
{
	for (size_t at = 0; at < bytes; at += PIECE_BYTES)
		if (!grpc_session_receive(session, data + at,
					  bytes - at < PIECE_BYTES ? bytes - at : PIECE_BYTES) ||
		    !grpc_session_flush(session))
			return false;
	return true;
}

static bool feed_message(struct grpc_session *session, const uint8_t *data, size_t bytes)
{
	size_t length = GRPC_PREFIX_BYTES + bytes;
	const uint8_t frame[] = {0, (uint8_t)(length >> 8), (uint8_t)length, 0, 1, 0, 0, 0, 1};
	const uint8_t prefix[] = {0, 0, 0, (uint8_t)(bytes >> 8), (uint8_t)bytes};

	return feed(session, frame, sizeof(frame)) && feed(session, prefix, sizeof(prefix)) &&
	       feed(session, data, bytes);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes)
{
	static const struct grpc_session_ops ops = {dispatch, discard};
	const ProtobufCServiceDescriptor *service;
	struct grpc_session *session;
	struct run run = {0};

	if (bytes < 2 || bytes > MESSAGE_BYTES_MAX)
		return 0;
	run.mode = data[0];
	service = (run.mode & NODE_SERVICE) != 0 ? &csi__v1__node__descriptor
						 : &csi__v1__controller__descriptor;
	run.type = service->methods[data[1] % service->n_methods].input;
	session = grpc_session_open(&ops, &run);
	if (session == NULL || !feed(session, opening, sizeof(opening) - 1))
		abort();
	if ((run.mode & AS_MESSAGE) == 0)
		feed(session, data + 2, bytes - 2);
	else if (!feed_message(session, data + 2, bytes - 2) || run.dispatched != 1)
		abort(); /* a well-framed message always reaches its handler */
	grpc_session_close(session);
	while (run.pending_count > 0)
		echo(&run, run.pending[--run.pending_count]);
	return 0;
}
