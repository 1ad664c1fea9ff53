/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The offline check of a simulated store.
 *
 * It runs on a copy of the disk, in a world of its own, so it takes none of the run's time or random
 * numbers.  The copy of a running store is what a kill would leave.  A disk that the run has damaged
 * on purpose, or has not formatted, is not checked.
 */
#include "tests/sim/disk_check.h"

#include <stdio.h>

#include "engine/base/err.h"
#include "engine/store/check.h"

static void ignore_step(struct op *op)
{
}

static void keep_first_finding(void *context, enum check_line kind, const char *line)
{
	char *text = context;

	if (kind == CHECK_BAD && text[0] == '\0')
		(void)snprintf(text, DISK_CHECK_TEXT_BYTES, "%s", line);
}

static void run_check(struct sim_disk *disk, struct store_check *check)
{
	const struct buf_pool_sizes bufs = {.count = {64, 16, 8}};
	struct world *w = world_new(1);
	struct world_node *node = world_node_new(w, "check");
	struct env *env = &world_env_new(node, "check", &bufs)->env;
	struct sim_disk *copy = sim_disk_new(node, disk->name, disk->disk.bytes);
	struct op op;

	w->log_level = -1;
	sim_disk_copy(copy, disk);
	op_init(&op, env->ready, ignore_step);
	completion_arm(&check->done, &op, 1);
	store_check(env, &copy->disk, check);
	for (world_settle(w); op.waits != 0 && world_step(w);)
		;
	assert(op.waits == 0);
	world_free(&w);
}

bool disk_check(struct sim_disk *disk, bool reads_data, char text[DISK_CHECK_TEXT_BYTES])
{
	struct store_check check = {.skip_home = !reads_data,
				    .skip_journal = !reads_data,
				    .memory_bytes = 4U << 20,
				    .report = keep_first_finding,
				    .ctx = text};

	text[0] = '\0';
	if (disk->is_damaged || !sim_disk_is_written(disk, 0))
		return true;
	run_check(disk, &check);
	if (check.done.rc < 0 && text[0] == '\0')
		(void)snprintf(text, DISK_CHECK_TEXT_BYTES, "%s", err_text(check.done.rc));
	if (check.corrected != 0 && text[0] == '\0')
		(void)snprintf(text, DISK_CHECK_TEXT_BYTES, "an audit has corrected a count");
	return text[0] == '\0';
}
