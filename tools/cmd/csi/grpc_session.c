/* SPDX-License-Identifier: Apache-2.0 */
/*
 * gRPC framing on nghttp2.
 *
 * A call is one HTTP/2 stream.  Its request is collected until the client ends the stream, checked
 * to be exactly one uncompressed message, and dispatched.  The reply consists of headers, messages
 * and trailers with the status; a failure before the first message is a single HEADERS frame.
 * A dispatched stream outlives its connection, because a change must not be abandoned halfway.
 *
 * nghttp2's HTTP checks are off: on Unix sockets, clients send an empty or path-like :authority.
 */
#include "tools/cmd/csi/grpc_session.h"

#include <endian.h>
#include <nghttp2/nghttp2.h>
#include <stdio.h>
#include <stdlib.h>

#define MESSAGE_BYTES_MAX (4u << 20)
#define SESSION_BYTES_MAX (8u << 20) /* of all requests on one connection */
#define STREAMS_MAX 2048u /* generous, because nghttp2 ends a connection that exceeds it */
#define CONTENT_TYPE "application/grpc"

struct grpc_session {
	nghttp2_session *http;
	const struct grpc_session_ops *ops;
	void *arg;
	struct grpc_stream *streams;
	size_t request_bytes;
};

/* Append uninitialized bytes; NULL if memory runs out. */
static uint8_t *buffer_extend(struct grpc_buffer *buffer, size_t bytes)
{
	if (buffer->capacity - buffer->bytes < bytes) {
		size_t capacity = 2 * buffer->bytes + bytes;
		uint8_t *data = realloc(buffer->data, capacity);

		if (data == NULL)
			return NULL;
		buffer->data = data;
		buffer->capacity = capacity;
	}
	buffer->bytes += bytes;
	return buffer->data + buffer->bytes - bytes;
}

static void stream_free(struct grpc_stream *stream)
{
	free(stream->request.data);
	free(stream->reply.data);
	free(stream);
}

static void stream_detach(struct grpc_session *session, struct grpc_stream **link)
{
	struct grpc_stream *stream = *link;

	*link = stream->next;
	session->request_bytes -= stream->request.bytes;
	stream->session = NULL;
	if (!stream->dispatched || stream->finished)
		stream_free(stream);
}

static nghttp2_nv header(char *name, char *value)
{
	return (nghttp2_nv){(uint8_t *)name, (uint8_t *)value, strlen(name), strlen(value), 0};
}

static void percent_encode(const char *text, char encoded[3 * CALL_ERROR_BYTES])
{
	for (const uint8_t *c = (const uint8_t *)text; *c != '\0'; c++) {
		bool plain = *c >= ' ' && *c <= '~' && *c != '%' && (*c != ' ' || c[1] != '\0');

		encoded += snprintf(encoded, 4, plain ? "%c" : "%%%02X", *c);
	}
	*encoded = '\0';
}

static int submit_status(struct grpc_stream *stream)
{
	char code[12], message[3 * CALL_ERROR_BYTES];
	nghttp2_nv headers[4] = {header(":status", "200"), header("content-type", CONTENT_TYPE)};
	size_t count = stream->code != 0 ? 4 : 3;

	snprintf(code, sizeof(code), "%d", stream->code);
	percent_encode(stream->error, message);
	headers[2] = header("grpc-status", code);
	headers[3] = header("grpc-message", message);
	if (stream->replying)
		return nghttp2_submit_trailer(stream->session->http, stream->id, headers + 2,
					      count - 2);
	if (!stream->is_post || !stream->is_grpc)
		headers[0] = header(":status", stream->is_post ? "415" : "405");
	return nghttp2_submit_response(stream->session->http, stream->id, headers, count, NULL);
}

static ssize_t read_reply(nghttp2_session *http, int32_t id, uint8_t *to, size_t bytes,
			  uint32_t *flags, nghttp2_data_source *source, void *arg)
{
	struct grpc_stream *stream = source->ptr;
	size_t left = stream->reply.bytes - stream->reply_sent;

	if (left == 0 && !stream->finished)
		return NGHTTP2_ERR_DEFERRED;
	bytes = bytes < left ? bytes : left;
	memcpy(to, stream->reply.data + stream->reply_sent, bytes);
	stream->reply_sent += bytes;
	if (bytes < left)
		return (ssize_t)bytes;
	stream->reply.bytes = stream->reply_sent = 0;
	if (stream->finished) {
		*flags |= NGHTTP2_DATA_FLAG_EOF | NGHTTP2_DATA_FLAG_NO_END_STREAM;
		if (submit_status(stream) != 0)
			return NGHTTP2_ERR_CALLBACK_FAILURE;
	}
	return (ssize_t)bytes;
}

bool grpc_stream_send(struct grpc_stream *stream, const ProtobufCMessage *message)
{
	nghttp2_nv headers[] = {header(":status", "200"), header("content-type", CONTENT_TYPE)};
	nghttp2_data_provider provider = {{.ptr = stream}, read_reply};
	size_t bytes = protobuf_c_message_get_packed_size(message);
	uint32_t length = htobe32((uint32_t)bytes);
	uint8_t *to;

	if (stream->session == NULL)
		return false;
	to = buffer_extend(&stream->reply, GRPC_PREFIX_BYTES + bytes);
	if (to == NULL)
		return false;
	to[0] = 0;
	memcpy(to + 1, &length, sizeof(length));
	protobuf_c_message_pack(message, to + GRPC_PREFIX_BYTES);
	if (stream->replying)
		nghttp2_session_resume_data(stream->session->http, stream->id);
	else
		stream->replying =
			nghttp2_submit_response(stream->session->http, stream->id, headers,
						ARRAY_COUNT(headers), &provider) == 0;
	return stream->replying;
}

void grpc_stream_finish(struct grpc_stream *stream, int code, const char *error)
{
	stream->finished = true;
	stream->code = code;
	snprintf(stream->error, sizeof(stream->error), "%s", error);
	if (stream->session == NULL)
		stream_free(stream);
	else if (stream->replying)
		nghttp2_session_resume_data(stream->session->http, stream->id);
	else if (submit_status(stream) != 0)
		nghttp2_session_terminate_session(stream->session->http, NGHTTP2_INTERNAL_ERROR);
}

/* The stream with this id, if it is still collecting its request. */
static struct grpc_stream *receiving(nghttp2_session *http, int32_t id)
{
	struct grpc_stream *stream = nghttp2_session_get_stream_user_data(http, id);

	return stream != NULL && !stream->dispatched && !stream->finished ? stream : NULL;
}

static int on_begin_headers(nghttp2_session *http, const nghttp2_frame *frame, void *arg)
{
	struct grpc_session *session = arg;
	struct grpc_stream *stream;

	if (frame->hd.type != NGHTTP2_HEADERS || frame->headers.cat != NGHTTP2_HCAT_REQUEST)
		return 0;
	stream = calloc(1, sizeof(*stream));
	if (stream == NULL)
		return NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE;
	stream->session = session;
	stream->id = frame->hd.stream_id;
	stream->next = session->streams;
	session->streams = stream;
	return nghttp2_session_set_stream_user_data(http, stream->id, stream);
}

static int on_header(nghttp2_session *http, const nghttp2_frame *frame, const uint8_t *name_data,
		     size_t name_bytes, const uint8_t *value_data, size_t value_bytes,
		     uint8_t flags, void *arg)
{
	struct grpc_stream *stream = receiving(http, frame->hd.stream_id);
	const char *name = (const char *)name_data, *value = (const char *)value_data;

	if (stream == NULL || strlen(name) != name_bytes || strlen(value) != value_bytes)
		return 0;
	if (streq(name, ":path"))
		snprintf(stream->path, sizeof(stream->path), "%s", value);
	else if (streq(name, ":method"))
		stream->is_post = streq(value, "POST");
	else if (streq(name, "content-type"))
		stream->is_grpc = streq(value, CONTENT_TYPE) || streq(value, CONTENT_TYPE "+proto");
	return 0;
}

static size_t announced_bytes(const struct grpc_buffer *request)
{
	uint32_t length = 0;

	if (request->bytes >= GRPC_PREFIX_BYTES)
		memcpy(&length, request->data + 1, sizeof(length));
	return be32toh(length);
}

static int on_data(nghttp2_session *http, uint8_t flags, int32_t id, const uint8_t *data,
		   size_t bytes, void *arg)
{
	struct grpc_stream *stream = receiving(http, id);
	struct grpc_session *session = arg;
	uint8_t *to = NULL;

	if (stream == NULL || bytes == 0)
		return 0;
	if (session->request_bytes + bytes <= SESSION_BYTES_MAX)
		to = buffer_extend(&stream->request, bytes);
	if (to == NULL) {
		grpc_stream_finish(stream, GRPC_RESOURCE_EXHAUSTED,
				   "too much request data is pending");
		return 0;
	}
	memcpy(to, data, bytes);
	session->request_bytes += bytes;
	if (announced_bytes(&stream->request) > MESSAGE_BYTES_MAX)
		grpc_stream_finish(stream, GRPC_RESOURCE_EXHAUSTED, "the request exceeds 4 MiB");
	return 0;
}

static int on_frame(nghttp2_session *http, const nghttp2_frame *frame, void *arg)
{
	struct grpc_stream *stream = receiving(http, frame->hd.stream_id);
	struct grpc_session *session = arg;

	if (stream == NULL ||
	    (frame->hd.type != NGHTTP2_HEADERS && frame->hd.type != NGHTTP2_DATA) ||
	    (frame->hd.flags & NGHTTP2_FLAG_END_STREAM) == 0)
		return 0;
	if (!stream->is_post || !stream->is_grpc) {
		grpc_stream_finish(stream, GRPC_INTERNAL, "expected a POST of " CONTENT_TYPE);
	} else if (stream->request.bytes != GRPC_PREFIX_BYTES + announced_bytes(&stream->request)) {
		grpc_stream_finish(stream, GRPC_INTERNAL, "expected exactly one complete message");
	} else if (stream->request.data[0] != 0) {
		grpc_stream_finish(stream, GRPC_UNIMPLEMENTED, "compression is not supported");
	} else {
		stream->dispatched = true;
		session->ops->dispatch(session->arg, stream);
	}
	return 0;
}

/* After an early error, tell the client to stop sending. */
static int on_frame_sent(nghttp2_session *http, const nghttp2_frame *frame, void *arg)
{
	if (frame->hd.type == NGHTTP2_HEADERS && (frame->hd.flags & NGHTTP2_FLAG_END_STREAM) != 0 &&
	    nghttp2_session_get_stream_remote_close(http, frame->hd.stream_id) == 0)
		return nghttp2_submit_rst_stream(http, 0, frame->hd.stream_id, NGHTTP2_NO_ERROR);
	return 0;
}

static int on_stream_close(nghttp2_session *http, int32_t id, uint32_t error, void *arg)
{
	struct grpc_session *session = arg;
	struct grpc_stream **link = &session->streams;

	while (*link != NULL && (*link)->id != id)
		link = &(*link)->next;
	if (*link != NULL)
		stream_detach(session, link);
	return 0;
}

static ssize_t on_send(nghttp2_session *http, const uint8_t *data, size_t bytes, int flags,
		       void *arg)
{
	struct grpc_session *session = arg;
	ssize_t written = session->ops->write(session->arg, data, bytes);

	if (written < 0)
		return NGHTTP2_ERR_CALLBACK_FAILURE;
	return written == 0 ? NGHTTP2_ERR_WOULDBLOCK : written;
}

struct grpc_session *grpc_session_open(const struct grpc_session_ops *ops, void *arg)
{
	const nghttp2_settings_entry limit = {NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS, STREAMS_MAX};
	struct grpc_session *session = calloc(1, sizeof(*session));
	nghttp2_session_callbacks *callbacks = NULL;
	nghttp2_option *option = NULL;
	bool opened = false;

	if (session == NULL)
		return NULL;
	session->ops = ops;
	session->arg = arg;
	if (nghttp2_session_callbacks_new(&callbacks) == 0 && nghttp2_option_new(&option) == 0) {
		nghttp2_session_callbacks_set_on_begin_headers_callback(callbacks,
									on_begin_headers);
		nghttp2_session_callbacks_set_on_header_callback(callbacks, on_header);
		nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks, on_data);
		nghttp2_session_callbacks_set_on_frame_recv_callback(callbacks, on_frame);
		nghttp2_session_callbacks_set_on_frame_send_callback(callbacks, on_frame_sent);
		nghttp2_session_callbacks_set_on_stream_close_callback(callbacks, on_stream_close);
		nghttp2_session_callbacks_set_send_callback(callbacks, on_send);
		nghttp2_option_set_no_http_messaging(option, 1);
		nghttp2_option_set_no_closed_streams(option, 1);
		opened = nghttp2_session_server_new2(&session->http, callbacks, session, option) ==
				 0 &&
			 nghttp2_submit_settings(session->http, 0, &limit, 1) == 0;
	}
	nghttp2_option_del(option);
	nghttp2_session_callbacks_del(callbacks);
	if (opened)
		return session;
	grpc_session_close(session);
	return NULL;
}

void grpc_session_close(struct grpc_session *session)
{
	nghttp2_session_del(session->http); /* does not call on_stream_close */
	while (session->streams != NULL)
		stream_detach(session, &session->streams);
	free(session);
}

bool grpc_session_receive(struct grpc_session *session, const uint8_t *data, size_t bytes)
{
	return nghttp2_session_mem_recv(session->http, data, bytes) >= 0;
}

bool grpc_session_flush(struct grpc_session *session)
{
	return nghttp2_session_send(session->http) == 0 &&
	       (nghttp2_session_want_read(session->http) || grpc_session_wants_write(session));
}

bool grpc_session_wants_write(struct grpc_session *session)
{
	return nghttp2_session_want_write(session->http);
}
