/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The context of one gRPC call: its memory, its error message and the locks that it holds.
 *
 * Fallible functions of the driver return a gRPC status code, 0 on success, and leave the cause in
 * call->error.  Everything allocated from a call is freed by call_end.
 */
#ifndef TS_CSI_CALL_H
#define TS_CSI_CALL_H

#include <protobuf-c/protobuf-c.h>
#include <stdint.h>
#include <string.h>

#include "tools/lib/common/csi_config.h"

enum grpc_code {
	GRPC_OK = 0,
	GRPC_CANCELLED = 1,
	GRPC_INVALID_ARGUMENT = 3,
	GRPC_DEADLINE_EXCEEDED = 4,
	GRPC_NOT_FOUND = 5,
	GRPC_ALREADY_EXISTS = 6,
	GRPC_PERMISSION_DENIED = 7,
	GRPC_RESOURCE_EXHAUSTED = 8,
	GRPC_FAILED_PRECONDITION = 9,
	GRPC_ABORTED = 10,
	GRPC_OUT_OF_RANGE = 11,
	GRPC_UNIMPLEMENTED = 12,
	GRPC_INTERNAL = 13,
	GRPC_UNAVAILABLE = 14,
};

#define CALL_ERROR_BYTES 768u

struct call {
	const struct csi_config *config;
	struct grpc_stream *stream; /* NULL for background work */
	struct region memory;
	bool no_wait;	     /* fail at once while a group has no primary */
	uint32_t timeout_ms; /* of each request to a pool, or 0 for the default */
	char error[CALL_ERROR_BYTES];
};

/* Release the call's locks and memory.  The error message stays readable. */
void call_end(struct call *call);

/* Record the cause of a failure, which may quote call->error, and evaluate to `code`. */
#define call_fail(call, code, ...) (call_set_error(call, __VA_ARGS__), (int)(code))
PRINTF_LIKE(2, 3) void call_set_error(struct call *call, const char *format, ...);

/* Zeroed memory.  These functions end the process if memory runs out; it keeps no state. */
#define call_alloc(call, bytes) region_allocate(&(call)->memory, bytes)
#define call_printf(call, ...) region_format(&(call)->memory, __VA_ARGS__)
void *call_message(struct call *call, const ProtobufCMessageDescriptor *type);
void *call_copy(struct call *call, const ProtobufCMessage *message);
ProtobufCAllocator call_allocator(struct call *call);
/* NULL if the bytes are not a message of that type. */
void *call_unpack(struct call *call, const ProtobufCMessageDescriptor *type, const uint8_t *data,
		  size_t bytes);
/* Make space for one more pointer in an array that only this function has allocated. */
void *call_extend(struct call *call, void *array, size_t count);

#define NEW(call, type) call_message(call, &type##__descriptor)
#define APPEND(call, owner, field, item)                                                \
	do {                                                                            \
		(owner)->field = call_extend(call, (owner)->field, (owner)->n_##field); \
		(owner)->field[(owner)->n_##field++] = (item);                          \
	} while (0)

/* Hold a named lock until call_end.  GRPC_ABORTED if another call still holds it after wait_ms. */
MUST_CHECK int call_lock(struct call *call, const char *kind, const char *name, uint32_t wait_ms);

/* The layout that protobuf-c gives to the entries of every map<string, string>, and to labels. */
struct pair {
	ProtobufCMessage base;
	char *key;
	char *value;
};

struct pairs {
	size_t count;
	struct pair **items;
};

#define PAIRS(owner, field) ((struct pairs){(owner)->n_##field, (struct pair **)(owner)->field})
#define PUT(call, owner, field, key, value) \
	APPEND(call, owner, field, pair_new(call, &(owner)->base, #field, key, value))

/* The value of a key, or "". */
char *pairs_get(struct pairs pairs, const char *key);
void *pair_new(struct call *call, const ProtobufCMessage *owner, const char *field, const char *key,
	       const char *value);

static inline bool streq(const char *a, const char *b)
{
	return strcmp(a, b) == 0;
}

static inline bool strings_contain(char *const *strings, size_t count, const char *wanted)
{
	for (size_t i = 0; i < count; i++)
		if (streq(strings[i], wanted))
			return true;
	return false;
}

uint64_t monotonic_ms(void);
/* Write one line to standard error, with control characters escaped. */
PRINTF_LIKE(1, 2) void csi_log(const char *format, ...);

#endif
