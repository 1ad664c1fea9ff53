/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/daemon/node/log_stderr.c
 * Purpose.     "2026-11-20T13:00:00.123Z warn  store: text", or one JSON object per line.
 * Failure.     A line that cannot be written is lost: there is nobody else to tell.
 * Limits.      One write(2) per line, so that lines of threads do not mix.
 */
#include "engine/daemon/node/log_stderr.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "engine/base/utf8.h"
#include "engine/daemon/node/log_queue.h"
#include "engine/daemon/node/log_recent.h"

static const char *const priorities[] = {"<3>", "<4>", "<6>", "<7>", "<7>"};

/* See JOURNAL_STREAM in systemd.exec(5). */
const char *log_priority_prefix(int fd, enum log_level level)
{
	const char *journal = getenv("JOURNAL_STREAM");
	char stream[48];
	struct stat st;

	if (journal == NULL || fstat(fd, &st) < 0)
		return "";
	snprintf(stream, sizeof(stream), "%llu:%llu", (unsigned long long)st.st_dev,
		 (unsigned long long)st.st_ino);
	return strcmp(journal, stream) == 0 ? priorities[level] : "";
}

static void time_format(char *text, size_t bytes)
{
	struct timespec ts;
	struct tm tm;
	size_t n;

	clock_gettime(CLOCK_REALTIME, &ts);
	gmtime_r(&ts.tv_sec, &tm);
	n = strftime(text, bytes, "%Y-%m-%dT%H:%M:%S", &tm);
	snprintf(text + n, bytes - n, ".%03ldZ", ts.tv_nsec / 1000000);
}

static size_t line_format(const char *prefix, bool json, enum log_level level, const char *room, const char *line,
			  char out[LOG_QUEUE_LINE_BYTES])
{
	static const char *const names[] = {"error", "warn", "info", "debug", "trace"};
	char when[48];
	int n;

	time_format(when, sizeof(when));
	if (json) {
		char *text = utf8_to_json(line);

		n = snprintf(out, LOG_QUEUE_LINE_BYTES,
			     "%s{\"time\":\"%s\",\"level\":\"%s\",\"room\":\"%s\",\"text\":%s}\n",
			     prefix, when, names[level], room, text != NULL ? text : "\"out of memory\"");
		free(text);
	} else {
		n = snprintf(out, LOG_QUEUE_LINE_BYTES, "%s%s %-5s %s: %s\n", prefix, when, names[level],
			     room, line);
	}
	if (n < (int)LOG_QUEUE_LINE_BYTES)
		return n < 0 ? 0 : (size_t)n;
	out[LOG_QUEUE_LINE_BYTES - 1] = '\n';
	return LOG_QUEUE_LINE_BYTES;
}

static size_t notice_format(bool json, uint64_t count, char out[LOG_QUEUE_LINE_BYTES])
{
	char line[96];

	snprintf(line, sizeof(line), "dropped %llu log lines because stderr was blocked",
		 (unsigned long long)count);
	return line_format(log_priority_prefix(STDERR_FILENO, LOG_WARN), json, LOG_WARN, "node", line, out);
}

static size_t notice_json(uint64_t count, char out[LOG_QUEUE_LINE_BYTES])
{
	return notice_format(true, count, out);
}

static size_t notice_text(uint64_t count, char out[LOG_QUEUE_LINE_BYTES])
{
	return notice_format(false, count, out);
}

static void log_stderr_write(struct log *log, enum log_level level, const char *room,
			     const char *line)
{
	struct log_stderr *l = container_of(log, struct log_stderr, log);
	char out[LOG_QUEUE_LINE_BYTES];
	size_t bytes = line_format(l->journal ? priorities[level] : "", l->json, level, room, line, out);

	log_recent_add(l->recent, out, bytes);
	if (l->queue != NULL)
		log_queue_put(l->queue, out, bytes);
	else
		(void)!write(l->fd, out, bytes);
}

void log_stderr_init(struct log_stderr *ret_log, int fd, enum log_level level, bool json)
{
	ret_log->log.level = level;
	ret_log->log.write = log_stderr_write;
	ret_log->fd = fd;
	ret_log->recent = log_recent_open();
	ret_log->json = json;
	ret_log->journal = log_priority_prefix(fd, LOG_ERROR)[0] != '\0';
	if (log_queue_open(fd, json ? notice_json : notice_text, &ret_log->queue) < 0)
		ret_log->queue = NULL;
}

void log_stderr_fini(struct log_stderr *log)
{
	if (log->queue != NULL)
		log_queue_close(&log->queue);
	log_recent_close(&log->recent);
}
