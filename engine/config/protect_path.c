/* SPDX-License-Identifier: Apache-2.0 */
/* The search starts at the running program, so that an installation or a build tree uses its own copy. */
#include "engine/config/protect_path.h"

#include <libgen.h>
#include <stdio.h>
#include <unistd.h>

#include "engine/base/attr.h"

void companion_path(const char *module, char ret[PATH_MAX])
{
	char self[PATH_MAX / 2] = "", in_build[NAME_MAX];
	const char *const places[] = {"", "../bin/", in_build};
	const char *directory =
		readlink("/proc/self/exe", self, sizeof(self) - 1) > 0 ? dirname(self) : NULL;

	snprintf(in_build, sizeof(in_build), "../../../tools/cmd/%s/", module);
	for (size_t i = 0; directory != NULL && i < ARRAY_COUNT(places); i++) {
		snprintf(ret, PATH_MAX, "%s/%stwinshore-%s", directory, places[i], module);
		if (access(ret, X_OK) == 0)
			return;
	}
	snprintf(ret, PATH_MAX, "twinshore-%s", module);
}

void protect_path(char ret[PATH_MAX])
{
	companion_path("protect", ret);
}
