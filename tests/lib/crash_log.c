/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Crash reports of programs that a test does not wait for.
 *
 * A test build links this file into every installed program.  If TS_CRASH_LOG names a file, a
 * process that receives a fatal signal appends one line to it, and then handles the signal as it
 * would have otherwise.  tests/process/lib/crash_log.py reads the file.
 *
 * The linker redirects three calls here (--wrap), because each could hide a crash: a program may
 * install a handler of its own, block all signals, or start a thread that overflows its stack.
 */
#include <errno.h>
#include <execinfo.h>
#include <fcntl.h>
#include <limits.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#define SIGNAL_STACK_BYTES (32U << 10)
#define FRAMES_MAX 16

typedef int sigaction_function(int number, const struct sigaction *action, struct sigaction *old);
typedef int create_function(pthread_t *thread, const pthread_attr_t *attr, void *(*run)(void *),
			    void *argument);
sigaction_function real_sigaction __asm__("__real_sigaction");
sigaction_function chained_sigaction __asm__("__wrap_sigaction");
create_function real_create __asm__("__real_pthread_create");
create_function create_with_signal_stack __asm__("__wrap_pthread_create");
int real_sigfillset(sigset_t *set) __asm__("__real_sigfillset");
int fill_except_fatal(sigset_t *set) __asm__("__wrap_sigfillset");
extern const char program_begin[] __asm__("__executable_start"), etext[];

struct thread_start {
	void *(*run)(void *);
	void *argument;
};

static char path[PATH_MAX];
static struct sigaction program_actions[NSIG];

static bool is_reported(int number)
{
	return path[0] != '\0' &&
	       (number == SIGSEGV || number == SIGBUS || number == SIGABRT || number == SIGILL ||
		number == SIGFPE || number == SIGTRAP || number == SIGSYS);
}

static void report(int number)
{
	char line[512];
	void *frames[FRAMES_MAX];
	int fd = open(path, O_WRONLY | O_APPEND | O_NOCTTY | O_CLOEXEC);
	int bytes = snprintf(line, sizeof(line), "%d %d %.64s", getpid(), number,
			     program_invocation_short_name);

	for (int i = 1, count = backtrace(frames, FRAMES_MAX); i < count; i++) {
		const char *frame = frames[i];

		if (frame >= program_begin && frame < etext)
			bytes += snprintf(line + bytes, sizeof(line) - (size_t)bytes, " %#tx",
					  frame - program_begin);
	}
	line[bytes++] = '\n';
	if (write(fd, line, (size_t)bytes) >= 0)
		close(fd); /* waits for a serial port to drain */
	real_sigaction(number, &program_actions[number], NULL);
	(void)raise(number);
}

int chained_sigaction(int number, const struct sigaction *action, struct sigaction *old)
{
	if (!is_reported(number))
		return real_sigaction(number, action, old);
	if (old != NULL)
		*old = program_actions[number];
	if (action != NULL)
		program_actions[number] = *action;
	return 0;
}

int fill_except_fatal(sigset_t *set)
{
	int rc = real_sigfillset(set);

	for (int number = 1; number < NSIG; number++)
		if (is_reported(number))
			sigdelset(set, number);
	return rc;
}

static void *run_with_signal_stack(void *allocated)
{
	struct thread_start start = *(struct thread_start *)allocated;
	char stack[SIGNAL_STACK_BYTES];
	void *result;

	free(allocated);
	sigaltstack(&(stack_t){.ss_sp = stack, .ss_size = sizeof(stack)}, NULL);
	result = start.run(start.argument);
	sigaltstack(&(stack_t){.ss_flags = SS_DISABLE}, NULL);
	return result;
}

int create_with_signal_stack(pthread_t *thread, const pthread_attr_t *attr, void *(*run)(void *),
			     void *argument)
{
	struct thread_start *start = path[0] != '\0' ? malloc(sizeof(*start)) : NULL;
	int rc;

	if (start == NULL)
		return real_create(thread, attr, run, argument);
	*start = (struct thread_start){run, argument};
	rc = real_create(thread, attr, run_with_signal_stack, start);
	if (rc != 0)
		free(start);
	return rc;
}

__attribute__((constructor)) static void install_handlers(void)
{
	static char stack[SIGNAL_STACK_BYTES];
	const struct sigaction action = {.sa_handler = report, .sa_flags = SA_ONSTACK};
	const char *name = getenv("TS_CRASH_LOG");
	void *frame;

	if (name == NULL)
		return;
	(void)snprintf(path, sizeof(path), "%s", name);
	backtrace(&frame, 1); /* loads the unwinder, which a handler could not do safely */
	sigaltstack(&(stack_t){.ss_sp = stack, .ss_size = sizeof(stack)}, NULL);
	for (int number = 1; number < NSIG; number++)
		if (is_reported(number))
			real_sigaction(number, &action, &program_actions[number]);
}
