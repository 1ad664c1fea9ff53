/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Memory and locks of a call.
 *
 * Memory comes from a region that is freed as a whole, so handlers build their responses
 * without cleanup code.  Held locks are entries of one process-wide list; they live in the memory
 * of the call that holds them.
 */
#include "tools/cmd/csi/call.h"
#include "engine/os/posix/system_clock.h"

#include <pthread.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

struct lock {
	struct lock *next;
	const struct call *holder;
	const char *name;
};

static pthread_mutex_t locks_mutex = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t locks_changed = PTHREAD_COND_INITIALIZER;
static struct lock *locks;

void *call_message(struct call *call, const ProtobufCMessageDescriptor *type)
{
	void *message = call_alloc(call, type->sizeof_message);

	protobuf_c_message_init(type, message);
	return message;
}

static void *unpack_alloc(void *call, size_t bytes)
{
	return call_alloc((struct call *)call, bytes);
}

static void unpack_free(void *call, void *memory)
{
}

ProtobufCAllocator call_allocator(struct call *call)
{
	return (ProtobufCAllocator){unpack_alloc, unpack_free, call};
}

void *call_unpack(struct call *call, const ProtobufCMessageDescriptor *type, const uint8_t *data,
		  size_t bytes)
{
	ProtobufCAllocator allocator = call_allocator(call);

	return protobuf_c_message_unpack(type, &allocator, bytes, data);
}

void *call_copy(struct call *call, const ProtobufCMessage *message)
{
	struct call scratch = {0};
	uint8_t *packed = call_alloc(&scratch, protobuf_c_message_get_packed_size(message));
	void *copy = call_unpack(call, message->descriptor, packed,
				 protobuf_c_message_pack(message, packed));

	region_release(&scratch.memory, 0);
	return copy;
}

void *call_extend(struct call *call, void *array, size_t count)
{
	if (count == 0)
		return call_alloc(call, sizeof(void *));
	if ((count & (count - 1)) != 0)
		return array;
	return memcpy(call_alloc(call, 2 * count * sizeof(void *)), array, count * sizeof(void *));
}

void call_set_error(struct call *call, const char *format, ...)
{
	va_list args;

	va_start(args, format);
	format_escaped(call->error, sizeof(call->error), format, args);
	va_end(args);
}

static bool held_by_another(const struct lock *wanted)
{
	for (const struct lock *lock = locks; lock != NULL; lock = lock->next)
		if (lock->holder != wanted->holder && streq(lock->name, wanted->name))
			return true;
	return false;
}

int call_lock(struct call *call, const char *kind, const char *name, uint32_t wait_ms)
{
	struct lock *lock = call_alloc(call, sizeof(*lock));
	uint64_t end_ms = monotonic_ms() + wait_ms;
	struct timespec end = {(time_t)(end_ms / 1000), (long)(end_ms % 1000) * 1000000};
	bool busy;

	lock->holder = call;
	lock->name = call_printf(call, "%s %s", kind, name);
	pthread_mutex_lock(&locks_mutex);
	while ((busy = held_by_another(lock)) && monotonic_ms() < end_ms)
		pthread_cond_clockwait(&locks_changed, &locks_mutex, CLOCK_MONOTONIC, &end);
	if (!busy) {
		lock->next = locks;
		locks = lock;
	}
	pthread_mutex_unlock(&locks_mutex);
	return busy ? call_fail(call, GRPC_ABORTED, "another operation is in progress for %s",
				lock->name)
		    : 0;
}

void call_end(struct call *call)
{
	pthread_mutex_lock(&locks_mutex);
	for (struct lock **link = &locks; *link != NULL;) {
		if ((*link)->holder == call) {
			*link = (*link)->next;
			pthread_cond_broadcast(&locks_changed);
		} else {
			link = &(*link)->next;
		}
	}
	pthread_mutex_unlock(&locks_mutex);
	region_release(&call->memory, 0);
}

char *pairs_get(struct pairs pairs, const char *key)
{
	for (size_t i = pairs.count; i > 0; i--) /* in protobuf, the last duplicate wins */
		if (streq(pairs.items[i - 1]->key, key))
			return pairs.items[i - 1]->value;
	return "";
}

void *pair_new(struct call *call, const ProtobufCMessage *owner, const char *field, const char *key,
	       const char *value)
{
	struct pair *pair = call_message(
		call, protobuf_c_message_descriptor_get_field_by_name(owner->descriptor, field)
			      ->descriptor);

	pair->key = call_printf(call, "%s", key);
	pair->value = call_printf(call, "%s", value);
	return pair;
}

uint64_t monotonic_ms(void)
{
	return system_clock_ns(CLOCK_MONOTONIC) / MS_NS;
}

void csi_log(const char *format, ...)
{
	char text[2 * CALL_ERROR_BYTES];
	va_list args;

	va_start(args, format);
	format_escaped(text, sizeof(text), format, args);
	va_end(args);
	fprintf(stderr, "twinshore-csi: %s\n", text);
}
