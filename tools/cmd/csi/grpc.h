/* SPDX-License-Identifier: Apache-2.0 */
/* A gRPC server for Unix sockets, with unary and server-streaming methods. */
#ifndef TS_CSI_GRPC_H
#define TS_CSI_GRPC_H

#include "tools/cmd/csi/call.h"

struct grpc_method {
	const char *name;
	/* Runs in its own thread and may block.  `response` is an initialized, empty message. */
	int (*handle)(struct call *call, const void *request, void *response);
	/* Fields that must not be empty, separated by spaces.  The first names the call's subject. */
	const char *required;
	/* For a change: the kind of lock that is taken on the subject.  Changes are logged. */
	const char *lock;
	bool streams; /* the handler replies with grpc_send */
};

/* Some or all methods of a protobuf service.  A method without a name ends the table. */
struct grpc_service {
	const ProtobufCServiceDescriptor *descriptor;
	const struct grpc_method *methods;
};

struct grpc_endpoint {
	int listener;
	const struct grpc_service *const *services; /* ends with NULL */
};

#define GRPC_ENDPOINTS_MAX 4u

/* Serve until stop_fd becomes readable. */
MUST_CHECK int grpc_serve(struct call *call, const struct grpc_endpoint *endpoints, size_t count,
			  int stop_fd);

/* Send one message of a stream.  Waits while the client is behind. */
MUST_CHECK int grpc_send(struct call *call, const ProtobufCMessage *message);

/* Unpack and validate a request.  `required` is as in struct grpc_method, or NULL. */
MUST_CHECK int grpc_decode(struct call *call, const ProtobufCMessageDescriptor *type,
			   const char *required, const uint8_t *data, size_t bytes,
			   ProtobufCMessage **ret);

/* The value of the first required field, which must be a string. */
const char *grpc_subject(const ProtobufCMessage *request, const char *required);

#endif
