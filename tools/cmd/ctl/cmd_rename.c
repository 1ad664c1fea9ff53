/* SPDX-License-Identifier: Apache-2.0 */
/* `group rename`, `volume rename` and `snapshot rename`. */
#include <string.h>

#include "tools/cmd/ctl/commands.h"
#include "tools/cmd/ctl/status_query.h"
#include "tools/lib/cli/client.h"

/* A target files backups under the name of their group. */
static bool has_backups(const struct ctl *ctl, const char *group)
{
	struct snapshot s = status_peek(ctl, group);
	bool found = false;

	for (size_t i = 0; s.group_count > 0 && i < s.groups[0]->n_tasks; i++)
		found |= strcmp(s.groups[0]->tasks[i]->kind, "backup") == 0;
	return found;
}

int cmd_group_rename(struct ctl *ctl, int argc, char **argv)
{
	Adm__Rename m = ADM__RENAME__INIT;
	const char *args[2];
	bool backups;
	int rc = ctl_parse(ctl, argc, argv, NULL, 2, 2, args);

	if (rc != 0 || (rc = ctl_name(ctl, "group", args[0])) != 0 ||
	    (rc = ctl_name(ctl, "group", args[1])) != 0)
		return rc;
	m.group = (char *)args[0];
	m.to = (char *)args[1];
	backups = strcmp(m.group, m.to) != 0 && has_backups(ctl, m.group);
	rc = client_change(ctl, REQUEST(RENAME, rename, &m), "group", m.to);
	if (rc == 0 && backups)
		ctl_note(
			"the next backup of %s is a full one. Earlier backups stay under the old name, where no policy "
			"deletes them; see 'twinshore backup list %s'",
			m.to, m.group);
	return rc;
}

/* The new name may repeat the group. */
static int rename_member(struct ctl *ctl, int argc, char **argv, bool volume)
{
	char group[NAME_BYTES_MAX + 1], name[NAME_BYTES_MAX + 1], result[2 * NAME_BYTES_MAX + 2];
	const char *args[2], *what = volume ? "volume" : "snapshot", *mark;
	Adm__Rename m = ADM__RENAME__INIT;
	int rc = ctl_parse(ctl, argc, argv, NULL, 2, 2, args);

	if (rc != 0 ||
	    (rc = (volume ? ctl_split : ctl_split_snapshot)(ctl, args[0], group, name)) != 0)
		return rc;
	mark = strchr(args[1], volume ? '/' : '@');
	if (mark != NULL && strncmp(args[0], args[1], (size_t)(mark + 1 - args[1])) != 0)
		return ctl_fail(ctl, CTL_USAGE, "usage",
				"To copy a volume to another group, use 'twinshore volume clone'.",
				"cannot rename %s to %.140s: a %s stays in its group", args[0],
				args[1], what);
	m.group = group;
	*(volume ? &m.volume : &m.snapshot) = name;
	m.to = (char *)(mark != NULL ? mark + 1 : args[1]);
	snprintf(result, sizeof(result), "%s%c%.63s", group, volume ? '/' : '@', m.to);
	rc = ctl_name(ctl, what, m.to);
	return rc != 0 ? rc : client_change(ctl, REQUEST(RENAME, rename, &m), what, result);
}

int cmd_volume_rename(struct ctl *ctl, int argc, char **argv)
{
	return rename_member(ctl, argc, argv, true);
}

int cmd_snapshot_rename(struct ctl *ctl, int argc, char **argv)
{
	return rename_member(ctl, argc, argv, false);
}
