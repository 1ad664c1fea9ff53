/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Progress reporting.
 *
 * The rate is the average since the first sample, so a command that joins a running operation does
 * not count earlier work.  Totals can be estimates: once one is exceeded, the percentage and ETA are
 * left out.  A terminal gets one line that is overwritten, and a file gets a line per second.
 */
#include "tools/lib/cli/progress.h"

#include <inttypes.h>
#include <stdio.h>
#include <unistd.h>

#include "engine/base/size.h"
#include "engine/os/posix/system_clock.h"

#define INTERVAL_MS 1000u

void progress_line(struct progress *p, uint64_t now_ms, uint64_t done, uint64_t total,
		   char ret[PROGRESS_LINE_BYTES])
{
	char share[64] = "", rate[64] = "", eta[48] = "";
	bool bounded = total > 0 && done <= total;
	uint64_t bytes_s = 0;

	if (p->first_ms == 0 || done < p->first_done) {
		p->first_ms = now_ms;
		p->first_done = done;
	}
	if (now_ms > p->first_ms)
		bytes_s = (done - p->first_done) * 1000 / (now_ms - p->first_ms);
	if (bounded)
		snprintf(share, sizeof(share), " of %s (%hhu%%)", SIZE_SHORT(total),
			 (unsigned char)(100.0 * (double)done / (double)total));
	if (bytes_s > 0)
		snprintf(rate, sizeof(rate), ", %s/s", SIZE_SHORT(bytes_s));
	if (bytes_s > 0 && bounded) {
		uint64_t left_s = (total - done + bytes_s / 2) / bytes_s;

		snprintf(eta, sizeof(eta), ", ETA %" PRIu64 ":%02u:%02u", left_s / 3600,
			 (unsigned)(left_s / 60 % 60), (unsigned)(left_s % 60));
	}
	snprintf(ret, PROGRESS_LINE_BYTES, "%.16s: %s%s%s%s", p->label, SIZE_SHORT(done), share,
		 rate, eta);
}

void progress_update(struct progress *p, uint64_t done, uint64_t total)
{
	char line[PROGRESS_LINE_BYTES];
	uint64_t now_ms = system_clock_ns(CLOCK_MONOTONIC) / MS_NS;

	if (!p->enabled || now_ms - p->shown_ms < INTERVAL_MS)
		return;
	p->shown_ms = now_ms;
	progress_line(p, now_ms, done, total, line);
	fprintf(stderr, "%s%s", line, isatty(STDERR_FILENO) ? "\033[K\r" : "\n");
}

void progress_callback(void *progress, uint64_t done, uint64_t total)
{
	progress_update(progress, done, total);
}

void progress_end(struct progress *p)
{
	if (p->shown_ms != 0 && isatty(STDERR_FILENO))
		fputs("\033[K", stderr);
	p->shown_ms = 0;
}
