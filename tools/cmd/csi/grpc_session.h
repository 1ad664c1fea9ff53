/* SPDX-License-Identifier: Apache-2.0 */
/* gRPC framing on one HTTP/2 connection.  It does no I/O, and its caller serializes all calls. */
#ifndef TS_CSI_GRPC_SESSION_H
#define TS_CSI_GRPC_SESSION_H

#include <sys/types.h>

#include "tools/cmd/csi/call.h"

#define GRPC_PREFIX_BYTES 5u /* before each message: a compression flag and the length */

struct grpc_buffer {
	uint8_t *data;
	size_t bytes, capacity;
};

struct grpc_stream {
	struct grpc_session *session; /* NULL once the client has closed or canceled the stream */
	struct grpc_stream *next;
	int32_t id;
	char path[128];
	struct grpc_buffer request; /* with its prefix; constant once dispatched */
	struct grpc_buffer reply;
	size_t reply_sent;
	bool is_post, is_grpc, dispatched, replying, finished;
	int code;
	char error[CALL_ERROR_BYTES];
};

struct grpc_session_ops {
	/* A request is complete.  The stream stays valid until grpc_stream_finish. */
	void (*dispatch)(void *arg, struct grpc_stream *stream);
	/* Returns the bytes written, 0 if the write would block, or -1. */
	ssize_t (*write)(void *arg, const uint8_t *data, size_t bytes);
};

/* NULL if memory runs out. */
struct grpc_session *grpc_session_open(const struct grpc_session_ops *ops, void *arg);
void grpc_session_close(struct grpc_session *session);

/* Both return false if the connection must be closed. */
MUST_CHECK bool grpc_session_receive(struct grpc_session *session, const uint8_t *data,
				     size_t bytes);
MUST_CHECK bool grpc_session_flush(struct grpc_session *session);
bool grpc_session_wants_write(struct grpc_session *session);

/* Queue a message.  False if the client is gone or memory runs out. */
MUST_CHECK bool grpc_stream_send(struct grpc_stream *stream, const ProtobufCMessage *message);
void grpc_stream_finish(struct grpc_stream *stream, int code, const char *error);

#endif
