/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The memory limit of the daemon's cgroup.
 *
 * Buffers and caches become resident only under load, so a daemon whose `memory` exceeds the limit starts
 * normally and is killed later, or stalls at memory.high.  Each store takes `memory`.  Connections, socket buffers and the agent come on
 * top, so a lowered default leaves an eighth of the limit to them, and at least HEADROOM_BYTES.
 *
 * A container may have its own cgroup mounted as the root while /proc names it by the host's path.  We read
 * each directory from that path up to the root, which also finds the limits of a slice or a pod.
 */
#include "engine/daemon/node/memory_limit.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "engine/base/saturate.h"
#include "engine/base/size.h"
#include "engine/config/config_table.h"
#include "engine/os/posix/file.h"

#define HEADROOM_BYTES (64ULL << 20)
#define CGROUP_PATH_BYTES (PATH_MAX - 64)

static uint64_t read_limit(const char *mount, const char *cgroup, const char *file)
{
	char path[PATH_MAX], text[32];
	int bytes = snprintf(path, sizeof(path), "%s%s/%s", mount, cgroup, file);

	bytes = bytes < (int)sizeof(path) ? file_read(path, text, sizeof(text) - 1) : 0;
	if (bytes <= 0 || text[0] < '1' || text[0] > '9')
		return UINT64_MAX; /* absent, or "max" */
	text[bytes] = '\0';
	return strtoull(text, NULL, 10);
}

/* Consumes `cgroup`. */
static uint64_t lowest_limit(const char *mount, char *cgroup, const char *const *files)
{
	uint64_t limit = UINT64_MAX;

	for (char *end = strchr(cgroup, '\0'); end != NULL; end = strrchr(cgroup, '/')) {
		*end = '\0';
		for (const char *const *file = files; *file != NULL; file++)
			limit = min_u64(limit, read_limit(mount, cgroup, *file));
	}
	return limit;
}

uint64_t memory_limit_read(void)
{
	FILE *cgroups = fopen("/proc/self/cgroup", "re");
	uint64_t limit = UINT64_MAX;
	char line[CGROUP_PATH_BYTES];

	if (cgroups == NULL)
		return limit;
	while (fgets(line, sizeof(line), cgroups) != NULL) { /* ID:CONTROLLERS:PATH */
		char *rest = line;
		const char *controllers;

		(void)strsep(&rest, ":");
		controllers = strsep(&rest, ":");
		if (rest == NULL)
			continue;
		rest[strcspn(rest, "\n")] = '\0';
		if (controllers[0] == '\0')
			limit = min_u64(limit, lowest_limit("/sys/fs/cgroup", rest,
							    (const char *[]){"memory.max",
									     "memory.high", NULL}));
		else if (strcmp(controllers, "memory") == 0)
			limit = min_u64(
				limit,
				lowest_limit("/sys/fs/cgroup/memory", rest,
					     (const char *[]){"memory.limit_in_bytes", NULL}));
	}
	(void)fclose(cgroups);
	return limit;
}

static uint32_t store_count(const struct config *config)
{
	return config->store_count != 0 ? config->store_count : 1;
}

/* What each store can have, in whole MiB. */
static uint64_t fitting_bytes(const struct config *config, uint64_t limit_bytes)
{
	uint64_t usable = sub_or_zero(limit_bytes, max_u64(HEADROOM_BYTES, limit_bytes / 8));

	return usable / store_count(config) >> 20 << 20;
}

static uint64_t least_bytes(void)
{
	return config_row_find("memory", CONFIG_SITE)->min;
}

bool memory_limit_apply(struct config *config, uint64_t limit_bytes)
{
	uint64_t bytes = max_u64(fitting_bytes(config, limit_bytes), least_bytes());

	if (config->memory_is_set || bytes >= config->memory_bytes)
		return false;
	config->memory_bytes = bytes;
	return true;
}

/* Half of what the limit has to spare is left for a store that is added later. */
uint64_t memory_limit_growth_bytes(const struct config *config, uint64_t limit_bytes)
{
	long pages = sysconf(_SC_PHYS_PAGES);
	uint64_t share =
		(uint64_t)pages * (uint64_t)sysconf(_SC_PAGESIZE) / 8 / store_count(config);

	if (config->memory_is_set || pages < 0)
		return 0;
	return min_u64(sub_or_zero(share, config->memory_bytes),
		       sub_or_zero(fitting_bytes(config, limit_bytes), config->memory_bytes) / 2);
}

/* A deliberate setting may use some of the headroom. */
const char *memory_limit_warning(const struct config *config, uint64_t limit_bytes,
				 char ret[MEMORY_WARNING_BYTES])
{
	uint64_t total = config->memory_bytes * store_count(config);
	uint64_t fitting = fitting_bytes(config, limit_bytes);
	char lower[64] = "";

	if (total + HEADROOM_BYTES / 4 <= limit_bytes)
		return NULL;
	if (fitting >= least_bytes())
		snprintf(lower, sizeof(lower), ", or set 'memory: %lluMiB' and restart",
			 (unsigned long long)(fitting >> 20));
	snprintf(ret, MEMORY_WARNING_BYTES,
		 "'memory' lets the stores use %s, but the cgroup's memory limit is %s, so the "
		 "daemon can be killed under load; raise the limit%s",
		 SIZE_SHORT(total), SIZE_SHORT(limit_bytes), lower);
	return ret;
}
