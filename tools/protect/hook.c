/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Hooks and drill checks.
 *
 * A policy holds only a hook's name, so the right to set policies is not the right to run arbitrary
 * commands.  The program runs in its own process group below a small guard process.  The guard kills
 * the group at the deadline or when we die, so a pre hook cannot go on after its post hook has run.
 */
#include "tools/protect/hook.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "engine/base/size.h"
#include "tools/protect/jobs.h"

#define TAIL_BYTES 160u
#define KILLED (-1) /* in place of a wait status */

struct launch {
	const struct context *context;
	const struct hook_call *call;
	pid_t parent;
	uint64_t deadline_ns;
	int output[2], verdict[2];
	char tail[TAIL_BYTES + 1];
};

int hook_check(const struct context *c, const char *name, struct ts_error *error)
{
	char path[PATH_MAX];
	struct stat file, directory;

	if (c->hooks[0] == '\0')
		return FAIL_HINT(error, "not_found",
				 "Set hooks.directory in twinshored.yaml and restart the daemon.",
				 "cannot run hook %s: site %s has no hook directory", name,
				 c->site);
	if (!name_is_valid(name))
		return FAIL(error, "invalid",
			    "cannot run hook '%s': expected the name of a file in %s", name,
			    c->hooks);
	FORMAT(path, "%s/%s", c->hooks, name);
	if (stat(c->hooks, &directory) < 0)
		return FAIL(error, "config", "cannot open the hook directory %s: %m", c->hooks);
	if (stat(path, &file) < 0)
		return FAIL_ERRNO(error, "run hook", path);
	if (!S_ISREG(file.st_mode) || (file.st_mode & 0111) == 0)
		return FAIL(error, "permission", "cannot run hook %s: it is not an executable file",
			    path);
	if (((file.st_mode | directory.st_mode) & S_IWOTH) != 0)
		return FAIL(error, "permission",
			    "cannot run hook %s: it or its directory is writable by all users",
			    path);
	return 0;
}

static void set_environment(const struct launch *l)
{
	const struct hook_call *call = l->call;

	if (call->command == NULL) { /* the daemon's environment may hold S3 credentials */
		clearenv();
		setenv("PATH", "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", 1);
	}
	setenv("TWINSHORE_ADMIN", l->context->options.addresses, 1);
	setenv("TWINSHORE_SITE", l->context->site, 1);
	setenv("TWINSHORE_GROUP", call->group, 1);
	setenv("TWINSHORE_EVENT", call->event, 1);
	for (const char *name = NULL; (name = label_next(call->environment, "", name)) != NULL;)
		setenv(name, member_text(call->environment, name), 1);
}

NORETURN static void execute(const struct launch *l)
{
	const struct hook_call *call = l->call;
	char path[PATH_MAX] = "/bin/sh";
	sigset_t none;

	setpgid(0, 0);
	prctl(PR_SET_PDEATHSIG, SIGKILL);
	sigemptyset(&none);
	sigprocmask(SIG_SETMASK, &none, NULL);
	signal(SIGPIPE, SIG_DFL);
	dup2(open("/dev/null", O_RDONLY | O_CLOEXEC), STDIN_FILENO);
	dup2(l->output[1], STDOUT_FILENO);
	dup2(l->output[1], STDERR_FILENO);
	set_environment(l);
	if (call->command != NULL) {
		execl(path, "sh", "-c", call->command, NULL);
	} else {
		FORMAT(path, "%s/%s", l->context->hooks, call->name);
		execl(path, path, call->event, call->group, NULL);
	}
	dprintf(STDERR_FILENO, "cannot execute %s: %m", path);
	_exit(126);
}

/* False if the deadline passes or our parent dies first.  The child is left to be reaped. */
static bool await_exit(const struct launch *l, pid_t child, const sigset_t *signals,
		       siginfo_t *info)
{
	for (uint64_t now; (now = monotonic_ns()) < l->deadline_ns && getppid() == l->parent;) {
		struct timespec left = {(time_t)((l->deadline_ns - now) / SEC_NS),
					(long)((l->deadline_ns - now) % SEC_NS)};

		sigtimedwait(signals, NULL, &left);
		if (waitid(P_PID, (id_t)child, info, WEXITED | WNOHANG | WNOWAIT) == 0 &&
		    info->si_pid == child)
			return true;
	}
	return false;
}

NORETURN static void guard(const struct launch *l)
{
	int status = KILLED;
	siginfo_t info = {0};
	sigset_t all;
	pid_t child;
	bool exited;

	sigfillset(&all);
	sigprocmask(SIG_SETMASK, &all, NULL);
	setpgid(0, 0);
	prctl(PR_SET_PDEATHSIG, SIGTERM);
	child = fork();
	if (child == 0)
		execute(l);
	if (child < 0)
		_exit(1);
	setpgid(child, child);
	exited = await_exit(l, child, &all, &info);
	if (!exited || info.si_status != 0 || l->call->kill_leftovers)
		kill(-child, SIGKILL);
	if (exited)
		waitpid(child, &status, 0);
	_exit(write(l->verdict[1], &status, sizeof(status)) < 0);
}

static void read_output(struct launch *l)
{
	char text[TAIL_BYTES + 65536];
	size_t used = strlen(l->tail);
	ssize_t n = read(l->output[0], text + used, sizeof(text) - used);

	if (n <= 0)
		return;
	if (l->call->command != NULL)
		fwrite(text + used, 1, (size_t)n, stderr);
	memcpy(text, l->tail, used);
	used += (size_t)n;
	FORMAT(l->tail, "%.*s", (int)(used < TAIL_BYTES ? used : TAIL_BYTES),
	       text + (used < TAIL_BYTES ? 0 : used - TAIL_BYTES));
}

/* Background processes may keep the output open, so only the guard's verdict ends the wait. */
static bool collect(struct launch *l, int *ret_status)
{
	struct pollfd fds[] = {{l->output[0], POLLIN}, {l->verdict[0], POLLIN}};
	size_t end;

	fcntl(l->output[0], F_SETFL, O_NONBLOCK);
	while (fds[1].revents == 0 && (poll(fds, ARRAY_COUNT(fds), -1) >= 0 || errno == EINTR))
		read_output(l);
	for (char *c = l->tail; (c = strpbrk(c, "\r\n\t")) != NULL;)
		*c = ' ';
	for (end = strlen(l->tail); end > 0 && l->tail[end - 1] == ' '; end--)
		l->tail[end - 1] = '\0';
	return read(l->verdict[0], ret_status, sizeof(*ret_status)) == sizeof(*ret_status);
}

static int launch(struct launch *l, const char *what, struct ts_error *error)
{
	uint64_t timeout_ns =
		(l->call->timeout_ms != 0 ? l->call->timeout_ms : l->context->hook_timeout_ms) *
		MS_NS;
	char limit[SIZE_TEXT_BYTES];
	bool judged;
	pid_t pid;
	int status;

	l->deadline_ns = monotonic_ns() + timeout_ns;
	pid = pipe2(l->output, O_CLOEXEC) == 0 && pipe2(l->verdict, O_CLOEXEC) == 0 ? fork() : -1;
	if (pid == 0)
		guard(l);
	if (pid < 0)
		return FAIL_ERRNO(error, "start", what);
	close(l->verdict[1]);
	l->verdict[1] = -1;
	judged = collect(l, &status);
	waitpid(pid, NULL, 0);
	duration_format(timeout_ns, limit);
	if (!judged)
		return FAIL(error, "hook", "%s was interrupted", what);
	if (status == KILLED)
		return FAIL(error, "hook", "%s did not finish within %s and was killed", what,
			    limit);
	if (status == 0)
		return 0;
	return FAIL(error, "hook", "%s failed with %s %d%s%s", what,
		    WIFEXITED(status) ? "status" : "signal",
		    WIFEXITED(status) ? WEXITSTATUS(status) : WTERMSIG(status),
		    l->tail[0] != '\0' ? ": " : "", l->tail);
}

int hook_run(const struct context *c, const struct hook_call *call, struct ts_error *error)
{
	struct launch l = {.context = c,
			   .call = call,
			   .parent = getpid(),
			   .output = {-1, -1},
			   .verdict = {-1, -1}};
	int rc = call->command != NULL ? 0 : hook_check(c, call->name, error);
	char what[2 * NAME_BYTES] = "the check";

	if (call->command == NULL)
		FORMAT(what, "hook %s (%s)", call->name, call->event);
	job_stop_watchdog();
	if (rc == 0)
		rc = launch(&l, what, error);
	for (int i = 0; i < 2; i++) {
		close(l.output[i]);
		close(l.verdict[i]);
	}
	json_decref(call->environment);
	return rc;
}
