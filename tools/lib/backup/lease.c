/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Leases in the repository.
 *
 * Prune deletes whatever no point needs, which would include the base and the uploads of a running
 * backup.  Each operation therefore writes a lease object and then lists the others; of two that
 * conflict, at least one sees the other and backs off.  A thread rewrites the object periodically.
 * A lease is stale if its process on this machine has ended, or if it is much older than our own by
 * the storage's clock.  The holder gives up well before that age.
 *
 * A pin is a lease that names one snapshot.  It conflicts with nothing; prune collects the pins and
 * keeps what they need.
 */
#include <errno.h>
#include <semaphore.h>
#include <signal.h>
#include <unistd.h>

#include "engine/os/posix/file.h"
#include "engine/os/posix/system_clock.h"
#include "tools/lib/backup/repo.h"

#define RENEW_S 60
#define VALID_NS (300 * SEC_NS)
#define STALE_S 600
#define WAIT_NS (20 * SEC_NS)

struct lease {
	struct bucket *bucket;
	enum lease_kind kind;
	char prefix[2 * NAME_BYTES], key[KEY_BYTES], machine[ID_BYTES];
	int64_t written_s; /* by the storage's clock */
	_Atomic uint64_t valid_until_ns;
	pthread_t thread;
	sem_t released;
	json_t *pins; /* the snapshots that others have pinned, as keys */
};

/* Identifies this boot and PID namespace, within which process IDs can be compared. */
static void machine_id(const struct backup_repo *repo, char ret[ID_BYTES])
{
	uint8_t digest[FINGERPRINT_BYTES];
	char facts[2][64] = {{0}};

	if (file_read("/proc/sys/kernel/random/boot_id", facts[0], sizeof(facts[0])) <= 0 ||
	    readlink("/proc/self/ns/pid", facts[1], sizeof(facts[1])) <= 0)
		random_fill(facts, sizeof(facts));
	object_fingerprint(repo, facts, sizeof(facts), digest);
	hex_format(digest, sizeof(digest), ret);
}

static int lease_write(struct lease *l, struct ts_error *error)
{
	uint8_t content = '\n';
	/* An empty file can still be created in a full filesystem. */
	struct blob blob = {.data = &content, .bytes = l->bucket->target->location[0] != '/'};

	return l->bucket->put(l->bucket, l->key, &blob, false, error);
}

static int remove_version(void *arg, const struct bucket_entry *entry, struct ts_error *error)
{
	struct bucket *b = arg;

	return b->remove(b, entry->key, entry->version, error);
}

/* If the bucket's default retention protects the versions, a delete marker hides them. */
static void lease_remove(struct bucket *b, const char *key)
{
	struct ts_error ignored; /* a lease that stays becomes stale */

	if (b->list(b, key, true, remove_version, b, &ignored) < 0 &&
	    !ts_error_is(&ignored, "unreachable"))
		b->remove(b, key, "", &ignored);
}

static int note_own_time(void *arg, const struct bucket_entry *entry, struct ts_error *error)
{
	((struct lease *)arg)->written_s = entry->modified_s;
	return 0;
}

/* A job that was killed with its parent stays a zombie until init gets round to it. */
static bool has_ended(pid_t pid)
{
	char path[64], text[512] = "";
	const char *state;

	FORMAT(path, "/proc/%d/stat", pid);
	state = file_read(path, text, sizeof(text) - 1) > 0 ? strrchr(text, ')') : NULL;
	return (state != NULL && starts_with(state, ") Z")) || (kill(pid, 0) < 0 && errno == ESRCH);
}

static bool is_stale(const struct lease *l, const struct bucket_entry *entry)
{
	const char *machine = strstr(entry->key, l->machine);
	long pid = machine != NULL && machine[ID_BYTES - 1] == '-'
			   ? strtol(machine + ID_BYTES, NULL, 10)
			   : 0;

	return entry->modified_s + STALE_S < l->written_s || (pid > 0 && has_ended((pid_t)pid));
}

static int check_other(void *arg, const struct bucket_entry *entry, struct ts_error *error)
{
	struct lease *l = arg;
	bool prunes = starts_with(entry->key + strlen(l->prefix), "prune-");

	if (entry->is_debris || strcmp(entry->key, l->key) == 0)
		return 0;
	if (is_stale(l, entry))
		lease_remove(l->bucket, entry->key);
	else if (starts_with(entry->key + strlen(l->prefix), "pin-") &&
		 strchr(entry->key + strlen(l->prefix), '_') != NULL)
		json_object_set_new(l->pins, strrchr(entry->key, '_') + 1, json_true());
	else if (prunes || l->kind == LEASE_PRUNE)
		return FAIL_HINT(
			error, "busy",
			"Retry later. The lease of a failed machine expires after 10 minutes.",
			"%s is in progress (%s)",
			prunes ? "a prune" : "a backup, restore or verification", entry->key);
	return 0;
}

/* Prune withdraws on a conflict, so the others can keep their lease while they wait. */
static int wait_for_others(struct lease *l, struct ts_error *error)
{
	uint64_t deadline = monotonic_ns() + WAIT_NS;

	if (l->bucket->list(l->bucket, l->key, false, note_own_time, l, error) < 0)
		return -1;
	while (l->bucket->list(l->bucket, l->prefix, false, check_other, l, error) < 0) {
		if (l->kind == LEASE_PRUNE || !ts_error_is(error, "busy") ||
		    monotonic_ns() > deadline)
			return -1;
		sleep_ns(SEC_NS / 2);
	}
	return 0;
}

static void *renew(void *arg)
{
	struct lease *l = arg;
	struct ts_error error;

	for (;;) {
		struct timespec until = system_deadline(CLOCK_MONOTONIC, RENEW_S * SEC_NS);
		uint64_t begun;

		if (sem_clockwait(&l->released, CLOCK_MONOTONIC, &until) == 0)
			return NULL;
		begun = monotonic_ns();
		if (lease_write(l, &error) == 0 && lease_check(l, &error) == 0)
			l->valid_until_ns = begun + VALID_NS;
	}
}

/* The thread blocks all signals, so that they reach a caller that waits for them. */
static int start_renewing(struct lease *l)
{
	sigset_t all, old;
	int rc;

	sigfillset(&all);
	pthread_sigmask(SIG_SETMASK, &all, &old);
	rc = pthread_create(&l->thread, NULL, renew, l);
	pthread_sigmask(SIG_SETMASK, &old, NULL);
	return rc;
}

static struct lease *acquire(struct backup_repo *repo, const char *group, enum lease_kind kind,
			     const char *snapshot, struct ts_error *error)
{
	static const char *const words[] = {"read", "write", "prune", "pin"};
	struct lease *l = allocate(sizeof(*l));

	l->kind = kind;
	l->pins = json_object();
	l->valid_until_ns = monotonic_ns() + VALID_NS;
	machine_id(repo, l->machine);
	FORMAT(l->prefix, "leases/%s/", group);
	FORMAT(l->key, "%s%s-%s-%d-%016llx%s%s", l->prefix, words[kind], l->machine, getpid(),
	       (unsigned long long)monotonic_ns(), kind == LEASE_PIN ? "_" : "", snapshot);
	sem_init(&l->released, 0, 0);
	l->bucket = bucket_open(&repo->target, NULL, error);
	if (l->bucket != NULL && lease_write(l, error) == 0) {
		if (kind == LEASE_PIN || wait_for_others(l, error) == 0) {
			errno = start_renewing(l);
			if (errno == 0)
				return l;
			error_set_errno(error, "start", "a thread");
		}
		lease_remove(l->bucket, l->key);
	}
	if (l->bucket != NULL)
		l->bucket->close(l->bucket);
	json_decref(l->pins);
	free(l);
	return NULL;
}

struct lease *lease_acquire(struct backup_repo *repo, const char *group, enum lease_kind kind,
			    struct ts_error *error)
{
	return acquire(repo, group, kind, "", error);
}

struct lease *lease_pin(struct backup_repo *repo, const char *group, const char *snapshot,
			struct ts_error *error)
{
	return acquire(repo, group, LEASE_PIN, snapshot, error);
}

bool lease_is_pinned(const struct lease *l, const char *snapshot)
{
	return l != NULL && json_object_get(l->pins, snapshot) != NULL;
}

int lease_check(const struct lease *l, struct ts_error *error)
{
	if (monotonic_ns() < l->valid_until_ns)
		return 0;
	return FAIL_HINT(error, "stale", "Repeat the command.",
			 "the lease %s was not renewed in time", l->key);
}

void lease_release(struct lease *l)
{
	if (l == NULL)
		return;
	sem_post(&l->released);
	pthread_join(l->thread, NULL);
	lease_remove(l->bucket, l->key);
	l->bucket->close(l->bucket);
	json_decref(l->pins);
	free(l);
}
