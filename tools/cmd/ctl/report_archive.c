/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The tar archive of `twinshore report`.
 *
 * It has the POSIX ustar format, with regular files below one directory.
 */
#include "tools/cmd/ctl/report_archive.h"

#include <fcntl.h>
#include <unistd.h>

#include "tools/lib/common/child.h"
#include "tools/lib/common/util.h"

#define RECORD_BYTES 512U
#define OUTPUT_BYTES_MAX (64U << 20)

struct ustar_header {
	char name[REPORT_NAME_BYTES], mode[8], uid[8], gid[8], size[12], time[12], checksum[8];
	char type, link[100], magic[6], version[2], owners_and_device[80], prefix[167];
};
static_assert(sizeof(struct ustar_header) == RECORD_BYTES, "a header is one record");

static const char zeroes[2 * RECORD_BYTES];

int report_open(struct report_archive *a, const char *path, struct ts_error *error)
{
	int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);

	*a = (struct report_archive){fd >= 0 ? fdopen(fd, "w") : NULL, path};
	return a->file != NULL ? 0 : FAIL_ERRNO(error, "create", path);
}

void report_add(struct report_archive *a, const char *name, const char *data, size_t bytes)
{
	struct ustar_header h = {.mode = "0000644",
				 .uid = "0000000",
				 .gid = "0000000",
				 .type = '0',
				 .magic = "ustar",
				 .version = {'0', '0'},
				 .prefix = "twinshore-report"};
	unsigned sum = 0;

	COPY(h.name, name);
	FORMAT(h.size, "%011zo", bytes);
	FORMAT(h.time, "%011llo", (unsigned long long)wall_s());
	memset(h.checksum, ' ', sizeof(h.checksum));
	for (size_t i = 0; i < sizeof(h); i++)
		sum += ((const unsigned char *)&h)[i];
	FORMAT(h.checksum, "%06o", sum);
	fwrite(&h, sizeof(h), 1, a->file);
	fwrite(data, 1, bytes, a->file);
	fwrite(zeroes, 1, (RECORD_BYTES - bytes % RECORD_BYTES) % RECORD_BYTES, a->file);
}

void report_add_output(struct report_archive *a, const char *name, const char *const *argv,
		       uint64_t timeout_ms)
{
	struct child child = {.argv = argv,
			      .timeout_ms = timeout_ms,
			      .own_stderr = true,
			      .output = allocate(OUTPUT_BYTES_MAX),
			      .output_bytes = OUTPUT_BYTES_MAX};
	struct ts_error error;
	const char *text = child_run(&child, &error) < 0 && child.output[0] == '\0' ? error.message
										    : child.output;

	report_add(a, name, text, strlen(text));
	free(child.output);
}

int report_close(struct report_archive *a, struct ts_error *error)
{
	bool written = fwrite(zeroes, sizeof(zeroes), 1, a->file) == 1 && !ferror(a->file);

	if (fclose(a->file) == 0 && written)
		return 0;
	error_set_errno(error, "write", a->path);
	unlink(a->path);
	return -1;
}
