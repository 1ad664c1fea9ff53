/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The request size and read-ahead of an nbd device.
 *
 * The kernel's defaults of 128 KiB keep only two reads of a file in flight, and cut large writes into records that
 * the store must write twice.  Mappings that are created on the device later inherit the request size.
 *
 * Some kernels freeze the queue for such a change, and so wait until the helper has answered every request.  The
 * writer is therefore an orphaned process that holds none of our descriptors.
 */
#include "tools/lib/attach/device_queue.h"

#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <sys/wait.h>
#include <unistd.h>

#include "engine/port/bdev.h"

static void write_kib(int index, const char *attribute, uint64_t bytes)
{
	char path[96], text[24];
	int length = snprintf(text, sizeof(text), "%llu", (unsigned long long)(bytes >> 10U));
	int fd;

	(void)snprintf(path, sizeof(path), "/sys/block/nbd%d/queue/%s", index, attribute);
	fd = open(path, O_WRONLY | O_CLOEXEC);
	if (fd < 0)
		return;
	(void)!write(fd, text, (size_t)length);
	close(fd);
}

void device_queue_configure(int index, uint64_t read_ahead_bytes, int wait_ms)
{
	int done[2];
	pid_t child;

	if (index < 0 || pipe2(done, O_CLOEXEC) < 0)
		return;
	child = fork();
	if (child == 0) {
		(void)dup2(done[1], 0);
		closefrom(1);
		if (fork() != 0)
			_exit(0);
		/* In this order, because a change of the limits can reset the read-ahead. */
		write_kib(index, "max_sectors_kb", IO_BYTES_MAX);
		write_kib(index, "read_ahead_kb", read_ahead_bytes);
		_exit(0);
	}
	close(done[1]);
	if (child > 0)
		(void)waitpid(child, NULL, 0);
	(void)poll(&(struct pollfd){.fd = done[0], .events = POLLIN}, 1, wait_ms);
	close(done[0]);
}
