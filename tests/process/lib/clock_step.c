/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A preloaded library that shifts the wall clock by the seconds in the file $TS_CLOCK_STEP.
 *
 * The file holds one 64-bit integer and is mapped, so a test can step the clock of running processes.
 */
#include <dlfcn.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <time.h>
#include <unistd.h>

static const volatile int64_t *offset_s;
static int (*real_gettime)(clockid_t clock, struct timespec *ret);

__attribute__((constructor)) static void map_offset(void)
{
	const char *path = getenv("TS_CLOCK_STEP");
	int fd = path != NULL ? open(path, O_RDONLY | O_CLOEXEC) : -1;
	void *map = mmap(NULL, sizeof(*offset_s), PROT_READ, MAP_SHARED, fd, 0);

	*(void **)&real_gettime = dlsym(RTLD_NEXT, "clock_gettime");
	offset_s = map != MAP_FAILED ? map : NULL;
	close(fd);
}

__attribute__((visibility("default"))) int clock_gettime(clockid_t clock_id, struct timespec *tp)
{
	int rc;

	if (real_gettime == NULL)
		map_offset();
	rc = real_gettime(clock_id, tp);
	if (rc == 0 && offset_s != NULL &&
	    (clock_id == CLOCK_REALTIME || clock_id == CLOCK_REALTIME_COARSE))
		tp->tv_sec += *offset_s;
	return rc;
}

__attribute__((visibility("default"))) time_t time(time_t *timer)
{
	struct timespec now;

	clock_gettime(CLOCK_REALTIME, &now);
	if (timer != NULL)
		*timer = now.tv_sec;
	return now.tv_sec;
}
