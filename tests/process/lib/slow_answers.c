/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A preloaded library under which each call into the engine seems to take a minute, to the HTTP server's threads.
 *
 * Only the clocks of the waiting thread advance, so a test needs neither a load nor the time.
 */
#include <dlfcn.h>
#include <pthread.h>
#include <string.h>
#include <sys/prctl.h>
#include <time.h>

static thread_local time_t waited_s;

__attribute__((visibility("default"))) int pthread_cond_clockwait(pthread_cond_t *cond,
								  pthread_mutex_t *mutex,
								  clockid_t clock_id,
								  const struct timespec *abstime)
{
	typeof(pthread_cond_clockwait) *real;
	char name[16] = "";

	*(void **)&real = dlsym(RTLD_NEXT, "pthread_cond_clockwait");
	if (prctl(PR_GET_NAME, name) == 0 && strncmp(name, "MHD-", 4) == 0)
		waited_s += 60;
	return real(cond, mutex, clock_id, abstime);
}

__attribute__((visibility("default"))) int clock_gettime(clockid_t clock_id, struct timespec *tp)
{
	static thread_local typeof(clock_gettime) *real;
	int rc;

	if (real == nullptr)
		*(void **)&real = dlsym(RTLD_NEXT, "clock_gettime");
	rc = real(clock_id, tp);
	if (rc == 0)
		tp->tv_sec += waited_s;
	return rc;
}
