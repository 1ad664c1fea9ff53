/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Whether a run has found a seeded bug.
 *
 * The run takes place in a child process, because an assertion ends it.  The bug is found only if a
 * check of the simulator or an assertion fails, and the same run then passes without the bug.  Any
 * other death, such as a segmentation fault or a lack of memory, says nothing about the checks.
 */
#include "tests/sim/verdict.h"

#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

/* Statuses that no library or sanitizer uses. */
#define EXIT_PASSED 40
#define EXIT_CHECK_FAILED 41

static enum verdict run_child(verdict_run *passes, const void *arg, uint64_t seed, uint32_t mutant)
{
	FILE *errors = tmpfile();
	bool asserted = false;
	char line[1024];
	int status = 0;
	pid_t pid;

	if (errors == NULL)
		return VERDICT_INVALID;
	fflush(NULL);
	pid = fork();
	if (pid == 0) {
		dup2(fileno(errors), STDERR_FILENO);
		status = passes(arg, seed, mutant) ? EXIT_PASSED : EXIT_CHECK_FAILED;
		fflush(NULL);
		_exit(status);
	}
	if (pid > 0)
		waitpid(pid, &status, 0);
	(void)fseek(errors, 0, SEEK_SET);
	while (fgets(line, sizeof(line), errors) != NULL) {
		asserted |= strstr(line, "assertion failed: ") == line;
		fputs(line, stderr);
	}
	fclose(errors);
	if (WIFEXITED(status) && WEXITSTATUS(status) == EXIT_PASSED)
		return VERDICT_MISSED;
	if (WIFEXITED(status) ? WEXITSTATUS(status) == EXIT_CHECK_FAILED
			      : WTERMSIG(status) == SIGABRT && asserted)
		return VERDICT_FOUND;
	printf("the run ended with wait status %#x, but no check has failed\n", (unsigned)status);
	return VERDICT_INVALID;
}

enum verdict verdict_of(verdict_run *passes, const void *arg, uint64_t seed, uint32_t mutant)
{
	enum verdict verdict = run_child(passes, arg, seed, mutant);

	if (verdict != VERDICT_FOUND || run_child(passes, arg, seed, 0) == VERDICT_MISSED)
		return verdict;
	printf("the run also fails without the seeded bug\n");
	return VERDICT_INVALID;
}
