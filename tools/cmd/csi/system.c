/* SPDX-License-Identifier: Apache-2.0 */
/* Operating system services. */
#include "tools/cmd/csi/system.h"

#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "tools/lib/common/child.h"

#define STACK_BYTES (512u << 10)
#define OUTPUT_BYTES_MAX 2048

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

static int run_child(struct call *call, char *const argv[], int status_max, uint32_t timeout_ms,
		     char **ret_output, int *ret_status)
{
	struct child program = {streq(argv[0], "env") ? argv[2] : NULL, /* after one variable */
				(const char *const *)argv,
				NULL,
				timeout_ms,
				.output = call_alloc(call, OUTPUT_BYTES_MAX),
				.output_bytes = OUTPUT_BYTES_MAX};
	struct ts_error error;
	bool killed;
	int rc;

	if (ret_output != NULL)
		*ret_output = program.output;
	rc = child_run(&program, &error);
	*ret_status = program.exit_status;
	if (rc == 0 ||
	    (program.exit_status != CHILD_NO_STATUS && program.exit_status <= status_max))
		return 0;
	/* A killed program may have done a part of its work, so the error must not be final. */
	killed = ts_error_is(&error, "timeout") ||
		 (ts_error_is(&error, "failed") && program.exit_status == CHILD_NO_STATUS);
	return call_fail(
		call, killed ? GRPC_DEADLINE_EXCEEDED : GRPC_INTERNAL, "%s%s", error.message,
		ts_error_is(&error, "not_found") ? "; check that it is installed and in PATH" : "");
}

int program_run(struct call *call, char *const argv[], int status_max, uint32_t timeout_ms,
		char **ret_output)
{
	int status;

	return run_child(call, argv, status_max, timeout_ms, ret_output, &status);
}

int program_run_status(struct call *call, char *const argv[], uint32_t timeout_ms, int *ret_status)
{
	return run_child(call, argv, 0, timeout_ms, NULL, ret_status);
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
