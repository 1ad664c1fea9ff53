/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The list of voters in the quorum directory.
 *
 * `quorum.members` names the founders, which may all have been replaced since.  Each member therefore
 * keeps the present voters in a text file, one name and address per line, for `doctor` and the links
 * of the web page.  The file decides nothing and is rewritten at each start, so it is not flushed.
 */
#include "engine/config/member_list.h"

#include <stdio.h>
#include <string.h>

#include "engine/base/err.h"
#include "engine/base/size.h"
#include "engine/os/posix/file.h"

#define PATH_BYTES (CONFIG_PATH_BYTES + 16)

static bool parse_line(const char *line, struct config_place *ret)
{
	size_t name_bytes = strcspn(line, " ");

	if (line[name_bytes] != ' ')
		return false;
	snprintf(ret->name, sizeof(ret->name), "%.*s", (int)name_bytes, line);
	snprintf(ret->address, sizeof(ret->address), "%s", line + name_bytes + 1);
	return site_name_is_valid(ret->name) && ret->address[0] != '\0';
}

void member_list_load(const struct config *c, struct member_list *ret)
{
	char path[PATH_BYTES], text[sizeof(*ret)] = "", *rest = text;

	memset(ret, 0, sizeof(*ret));
	snprintf(path, sizeof(path), "%s/members", c->state);
	if (c->state[0] != '\0' && c->etcd_endpoint_count == 0 &&
	    (c->member_count != 0 || c->join) && file_read(path, text, sizeof(text) - 1) > 0)
		while (rest != NULL && ret->count < CONFIG_MEMBERS_MAX)
			ret->count += parse_line(strsep(&rest, "\n"), &ret->members[ret->count]);
	if (ret->count != 0)
		return;
	ret->count = c->member_count;
	memcpy(ret->members, c->members, sizeof(ret->members));
}

int member_list_save(const struct config *c, const struct member_list *list)
{
	char path[PATH_BYTES], draft[PATH_BYTES];
	FILE *file;

	snprintf(path, sizeof(path), "%s/members", c->state);
	snprintf(draft, sizeof(draft), "%s/members.new", c->state);
	file = fopen(draft, "we");
	if (file == NULL)
		return -ERR_IO;
	for (uint32_t i = 0; i < list->count; i++)
		fprintf(file, "%s %s\n", list->members[i].name, list->members[i].address);
	return fclose(file) == 0 && file_rename(draft, path, false) == 0 ? 0 : -ERR_IO;
}
