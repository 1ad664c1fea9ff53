/* SPDX-License-Identifier: Apache-2.0 */
/* Files in memory, for libraries that take a path: the container has no writable directory. */
#include <sys/mman.h>

#include "tools/cmd/operator/operator.h"

static void close_file(void *file)
{
	fclose(file);
}

const char *memory_file(const char *text)
{
	return memory_file_of(text, strlen(text));
}

const char *memory_file_of(const char *data, size_t bytes)
{
	int fd = memfd_create("twinshore", MFD_CLOEXEC);
	FILE *file = scope_own(fd >= 0 ? fdopen(fd, "w") : NULL, close_file);

	if (file == NULL || fwrite(data, 1, bytes, file) != bytes || fflush(file) != 0)
		return fail_null("io", "", "cannot keep a file in memory: %m");
	return format("/proc/self/fd/%d", fd);
}

const char *memory_file_for_child(const char *path)
{
	return format("/proc/%d/fd%s", getpid(), strrchr(path, '/'));
}
