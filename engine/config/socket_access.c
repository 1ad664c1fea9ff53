/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The group and mode of the admin socket and the NBD Unix sockets.
 *
 * The two kinds are configured separately, so that a hypervisor can use volumes without being able
 * to delete them.  The group is set before the mode, so the wrong group never has access.
 */
#include "engine/config/socket_access.h"

#include <errno.h>
#include <grp.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "engine/base/err.h"
#include "engine/base/log.h"
#include "engine/config/config.h"

int socket_access_mode(const char *text)
{
	const char *digits = strncmp(text, "0o", 2) == 0 ? text + 2 : text;
	unsigned long mode = strtoul(digits, NULL, 8);

	if (strlen(digits) < 3 || digits[strspn(digits, "01234567")] != '\0' || mode > 0777)
		return -ERR_INVALID;
	return (int)mode;
}

#define GROUP_BYTES_MAX (64U << 20) /* of its list of members */

/* Several threads load configurations, so getgrnam would not do. */
static bool group_named(const char *name, gid_t *ret)
{
	struct group group, *entry = NULL;
	int rc = ERANGE;

	for (size_t bytes = 4096; rc == ERANGE && bytes <= GROUP_BYTES_MAX; bytes *= 4) {
		char *members = malloc(bytes);

		rc = members != NULL ? getgrnam_r(name, &group, members, bytes, &entry) : ENOMEM;
		free(members);
	}
	if (rc == 0 && entry != NULL)
		*ret = group.gr_gid;
	return rc == 0 && entry != NULL;
}

/* An empty name means the daemon's group. */
static bool group_find(const char *name, gid_t *ret)
{
	*ret = getegid();
	if (name[0] == '\0')
		return true;
	if (name[strspn(name, "0123456789")] == '\0') {
		unsigned long long number = strtoull(name, NULL, 10);

		*ret = (gid_t)number;
		return number < (gid_t)-1;
	}
	return group_named(name, ret);
}

bool socket_access_group_exists(const char *group)
{
	gid_t gid;

	return group_find(group, &gid);
}

static bool apply(const char *path, const struct config_socket *access, struct log *log)
{
	gid_t gid;

	if (!group_find(access->group, &gid))
		log_error(log, "node", "cannot give %s to group %s: no such group", path,
			  access->group);
	else if (lchown(path, (uid_t)-1, gid) < 0)
		log_error(log, "node",
			  "cannot give %s to group %s: %s; add the daemon's user to that group",
			  path, access->group, strerror(errno));
	else if (chmod(path, (mode_t)socket_access_mode(access->mode)) < 0)
		log_error(log, "node", "cannot set the mode of %s: %s", path, strerror(errno));
	else
		return true;
	return false;
}

bool socket_access_apply(const struct config *c, struct log *log)
{
	bool ok = c->admin[0] == '\0' || apply(c->admin, &c->admin_socket, log);

	for (uint32_t i = 0; i < c->nbd_listen_count; i++)
		if (strncmp(c->nbd_listen[i], "unix:", 5) == 0)
			ok &= apply(c->nbd_listen[i] + 5, &c->nbd_socket, log);
	return ok;
}
