/* SPDX-License-Identifier: Apache-2.0 */
/*
 * One child process for each application, a few at once.
 *
 * A child is this program with an ordinary command line, so a failure or a crash affects no other
 * application.  Only recently started children count against the limit: one that takes longer is
 * waiting for something, and must not keep the others from starting.  Children end with their parent,
 * which is safe because every command continues when it is repeated.
 */
#include "tools/cmd/app/batch.h"

#include <fcntl.h>
#include <signal.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "engine/base/assert.h"

#define BUSY_MAX 4U
#define BUSY_NS (10 * SEC_NS)
#define NOT_STARTED (-1) /* in place of a pid */
#define EXIT_NO_PROGRAM 127

size_t batch_count(const struct batch *b)
{
	size_t count = 0;

	for (size_t i = 0; i < BATCH_CHILDREN_MAX; i++)
		count += b->children[i].pid != 0;
	return count;
}

bool batch_has_room(const struct batch *b)
{
	size_t busy = 0;

	for (size_t i = 0; i < BATCH_CHILDREN_MAX; i++)
		busy += b->children[i].pid != 0 &&
			monotonic_ns() - b->children[i].begun_ns < BUSY_NS;
	return busy < BUSY_MAX && batch_count(b) < BATCH_CHILDREN_MAX;
}

bool batch_has(const struct batch *b, const char *key, const char *text)
{
	for (size_t i = 0; i < BATCH_CHILDREN_MAX; i++)
		if (b->children[i].pid != 0 && equal(member_text(b->children[i].task, key), text))
			return true;
	return false;
}

NORETURN static void execute(const char **argv, int output_fd, bool quiet, pid_t parent)
{
	int error_fd = quiet ? open("/dev/null", O_WRONLY | O_CLOEXEC) : STDERR_FILENO;

	prctl(PR_SET_PDEATHSIG, SIGKILL);
	if (getppid() == parent && error_fd >= 0 && dup2(output_fd, STDOUT_FILENO) >= 0 &&
	    dup2(error_fd, STDERR_FILENO) >= 0)
		execv("/proc/self/exe", (char *const *)argv);
	_exit(EXIT_NO_PROGRAM);
}

void batch_start(struct batch *b, const json_t *words, json_t *task, uint64_t timeout_ms)
{
	SCOPE;
	const char **argv = scope_allocate((json_array_size(words) + 2) * sizeof(*argv));
	struct batch_child *child = b->children;
	pid_t parent = getpid();

	assert(batch_count(b) < BATCH_CHILDREN_MAX);
	while (child->pid != 0)
		child++;
	argv[0] = "twinshore-app";
	for (size_t i = 0; i < json_array_size(words); i++)
		argv[i + 1] = text_of(json_array_get(words, i));
	*child =
		(struct batch_child){NOT_STARTED, memfd_create("report", MFD_CLOEXEC),
				     monotonic_ns(), deadline_after(timeout_ms), json_incref(task)};
	if (child->output_fd >= 0)
		child->pid = fork();
	if (child->pid == 0)
		execute(argv, child->output_fd, b->quiet, parent);
}

static json_t *read_report(const struct batch_child *child, int status)
{
	bool exited = child->pid != NOT_STARTED && WIFEXITED(status),
	     late = !exited && monotonic_ns() >= child->deadline_ns;
	json_t *report = NULL;

	if (exited && lseek(child->output_fd, 0, SEEK_SET) == 0)
		report = scoped(json_loadfd(child->output_fd, 0, NULL));
	if (!json_is_object(report) || (status != 0 && !has_key(report, "error")))
		report = PACK("{s{ss ss}}", "error", "code", late ? "timeout" : "interrupted",
			      "message",
			      child->pid == NOT_STARTED ? "cannot start a process for the command"
			      : late			? "the command did not finish in time"
							: "the command ended without a result");
	set_at(report, "exit_code",
	       json_integer(has_key(report, "error") ? MAX(exited ? WEXITSTATUS(status) : 0, 1)
						     : 0));
	return report;
}

static json_t *finish(struct batch_child *child, int status)
{
	json_t *task = scoped(child->task);

	json_object_set(task, "report", read_report(child, status));
	if (child->output_fd >= 0)
		close(child->output_fd);
	*child = (struct batch_child){0};
	return task;
}

json_t *batch_reap(struct batch *b)
{
	for (struct batch_child *c = b->children; c < b->children + BATCH_CHILDREN_MAX; c++) {
		int status = 0;

		if (c->pid == 0)
			continue;
		if (c->pid == NOT_STARTED || waitpid(c->pid, &status, WNOHANG) != 0)
			return finish(c, status);
		if (monotonic_ns() >= c->deadline_ns)
			kill(c->pid, SIGKILL);
	}
	return NULL;
}

void batch_kill(struct batch *b)
{
	SCOPE;

	for (struct batch_child *c = b->children; c < b->children + BATCH_CHILDREN_MAX; c++) {
		int status = 0;

		if (c->pid > 0 && kill(c->pid, SIGKILL) == 0)
			waitpid(c->pid, &status, 0);
		if (c->pid != 0)
			finish(c, status);
	}
}
