/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/daemon/node/watchdog.c
 * Purpose.     End a process whose engine hangs, so that clients go elsewhere and the service manager starts it again.
 * Invariants.  WD1 Only time that this thread has seen pass counts: a machine or a process that stood still does not hang.
 *              WD2 Connections are shut down first: while a thread is in a call that cannot be interrupted, the dead process
 *                  keeps its files, and its clients would wait for an answer.
 * Locks.       A semaphore that ends the thread; the loop's due time is read atomically.
 * Failure.     None: it is the last resort.
 * Limits.      PERIOD_MS_MAX between two looks, PARTS looks within hang_ms.
 */
#include "engine/daemon/node/watchdog.h"

#include <errno.h>
#include <pthread.h>
#include <semaphore.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

#include "engine/base/assert.h"
#include "engine/base/err.h"
#include "engine/base/log.h"
#include "engine/daemon/node/log_queue.h"
#include "engine/os/posix/file.h"
#include "engine/os/uring/loop.h"
#include "engine/os/posix/notify.h"
#include "engine/os/posix/system_clock.h"

#define PARTS 8u
#define PERIOD_MS_MAX 1000u
#define FILES_MAX (1u << 20)

struct watchdog {
	struct uring_loop *loop;
	struct log *log;
	uint64_t hang_ns, period_ns;
	uint64_t notify_ns; /* how often the service manager wants to hear of us; 0: never */
	pid_t watched;	    /* the thread of the loop */
	pthread_t thread;
	sem_t end;
};

uint64_t lateness_look(struct lateness *l, uint64_t due_ns, uint64_t now_ns, uint64_t period_ns)
{
	uint64_t passed = l->at_ns != 0 ? now_ns - l->at_ns : 0;

	l->at_ns = now_ns;
	if (due_ns != l->due_ns || now_ns <= due_ns) {
		l->due_ns = due_ns;
		l->late_ns = 0;
		return 0;
	}
	l->late_ns += passed > 2 * period_ns ? 2 * period_ns : passed; /* WD1 */
	return l->late_ns;
}

/* Where in the kernel the thread is, if that can be told. */
static void where(const struct watchdog *w, char *ret, size_t bytes)
{
	char path[64], text[64];
	int n;

	snprintf(path, sizeof(path), "/proc/self/task/%d/wchan", (int)w->watched);
	n = file_read(path, text, sizeof(text) - 1);
	ret[0] = '\0';
	if (n <= 1) /* "0": not in the kernel, or a secret */
		return;
	text[n] = '\0';
	snprintf(ret, bytes, " (in kernel function %s)", text);
}

/* WD2 */
static void connections_shut(void)
{
	struct rlimit files;
	int count = (int)FILES_MAX;

	if (getrlimit(RLIMIT_NOFILE, &files) == 0 && files.rlim_cur < FILES_MAX)
		count = (int)files.rlim_cur;
	for (int fd = STDERR_FILENO + 1; fd < count; fd++)
		(void)!shutdown(fd, SHUT_RDWR); /* what is no socket stays as it is */
}

static void give_up(const struct watchdog *w, uint64_t late_ns)
{
	char place[96];

	where(w, place, sizeof(place));
	log_error(w->log, "node",
		  "the engine has hung for %llu ms%s; exiting so that clients can fail over and "
		  "the service can restart",
		  (unsigned long long)(late_ns / MS_NS), place);
	connections_shut();
	log_queue_linger();
	_exit(1);
}

/* False: the thread ends. */
static bool sleep_period(struct watchdog *w)
{
	/* Nobody sets this clock back. */
	struct timespec until = system_deadline(CLOCK_MONOTONIC, w->period_ns);

	while (sem_clockwait(&w->end, CLOCK_MONOTONIC, &until) != 0)
		if (errno != EINTR)
			return true;
	return false;
}

static void *watchdog_main(void *arg)
{
	struct watchdog *w = arg;
	struct lateness l = {0};
	uint64_t told = 0;

	while (sleep_period(w)) {
		uint64_t now = system_clock_ns(CLOCK_BOOTTIME);
		uint64_t late = lateness_look(&l, uring_loop_due(w->loop), now, w->period_ns);

		if (w->hang_ns != 0 && late >= w->hang_ns)
			give_up(w, late);
		if (w->notify_ns != 0 && now - told >= w->notify_ns) {
			uring_notify("WATCHDOG=1");
			told = now;
		}
	}
	return NULL;
}

/* WatchdogSec of the unit, a third of it: sd_watchdog_enabled(3). */
static uint64_t notify_wanted_ns(void)
{
	const char *us = getenv("WATCHDOG_USEC"), *pid = getenv("WATCHDOG_PID");

	if (us == NULL || (pid != NULL && strtoll(pid, NULL, 10) != (long long)getpid()))
		return 0;
	return strtoull(us, NULL, 10) * 1000 / 3;
}

int watchdog_start(struct uring_loop *loop, struct log *log, uint32_t hang_ms,
		   struct watchdog **ret_dog)
{
	struct watchdog *w = calloc(1, sizeof(*w));
	sigset_t all, before;
	int rc;

	if (w == NULL)
		return -ERR_NOMEM;
	w->loop = loop;
	w->log = log;
	w->hang_ns = hang_ms * MS_NS;
	w->notify_ns = notify_wanted_ns();
	w->watched = gettid();
	w->period_ns = PERIOD_MS_MAX * MS_NS;
	if (hang_ms != 0 && hang_ms / PARTS < PERIOD_MS_MAX)
		w->period_ns = w->hang_ns / PARTS;
	if (w->notify_ns != 0 && w->notify_ns < w->period_ns)
		w->period_ns = w->notify_ns;
	if (sem_init(&w->end, 0, 0) != 0) {
		free(w);
		return -ERR_NOMEM;
	}
	sigfillset(&all);
	pthread_sigmask(SIG_SETMASK, &all, &before);
	rc = pthread_create(&w->thread, NULL, watchdog_main, w);
	pthread_sigmask(SIG_SETMASK, &before, NULL);
	if (rc != 0) {
		sem_destroy(&w->end);
		free(w);
		return -ERR_NOMEM;
	}
	pthread_setname_np(w->thread, "watchdog");
	*ret_dog = w;
	return 0;
}

void watchdog_stop(struct watchdog **dog)
{
	struct watchdog *w = *dog;

	*dog = NULL;
	if (w == NULL)
		return;
	sem_post(&w->end);
	pthread_join(w->thread, NULL);
	sem_destroy(&w->end);
	free(w);
}
