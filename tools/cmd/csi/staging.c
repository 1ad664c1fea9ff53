/* SPDX-License-Identifier: Apache-2.0 */
/*
 * State files of staged volumes.
 *
 * A file records what was requested and is replaced atomically.  What has been done is read from
 * the kernel instead, so the files stay correct if the plugin dies or the machine restarts.
 */
#include "tools/cmd/csi/staging.h"

#include <dirent.h>
#include <errno.h>
#include <sys/stat.h>
#include <unistd.h>

#include "engine/base/err.h"
#include "engine/os/posix/file.h"
#include "tools/cmd/csi/id.h"
#include "tools/cmd/csi/system.h"

static int path_of(struct call *call, const char *volume, char **ret)
{
	struct id id;
	int rc = id_parse(call, volume, ID_VOLUME, &id);

	*ret = call_printf(call, "%s/staged/%s+%s.pb", call->config->state_dir, id.group,
			   id.volume);
	return rc;
}

int staging_load(struct call *call, const char *volume, Staging__Volume **ret)
{
	const uint32_t bytes_max = 256u << 10;
	uint8_t *data = call_alloc(call, bytes_max);
	char *path;
	int rc = path_of(call, volume, &path);

	if (rc != 0)
		return rc;
	rc = file_read(path, data, bytes_max);
	if (rc == -ERR_NOT_FOUND)
		return call_fail(call, GRPC_NOT_FOUND, "%s is not staged on this node", volume);
	*ret = rc >= 0 ? call_unpack(call, &staging__volume__descriptor, data, (size_t)rc) : NULL;
	if (*ret == NULL)
		return call_fail(call, GRPC_INTERNAL, "cannot read %s: %s", path,
				 err_text(rc < 0 ? rc : -ERR_CORRUPT));
	return 0;
}

int staging_save(struct call *call, const Staging__Volume *staged)
{
	uint8_t *data = call_alloc(call, staging__volume__get_packed_size(staged));
	char *path;
	int rc = path_of(call, staged->id, &path);

	if (rc == 0)
		rc = make_parents(call, path);
	if (rc != 0)
		return rc;
	rc = file_replace(path, data, (uint32_t)staging__volume__pack(staged, data));
	return rc < 0 ? call_fail(call, GRPC_INTERNAL, "cannot write %s: %s", path, err_text(rc))
		      : 0;
}

int staging_forget(struct call *call, const char *volume)
{
	char *path;
	int rc = path_of(call, volume, &path);

	if (rc != 0)
		return rc;
	unlink(call_printf(call, "%s.new", path)); /* left by an interrupted file_replace */
	return unlink(path) < 0 && errno != ENOENT ? system_fail(call, "remove", path) : 0;
}

bool staging_any(struct call *call)
{
	DIR *directory = opendir(call_printf(call, "%s/staged", call->config->state_dir));
	bool found = false;

	if (directory == NULL)
		return false;
	for (const struct dirent *entry; !found && (entry = readdir(directory)) != NULL;)
		found = entry->d_name[0] != '.';
	closedir(directory);
	return found;
}

char *staging_attachments(struct call *call)
{
	return call_printf(call, "%s/attached", call->config->state_dir);
}

struct attachment *staging_attachment(struct call *call, const char *volume)
{
	struct attachment *attachment = call_alloc(call, sizeof(*attachment));

	return attachment_load(staging_attachments(call), volume, attachment) == 0 ? attachment
										   : NULL;
}
