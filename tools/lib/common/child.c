/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Child processes.
 *
 * Between fork and exec only async-signal-safe calls are made.  A background process may keep the
 * output open, so the child's exit ends the wait, not the end of the pipe.
 *
 * A guarded program runs in its own process group below a guard process, which kills the group at
 * the deadline or when we die.  The guard and the program report through shared memory.
 */
#include "tools/lib/common/child.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "engine/base/size.h"
#include "tools/lib/common/util.h"

#define QUOTED_BYTES 500u
#define QUOTED_BYTES_GUARDED 160u /* the error of a hook is stored in a label */
#define POLL_MS 10		  /* without a pidfd */

enum { INTERRUPTED = -1, TIMED_OUT = -2 }; /* in place of a wait status */

struct launch {
	struct child *child;
	char **environment;
	uint64_t deadline_ns;
	int output[2];
	int status, start_errno;
	char tail[QUOTED_BYTES + 1];
};

static char **environment_build(const struct child *c)
{
	char **list = NULL, *const *inherited = environ;
	size_t count = 0;
	const char *name;
	json_t *value;

	for (; !c->clean_environment && *inherited != NULL; inherited++)
		if (json_object_getn(c->environment, *inherited, strcspn(*inherited, "=")) == NULL)
			*APPEND(list, count) = memcpy(allocate(strlen(*inherited)), *inherited,
						      strlen(*inherited));
	json_object_foreach(c->environment, name, value)
	{
		size_t bytes = strlen(name) + json_string_length(value) + 2;

		*APPEND(list, count) = allocate(bytes);
		format_into(list[count - 1], bytes, "%s=%s", name,
			    member_text(c->environment, name));
	}
	return array_extend(list, count, sizeof(*list));
}

NORETURN static void execute(struct launch *l, pid_t parent)
{
	sigset_t none;

	if (l->child->guarded)
		setpgid(0, 0);
	prctl(PR_SET_PDEATHSIG, SIGKILL);
	sigemptyset(&none);
	sigprocmask(SIG_SETMASK, &none, NULL);
	signal(SIGPIPE, SIG_DFL);
	dup2(l->output[1], STDOUT_FILENO);
	if (!l->child->own_stderr)
		dup2(l->output[1], STDERR_FILENO);
	if (l->child->input_fd != 0)
		dup2(l->child->input_fd, STDIN_FILENO);
	else if (!l->child->interactive)
		dup2(open("/dev/null", O_RDONLY | O_CLOEXEC), STDIN_FILENO);
	if (!l->child->guarded)
		closefrom(STDERR_FILENO + 1);
	if (getppid() == parent)
		execvpe(l->child->argv[0], (char *const *)l->child->argv, l->environment);
	l->start_errno = errno;
	_exit(127);
}

NORETURN static void guard(struct launch *l, pid_t parent)
{
	pid_t self = getpid(), pid;
	siginfo_t info = {0};
	sigset_t all;

	sigfillset(&all);
	sigprocmask(SIG_SETMASK, &all, NULL);
	setpgid(0, 0);
	prctl(PR_SET_PDEATHSIG, SIGTERM);
	pid = fork();
	if (pid == 0)
		execute(l, self);
	if (pid < 0) {
		l->start_errno = errno;
		_exit(1);
	}
	setpgid(pid, pid);
	for (uint64_t now; info.si_pid != pid && (now = monotonic_ns()) < l->deadline_ns &&
			   getppid() == parent;) {
		sigtimedwait(&all, NULL,
			     &(struct timespec){(time_t)((l->deadline_ns - now) / SEC_NS),
						(long)((l->deadline_ns - now) % SEC_NS)});
		waitid(P_PID, (id_t)pid, &info, WEXITED | WNOHANG | WNOWAIT);
	}
	if (info.si_pid != pid || info.si_status != 0 || l->child->kill_leftovers)
		kill(-pid, SIGKILL);
	l->status = TIMED_OUT;
	if (info.si_pid == pid)
		waitpid(pid, &l->status, 0);
	_exit(0);
}

static void keep_end(char *kept, size_t capacity, const char *text, size_t bytes)
{
	size_t added = MIN(bytes, capacity - 1), old = MIN(strlen(kept), capacity - 1 - added);

	memmove(kept, kept + strlen(kept) - old, old);
	memcpy(kept + old, text + bytes - added, added);
	kept[old + added] = '\0';
}

static void read_output(struct launch *l)
{
	char text[65536]; /* all that a pipe holds */
	ssize_t n = read(l->output[0], text, sizeof(text));

	if (n <= 0)
		return;
	if (l->child->echo)
		fwrite(text, 1, (size_t)n, stderr);
	if (l->child->output != NULL)
		keep_end(l->child->output, l->child->output_bytes, text, (size_t)n);
	if (!l->child->own_stderr)
		keep_end(l->tail, l->child->guarded ? QUOTED_BYTES_GUARDED : QUOTED_BYTES, text,
			 (size_t)n);
	explicit_bzero(text, (size_t)n); /* it may be a credential */
}

static void collect(struct launch *l, pid_t pid)
{
	struct pollfd fds[] = {{l->output[0], POLLIN},
			       {(int)syscall(SYS_pidfd_open, pid, 0), POLLIN}};
	int status = INTERRUPTED;
	bool killed = false;

	fcntl(l->output[0], F_SETFL, O_NONBLOCK);
	while (waitpid(pid, &status, WNOHANG) == 0) {
		if (!l->child->guarded && monotonic_ns() >= l->deadline_ns)
			killed = kill(pid, SIGKILL) == 0;
		poll(fds, ARRAY_COUNT(fds), fds[1].fd >= 0 ? 10 * POLL_MS : POLL_MS);
		read_output(l);
	}
	read_output(l);
	if (fds[1].fd >= 0)
		close(fds[1].fd);
	if (!l->child->guarded)
		l->status = killed ? TIMED_OUT : status;
}

static int judge(struct launch *l, const char *what, struct ts_error *error)
{
	int status = l->status;

	if (l->start_errno != 0) {
		errno = l->start_errno;
		return FAIL_ERRNO(error, "run", l->child->argv[0]);
	}
	if (status == INTERRUPTED)
		return FAIL(error, "failed", "%s was interrupted", what);
	if (status == TIMED_OUT)
		return FAIL(error, "timeout", "%s did not finish within %s and was killed", what,
			    DURATION_TEXT(l->child->timeout_ms * MS_NS));
	if (WIFEXITED(status))
		l->child->exit_status = WEXITSTATUS(status);
	if (status == 0)
		return 0;
	for (char *c = l->tail; (c = strpbrk(c, "\r\n\t")) != NULL;)
		*c = ' ';
	for (size_t end = strlen(l->tail); end > 0 && l->tail[end - 1] == ' '; end--)
		l->tail[end - 1] = '\0';
	return FAIL(error, "failed", "%s failed with %s %d%s%s", what,
		    WIFEXITED(status) ? "status" : "signal",
		    WIFEXITED(status) ? WEXITSTATUS(status) : WTERMSIG(status),
		    l->tail[0] != '\0' ? ": " : "", l->tail);
}

int child_run(struct child *c, struct ts_error *error)
{
	struct launch *l =
		mmap(NULL, sizeof(*l), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	pid_t parent = getpid(), pid;
	int rc;

	c->exit_status = CHILD_NO_STATUS;
	if (c->output != NULL)
		c->output[0] = '\0';
	if (l == MAP_FAILED)
		return FAIL_ERRNO(error, "run", c->argv[0]);
	*l = (struct launch){c, environment_build(c), monotonic_ns() + c->timeout_ms * MS_NS,
			     .output = {-1, -1}, .status = INTERRUPTED};
	pid = pipe2(l->output, O_CLOEXEC) == 0 ? fork() : -1;
	if (pid == 0)
		(c->guarded ? guard : execute)(l, parent);
	if (pid < 0)
		l->start_errno = errno;
	else
		collect(l, pid);
	rc = judge(l, c->what != NULL ? c->what : c->argv[0], error);
	for (int i = 0; i < 2 && l->output[i] >= 0; i++)
		close(l->output[i]);
	for (char **variable = l->environment; *variable != NULL; variable++)
		free(*variable);
	free(l->environment);
	munmap(l, sizeof(*l));
	return rc;
}

int child_run_check(const char *command, json_t *environment, uint64_t timeout_ms,
		    struct ts_error *error)
{
	return child_run(&(struct child){"the check",
					 (const char *[]){"/bin/sh", "-c", command, NULL},
					 environment, timeout_ms, .echo = true, .guarded = true,
					 .kill_leftovers = true},
			 error);
}
