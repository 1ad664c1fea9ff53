/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Operating system services.
 *
 * A child's output goes to an anonymous file rather than a pipe, because `twinshore attach` leaves
 * a background process behind that would keep a pipe open.
 */
#include "tools/csi/system.h"

#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

#define STACK_BYTES (512u << 10)
#define OUTPUT_BYTES_MAX 2048
#define QUOTED_BYTES_MAX 500u
#define EXIT_NOT_RUN 127

bool thread_start(void *(*run)(void *arg), void *arg)
{
	pthread_attr_t attr;
	pthread_t thread;
	int rc;

	pthread_attr_init(&attr);
	pthread_attr_setdetachstate(&attr, PTHREAD_CREATE_DETACHED);
	pthread_attr_setstacksize(&attr, STACK_BYTES);
	rc = pthread_create(&thread, &attr, run, arg);
	pthread_attr_destroy(&attr);
	return rc == 0;
}

bool wait_readable(int fd, uint32_t timeout_ms)
{
	struct pollfd watch = {fd, POLLIN};

	return TEMP_FAILURE_RETRY(poll(&watch, 1, (int)timeout_ms)) > 0;
}

NORETURN static void become(char *const argv[], int output, pid_t parent)
{
	sigset_t none;

	sigemptyset(&none);
	sigprocmask(SIG_SETMASK, &none, NULL);
	if (prctl(PR_SET_PDEATHSIG, SIGKILL) == 0 && getppid() == parent &&
	    dup2(output, STDOUT_FILENO) >= 0 && dup2(output, STDERR_FILENO) >= 0) {
		closefrom(STDERR_FILENO + 1);
		execvp(argv[0], argv);
	}
	_exit(EXIT_NOT_RUN);
}

/* The exit status, or -1 if the child was killed. */
static int wait_child(pid_t pid, uint32_t timeout_ms)
{
	int fd = (int)syscall(SYS_pidfd_open, pid, 0), status;

	if (fd >= 0) {
		if (!wait_readable(fd, timeout_ms))
			kill(pid, SIGKILL);
		close(fd);
	}
	return waitpid(pid, &status, 0) == pid && WIFEXITED(status) ? WEXITSTATUS(status) : -1;
}

int program_run(struct call *call, char *const argv[], int status_max, uint32_t timeout_ms,
		char **ret_output)
{
	char *text = call_alloc(call, OUTPUT_BYTES_MAX + 1);
	int output = memfd_create("output", MFD_CLOEXEC), status;
	pid_t parent = getpid(), pid;
	off_t from;

	if (ret_output != NULL)
		*ret_output = text;
	if (output < 0)
		return system_fail(call, "run", argv[0]);
	pid = fork();
	if (pid == 0)
		become(argv, output, parent);
	if (pid < 0) {
		close(output);
		return system_fail(call, "run", argv[0]);
	}
	status = wait_child(pid, timeout_ms);
	from = lseek(output, 0, SEEK_END) - OUTPUT_BYTES_MAX;
	(void)!pread(output, text, OUTPUT_BYTES_MAX, from > 0 ? from : 0);
	close(output);
	if (status < 0)
		return call_fail(call, GRPC_DEADLINE_EXCEEDED, "%s timed out or was killed",
				 argv[0]);
	if (status == EXIT_NOT_RUN)
		return call_fail(call, GRPC_INTERNAL,
				 "cannot run %s: check that it is installed and in PATH", argv[0]);
	if (strlen(text) > QUOTED_BYTES_MAX)
		text += strlen(text) - QUOTED_BYTES_MAX;
	if (status > status_max)
		return call_fail(call, GRPC_INTERNAL, "%s exited with status %d: %s", argv[0],
				 status, text);
	return 0;
}

int make_parents(struct call *call, const char *path)
{
	char *copy = call_printf(call, "%s", path);

	for (char *slash = strchr(copy, '/'); slash != NULL; slash = strchr(slash + 1, '/')) {
		*slash = '\0';
		if (slash != copy && mkdir(copy, 0755) < 0 && errno != EEXIST)
			return system_fail(call, "create", copy);
		*slash = '/';
	}
	return 0;
}

static int socket_open(const char *path, int type, bool listener)
{
	struct sockaddr_un address = {.sun_family = AF_UNIX};
	const struct sockaddr *to = (const struct sockaddr *)&address;
	int fd;

	if (strlen(path) >= sizeof(address.sun_path)) {
		errno = ENAMETOOLONG;
		return -1;
	}
	memcpy(address.sun_path, path, strlen(path) + 1);
	fd = socket(AF_UNIX, type | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	if (fd < 0)
		return -1;
	if (listener ? fchmod(fd, 0600) == 0 && bind(fd, to, sizeof(address)) == 0 &&
			       listen(fd, SOMAXCONN) == 0
		     : connect(fd, to, sizeof(address)) == 0)
		return fd;
	close(fd);
	return -1;
}

int socket_connect(const char *path, int type)
{
	return socket_open(path, type, false);
}

int socket_listen(struct call *call, const char *path, int type, int *ret_fd)
{
	int rc = make_parents(call, path), other;
	struct stat st;

	if (rc != 0)
		return rc;
	other = socket_connect(path, type);
	if (other >= 0)
		close(other);
	else if (errno == ECONNREFUSED && lstat(path, &st) == 0 && S_ISSOCK(st.st_mode))
		unlink(path);
	*ret_fd = socket_open(path, type, true);
	return *ret_fd < 0 ? system_fail(call, "listen on", path) : 0;
}
