/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The event file.
 *
 * Each line is a CRC32C in hexadecimal, a space, and an event in JSON.  Damaged lines are skipped.
 * New events are appended; a file that is damaged or too long is replaced by the current history.
 *
 * One thread does all file I/O and works from its own copy of the history, which the engine extends
 * under a lock that is never held during I/O.  The engine numbers its events from 1 until the file
 * has been read, and then renumbers them to follow the saved ones.  Unless the disk stalls, that
 * happens before the admin socket opens.
 */
#include "engine/daemon/node/event_file.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <pthread.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "engine/base/crc.h"
#include "engine/base/log.h"
#include "engine/daemon/web/event_json.h"
#include "engine/os/posix/system_clock.h"
#include "engine/shard/event/event_history.h"

#define LINE_BYTES 8192u
#define CRC_BYTES 9u /* with the space */
#define LINES_MAX (2 * EVENT_CLASS_COUNT * EVENTS_KEPT)
#define LOAD_WAIT_MS 250u /* the start waits this long at most, counted from the open */
#define CLOSE_WAIT_MS 2000u
#define RETRY_MS 1000u

struct event_file {
	char path[PATH_MAX];
	pthread_t thread;

	/* the engine's */
	struct event_history *live;
	struct timespec load_deadline;
	bool restored;

	/* the thread's */
	uint64_t saved_seq;
	uint32_t lines;
	bool must_replace;
	int last_error;

	pthread_mutex_t lock; /* protects the rest; `copy` is the thread's until it is loaded */
	pthread_cond_t changed;
	struct log *log; /* NULL once the thread is abandoned */
	bool loaded, stopping, ended;
	struct event_history copy;
};

/* With the lock held; returns the flag. */
static bool wait_until(struct event_file *f, const bool *flag, struct timespec deadline)
{
	while (!*flag &&
	       pthread_cond_clockwait(&f->changed, &f->lock, CLOCK_MONOTONIC, &deadline) == 0)
		continue;
	return *flag;
}

static bool line_parse(const char *line, struct event *ret)
{
	size_t bytes = strlen(line);
	json_t *json;
	bool ok;

	if (bytes <= CRC_BYTES || line[bytes - 1] != '\n' ||
	    strtoul(line, NULL, 16) != crc32c(line + CRC_BYTES, bytes - CRC_BYTES - 1))
		return false;
	json = json_loads(line + CRC_BYTES, 0, NULL);
	ok = event_from_json(json, ret);
	json_decref(json);
	return ok;
}

/* The functions that do I/O return 0 or an errno value. */
static int line_write(FILE *out, const struct event *e)
{
	json_t *json = event_to_json(e);
	char *text = json_dumps(json, JSON_COMPACT);
	int error = ENOMEM;

	if (text != NULL)
		error = fprintf(out, "%08x %s\n", crc32c(text, strlen(text)), text) < 0 ? errno : 0;
	free(text);
	json_decref(json);
	return error;
}

static int load(struct event_file *f)
{
	FILE *in = fopen(f->path, "re");
	char line[LINE_BYTES];
	struct event e;
	int error;

	event_history_clear(&f->copy);
	f->saved_seq = 0;
	if (in == NULL)
		return errno == ENOENT ? 0 : errno;
	for (f->lines = 0; f->lines < 2 * LINES_MAX && fgets(line, sizeof(line), in) != NULL;
	     f->lines++) {
		if (line_parse(line, &e) && e.seq > f->copy.last_seq)
			event_history_add(&f->copy, &e);
		else
			f->must_replace = true;
	}
	f->saved_seq = f->copy.last_seq;
	error = ferror(in) ? errno : 0;
	fclose(in);
	return error;
}

static bool next_unsaved(struct event_file *f, struct event *ret)
{
	const struct event *e;

	pthread_mutex_lock(&f->lock);
	e = event_history_after(&f->copy, f->saved_seq);
	if (e != NULL)
		*ret = *e;
	pthread_mutex_unlock(&f->lock);
	return e != NULL;
}

/* Only failovers are worth a flush of the disk, which the store may share. */
static int append(struct event_file *f, const char *path, int flags)
{
	int fd = open(path, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC | flags, 0600);
	FILE *out = fd >= 0 ? fdopen(fd, "a") : NULL;
	bool flush = (flags & O_EXCL) != 0;
	int error = 0;
	struct event e;
	struct stat st;

	if (out == NULL) {
		error = errno;
		if (fd >= 0)
			close(fd);
		return error;
	}
	if (fstat(fd, &st) == 0 && st.st_size == 0) { /* also if the file was deleted */
		f->saved_seq = 0;
		f->lines = 0;
	}
	for (; error == 0 && f->lines < LINES_MAX && next_unsaved(f, &e); f->lines++) {
		error = line_write(out, &e);
		f->saved_seq = e.seq;
		flush |= event_class_of(&e) == EVENT_CLASS_FAILOVER;
	}
	if (error == 0 && (fflush(out) != 0 || (flush && fdatasync(fd) < 0)))
		error = errno;
	return fclose(out) != 0 && error == 0 ? errno : error;
}

static int replace(struct event_file *f)
{
	char path[PATH_MAX + sizeof(".new")];
	int error;

	snprintf(path, sizeof(path), "%s.new", f->path);
	unlink(path);
	error = append(f, path, O_EXCL);
	if (error == 0 && rename(path, f->path) < 0)
		error = errno;
	if (error != 0)
		unlink(path);
	return error;
}

static int save(struct event_file *f)
{
	int error = f->must_replace || f->lines >= LINES_MAX ? replace(f) : append(f, f->path, 0);

	f->must_replace = error != 0;
	return error;
}

static void report(struct event_file *f, int error)
{
	if (f->log == NULL || error == f->last_error)
		return;
	f->last_error = error;
	if (error != 0)
		log_warn(f->log, "node", "cannot %s the event file %s: %s; retrying",
			 f->loaded ? "write" : "read", f->path, strerror(error));
	else
		log_info(f->log, "node", "the event file %s is usable again", f->path);
}

static bool has_work(const struct event_file *f)
{
	return !f->loaded || f->must_replace || f->saved_seq < f->copy.last_seq;
}

static void *thread_main(void *arg)
{
	struct event_file *f = arg;

	pthread_mutex_lock(&f->lock);
	while (has_work(f) || !f->stopping) {
		int error;

		if (!has_work(f)) {
			pthread_cond_wait(&f->changed, &f->lock);
			continue;
		}
		pthread_mutex_unlock(&f->lock);
		error = f->loaded ? save(f) : load(f);
		pthread_mutex_lock(&f->lock);
		report(f, error);
		f->loaded |= error == 0;
		pthread_cond_broadcast(&f->changed);
		if (error != 0 && f->stopping)
			break;
		if (error != 0)
			wait_until(f, &f->stopping,
				   system_deadline(CLOCK_MONOTONIC, RETRY_MS * MS_NS));
	}
	f->ended = true;
	pthread_cond_broadcast(&f->changed);
	pthread_mutex_unlock(&f->lock);
	return NULL;
}

static void synchronize(void *arg)
{
	struct event_file *f = arg;

	if (f->restored && f->live->last_seq == f->copy.last_seq)
		return; /* only this thread changes the copy now */
	pthread_mutex_lock(&f->lock);
	if (f->restored) {
		event_history_copy(&f->copy, f->live, f->copy.last_seq, 0);
	} else if (f->loaded) {
		event_history_copy(&f->copy, f->live, 0, f->copy.last_seq);
		event_history_clear(f->live);
		event_history_copy(f->live, &f->copy, 0, 0);
		f->restored = true;
	}
	pthread_mutex_unlock(&f->lock);
	pthread_cond_broadcast(&f->changed);
}

struct event_file *event_file_open(const char *path, struct log *log)
{
	struct event_file *f = calloc(1, sizeof(*f));
	sigset_t all, before;
	int error = ENOMEM;

	if (f != NULL) {
		snprintf(f->path, sizeof(f->path), "%s", path);
		f->log = log;
		f->load_deadline = system_deadline(CLOCK_MONOTONIC, LOAD_WAIT_MS * MS_NS);
		pthread_mutex_init(&f->lock, NULL);
		pthread_cond_init(&f->changed, NULL);
		sigfillset(&all);
		pthread_sigmask(SIG_SETMASK, &all, &before);
		error = pthread_create(&f->thread, NULL, thread_main, f);
		pthread_sigmask(SIG_SETMASK, &before, NULL);
	}
	if (error == 0)
		return f;
	log_error(log, "node", "cannot open the event file %s: %s; events will not be saved", path,
		  strerror(error));
	free(f);
	return NULL;
}

void event_file_attach(struct event_file *f, struct event_history *live)
{
	if (f == NULL)
		return;
	pthread_mutex_lock(&f->lock);
	if (!wait_until(f, &f->loaded, f->load_deadline))
		log_warn(f->log, "node", "still reading the event file %s; starting without it",
			 f->path);
	pthread_mutex_unlock(&f->lock);
	f->live = live;
	live->sync = synchronize;
	live->sync_arg = f;
	synchronize(f);
}

void event_file_close(struct event_file **file)
{
	struct event_file *f = *file;
	bool ended;

	*file = NULL;
	if (f == NULL)
		return;
	pthread_mutex_lock(&f->lock);
	f->stopping = true;
	pthread_cond_broadcast(&f->changed);
	ended = wait_until(f, &f->ended, system_deadline(CLOCK_MONOTONIC, CLOSE_WAIT_MS * MS_NS));
	if (!ended)
		log_warn(f->log, "node", "cannot write the event file %s: timed out", f->path);
	f->log = NULL;
	pthread_mutex_unlock(&f->lock);
	if (!ended) {
		pthread_detach(f->thread); /* it keeps f until the process exits */
		return;
	}
	pthread_join(f->thread, NULL);
	pthread_cond_destroy(&f->changed);
	pthread_mutex_destroy(&f->lock);
	free(f);
}
