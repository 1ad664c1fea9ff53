/* SPDX-License-Identifier: Apache-2.0 */
/* The search starts at the running program, so that an installation or a build tree uses its own copy. */
#include "engine/node/protect_path.h"

#include <libgen.h>
#include <stdio.h>
#include <unistd.h>

#include "engine/base/attr.h"

#define PROGRAM "twinshore-protect"

void protect_path(char ret[PATH_MAX])
{
	static const char *const places[] = {"", "../bin/", "../../tools/protect/"};
	char self[PATH_MAX / 2] = "";
	const char *directory =
		readlink("/proc/self/exe", self, sizeof(self) - 1) > 0 ? dirname(self) : NULL;

	for (size_t i = 0; directory != NULL && i < ARRAY_COUNT(places); i++) {
		snprintf(ret, PATH_MAX, "%s/%s" PROGRAM, directory, places[i]);
		if (access(ret, X_OK) == 0)
			return;
	}
	snprintf(ret, PATH_MAX, PROGRAM);
}
