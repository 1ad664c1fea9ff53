/* SPDX-License-Identifier: Apache-2.0 */
/* The output goes to a file in memory instead of a pipe, because `attach` leaves a helper that inherits it. */
#include "tools/lib/service/task.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <spawn.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

/* Only the runner speaks for its unit.  The caller frees the list. */
static char **child_environment(void)
{
	char **list = NULL;
	size_t count = 0;

	for (char **variable = environ; *variable != NULL; variable++)
		if (!starts_with(*variable, "NOTIFY_SOCKET=") &&
		    !starts_with(*variable, "WATCHDOG_"))
			*APPEND(list, count) = *variable;
	*APPEND(list, count) = NULL;
	return list;
}

static int spawn(struct service_task *t, const char *const *argv)
{
	char **environment = child_environment();
	posix_spawn_file_actions_t files;
	posix_spawnattr_t attributes;
	sigset_t none;
	int cause;

	sigemptyset(&none);
	posix_spawnattr_init(&attributes);
	posix_spawnattr_setsigmask(&attributes, &none);
	posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETPGROUP);
	posix_spawn_file_actions_init(&files);
	posix_spawn_file_actions_addopen(&files, STDIN_FILENO, "/dev/null", O_RDONLY, 0);
	posix_spawn_file_actions_adddup2(&files, t->output_fd, STDOUT_FILENO);
	posix_spawn_file_actions_adddup2(&files, t->output_fd, STDERR_FILENO);
	cause = posix_spawnp(&t->pid, argv[0], &files, &attributes, (char *const *)argv,
			     environment);
	free(environment);
	posix_spawn_file_actions_destroy(&files);
	posix_spawnattr_destroy(&attributes);
	return cause;
}

void service_task_start(struct service_task *t, const char *const *argv)
{
	int cause;

	*t = (struct service_task){.output_fd = memfd_create("output", MFD_CLOEXEC),
				   .began_ns = monotonic_ns(),
				   .status = -1};
	cause = t->output_fd < 0 ? errno : spawn(t, argv);
	if (cause == 0)
		return;
	if (t->output_fd >= 0)
		close(t->output_fd);
	t->pid = 0;
	FORMAT(t->output, "cannot run %s: %s", argv[0], strerror(cause));
}

bool service_task_fork(struct service_task *t)
{
	pid_t pid = fork();

	*t = (struct service_task){.pid = pid > 0 ? pid : 0,
				   .output_fd = -1,
				   .began_ns = monotonic_ns(),
				   .status = -1};
	if (pid == 0)
		closefrom(STDERR_FILENO + 1);
	return pid == 0;
}

void service_task_read(struct service_task *t)
{
	const off_t room = sizeof(t->output) - 1;
	struct stat st;
	off_t end = fstat(t->output_fd, &st) == 0 ? st.st_size : 0;
	ssize_t bytes = pread(t->output_fd, t->output, (size_t)room, end > room ? end - room : 0);

	t->output[bytes > 0 ? bytes : 0] = '\0';
}

bool service_task_is_running(struct service_task *t)
{
	int status = 0;
	pid_t ended;

	if (t->pid == 0)
		return false;
	ended = waitpid(t->pid, &status, WNOHANG);
	if (ended == 0)
		return true;
	t->status = ended > 0 && WIFEXITED(status) ? WEXITSTATUS(status) : -1;
	service_task_read(t);
	close(t->output_fd);
	t->pid = 0;
	return false;
}

void service_task_abandon(struct service_task *t)
{
	if (t->pid == 0)
		return;
	(void)kill(-t->pid, SIGKILL);
	(void)kill(t->pid, SIGKILL);
	close(t->output_fd);
	*t = (struct service_task){.status = -1};
	COPY(t->output, "it did not finish in time");
}

void service_tasks_collect(const struct service_task *const *tasks)
{
	siginfo_t child = {0};

	while (waitid(P_ALL, 0, &child, WEXITED | WNOHANG | WNOWAIT) == 0 && child.si_pid != 0) {
		for (const struct service_task *const *t = tasks; *t != NULL; t++)
			if ((*t)->pid == child.si_pid)
				return;
		(void)waitpid(child.si_pid, NULL, 0);
		child.si_pid = 0;
	}
}
