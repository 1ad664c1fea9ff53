/* SPDX-License-Identifier: Apache-2.0 */
/* A block device, the devices on top of it, and the processes that use them; see stack.c. */
#ifndef TS_ATTACH_STACK_H
#define TS_ATTACH_STACK_H

#include <dirent.h>
#include <stdint.h>
#include <sys/stat.h>
#include <sys/types.h>

#define STACK_LAYERS_MAX 1024U
#define STACK_NAME_BYTES 32U
#define STACK_FLUSHER_NAME "twinshore-flush"

struct device_stack {
	struct stack_layer {
		char name[STACK_NAME_BYTES]; /* in /dev and /sys/class/block */
		dev_t number;
	} layers[STACK_LAYERS_MAX]; /* each one follows a layer that it is built on */
	uint32_t count;
};

struct stack_process {
	pid_t pid;
	char name[STACK_NAME_BYTES];
};

typedef bool file_filter(const struct statx *file, const void *arg);

/* `device` is "/dev/NAME".  The stack is empty if there is no such device. */
void device_stack_read(const char *device, struct device_stack *ret);
bool device_stack_has(const struct device_stack *stack, dev_t number);
/* A file_filter for the layers of the stack `arg`, and for the files on them. */
bool device_stack_has_file(const struct statx *file, const void *arg);
/* Opens a layer for reading, with further flags.  Returns like open(2). */
int stack_layer_open(const struct stack_layer *layer, int flags);
/* Whether a filesystem, mapping or program holds it exclusively, in any namespace. */
bool stack_layer_is_claimed(const struct stack_layer *layer);

/* Each process that may be a user, in turn.  *at is NULL at first; continue until it returns false. */
bool stack_process_next(DIR **at, struct stack_process *ret);
/* Whether the filter accepts one of the files to which the directory /proc/PID/`links` leads. */
bool stack_process_has(pid_t pid, const char *links, file_filter *filter, const void *arg);
/* Like statx(2), from the kernel's cache, so that a dead network filesystem does not block it. */
bool stat_cached(int directory_fd, const char *path, struct statx *ret);

#endif
