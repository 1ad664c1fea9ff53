/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Store files that exist only as long as this process.
 *
 * A deleted file keeps working until its last descriptor is closed.  A missing path does not prove that,
 * because the file may have been renamed, and an existing path does not rule it out, because it may name
 * a new file.  We therefore remember each store's inode.  When its path no longer leads there, we look
 * for it among our own descriptors and check its link count.  We keep no descriptor ourselves, which
 * would prevent the unmounting of a failed disk.
 */
#include "engine/daemon/node/store_watch.h"

#include <dirent.h>
#include <stdio.h>
#include <sys/stat.h>

#include "engine/base/attr.h"

static bool is_same_file(const struct watched_store *s, const struct stat *file)
{
	return s->inode == file->st_ino && s->device == file->st_dev;
}

static void add_path(struct store_watch *w, const char *path)
{
	struct watched_store *entry = NULL;
	struct stat file;

	if (stat(path, &file) < 0 || !S_ISREG(file.st_mode))
		return;
	for (struct watched_store *s = w->stores; s < w->stores + ARRAY_COUNT(w->stores); s++)
		if (is_same_file(s, &file) || (entry == NULL && s->inode == 0))
			entry = s;
	if (entry == NULL)
		return;
	entry->device = file.st_dev;
	entry->inode = file.st_ino;
	snprintf(entry->path, sizeof(entry->path), "%s", path);
}

void store_watch_add(struct store_watch *w, const struct config *config)
{
	if (config->store_count == 0)
		add_path(w, config->store);
	for (uint32_t i = 0; i < config->store_count && i < SHARDS_MAX; i++)
		add_path(w, config->stores[i]);
}

/* Forgets a file that is not open.  Without /proc, a missing store is only reported as missing. */
static bool is_open_and_deleted(struct watched_store *s)
{
	DIR *descriptors = opendir("/proc/self/fd");
	const struct dirent *d;
	struct stat file;
	bool found = false;

	if (descriptors == NULL)
		return false;
	while (!found && (d = readdir(descriptors)) != NULL)
		found = fstatat(dirfd(descriptors), d->d_name, &file, 0) == 0 &&
			is_same_file(s, &file);
	closedir(descriptors);
	if (!found)
		s->inode = 0;
	return found && file.st_nlink == 0;
}

const char *store_watch_find_deleted(struct store_watch *w)
{
	struct stat file;

	for (struct watched_store *s = w->stores; s < w->stores + ARRAY_COUNT(w->stores); s++)
		if (s->inode != 0 && (stat(s->path, &file) < 0 || !is_same_file(s, &file)) &&
		    is_open_and_deleted(s))
			return s->path;
	return NULL;
}
