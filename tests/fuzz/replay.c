/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A main program for fuzz targets that needs no libFuzzer.
 *
 * It passes each file of a corpus directory to the target once, in the order of the names.  A failure
 * is a crash or an assertion, so the name of each file is printed before it runs.
 */
#include <dirent.h>
#include <limits.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes);

static bool replay(const char *path)
{
	FILE *file = fopen(path, "rb");
	struct stat st;
	uint8_t *data;
	bool ok;

	if (file == NULL)
		return false;
	data = fstat(fileno(file), &st) == 0 ? malloc((size_t)st.st_size + 1) : NULL;
	ok = data != NULL && fread(data, 1, (size_t)st.st_size, file) == (size_t)st.st_size;
	fclose(file);
	if (ok)
		(void)LLVMFuzzerTestOneInput(data, (size_t)st.st_size);
	free(data);
	return ok;
}

static int is_visible(const struct dirent *entry)
{
	return entry->d_name[0] != '.';
}

int main(int argc, char **argv)
{
	struct dirent **entries = NULL;
	int count = argc == 2 ? scandir(argv[1], &entries, is_visible, alphasort) : 0, failed = 0;

	if (count <= 0) {
		fprintf(stderr, "usage: %s CORPUS (a directory that is not empty)\n", argv[0]);
		return 2;
	}
	for (int i = 0; i < count; i++) {
		char path[PATH_MAX];

		snprintf(path, sizeof(path), "%s/%s", argv[1], entries[i]->d_name);
		fprintf(stderr, "%s\n", path);
		if (!replay(path)) {
			printf("FAILED: cannot read %s\n", path);
			failed++;
		}
		free(entries[i]);
	}
	free(entries);
	printf("%d passed, %d failed, 0 skipped\n", count - failed, failed);
	return failed != 0;
}
