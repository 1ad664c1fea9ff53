/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Probing a target before anything depends on it.
 *
 * "S3-compatible" servers answer 200 to requests that they do not understand, so each step checks
 * the effect and not the status.  The objects are below leases/, where credentials that may only
 * create backups can delete too.  Object Lock is tried with a lock of a few seconds, whose end we
 * await, so that nothing stays behind.
 */
#include "tools/lib/backup/bucket_probe.h"

#define PROBE_PREFIX "leases/probe-"
#define RANGE_OFFSET 16u
#define LEFTOVER_S 3600
#define LOCK_S_FIRST 2
#define LOCK_S_MAX 32

struct search {
	const char *key;
	struct bucket_entry found;
};

static int refuse(const struct bucket *b, const char *evidence, struct ts_error *error)
{
	return FAIL(error, "unsupported", "cannot keep backups in %s: %s", b->target->location,
		    evidence);
}

int probe_refuse_lock(const struct bucket *b, const char *evidence, struct ts_error *error)
{
	return FAIL_HINT(
		error, "unsupported",
		"Use a bucket with Object Lock, or repeat 'twinshore backup target add' with --replace and without --lock.",
		"cannot lock objects in %s: the server has no working Object Lock; %s",
		b->target->location, evidence);
}

int probe_object_create(struct bucket *b, int64_t locked_until_s, struct probe_object *ret,
			struct ts_error *error)
{
	struct blob blob = {
		.data = ret->content, .bytes = PROBE_BYTES, .locked_until_s = locked_until_s};
	char name[17];

	random_fill(ret->content, PROBE_BYTES);
	ret->content[0] = 0; /* never the start of an XML document */
	hex_format(ret->content + 1, sizeof(name) / 2, name);
	FORMAT(ret->key, PROBE_PREFIX "%s", name);
	return b->put(b, ret->key, &blob, false, error);
}

int probe_object_check(struct bucket *b, const struct probe_object *o, struct ts_error *error)
{
	uint8_t data[16 * PROBE_BYTES];
	struct blob blob = {.data = data, .capacity = sizeof(data)};
	int rc = b->get(b, o->key, "", false, &blob, error);

	if (rc < 0 && !ts_error_is(error, "not_found") && !ts_error_is(error, "corrupt"))
		return -1;
	if (rc < 0 || blob.bytes != PROBE_BYTES || memcmp(data, o->content, PROBE_BYTES) != 0)
		return refuse(b, "it does not return the object that was just written", error);
	return 0;
}

static int remove_version(void *arg, const struct bucket_entry *entry, struct ts_error *error)
{
	struct bucket *b = arg;

	return b->remove(b, entry->key, entry->version, error);
}

/* The bucket's default retention may protect the versions; a delete marker then hides them. */
static int delete_or_hide(struct bucket *b, const char *key, struct ts_error *error)
{
	if (b->list(b, key, true, remove_version, b, error) == 0)
		return 0;
	return ts_error_is(error, "unreachable") ? -1 : b->remove(b, key, "", error);
}

void probe_object_delete(struct bucket *b, const struct probe_object *o)
{
	struct ts_error ignored; /* the next full probe removes what is left */

	(void)delete_or_hide(b, o->key, &ignored);
}

static int note_entry(void *arg, const struct bucket_entry *entry, struct ts_error *error)
{
	struct search *s = arg;

	if (entry->is_debris || strcmp(entry->key, s->key) != 0)
		return 0;
	s->found = *entry;
	return 1;
}

static int find(struct bucket *b, bool versions, struct search *s, struct ts_error *error)
{
	int found = b->list(b, s->key, versions, note_entry, s, error);

	if (found == 0)
		return refuse(b, "it does not list the object that was just written", error);
	return found < 0 ? -1 : 0;
}

static int check_reads(struct bucket *b, const struct probe_object *o, struct search *s,
		       struct ts_error *error)
{
	uint8_t data[PROBE_BYTES / 2];
	struct blob part = {.data = data, .capacity = sizeof(data)};

	if (probe_object_check(b, o, error) < 0 || find(b, false, s, error) < 0 ||
	    find(b, true, s, error) < 0 ||
	    b->get_range(b, o->key, s->found.version, RANGE_OFFSET, &part, error) < 0)
		return -1;
	if (part.bytes != sizeof(data) ||
	    memcmp(data, o->content + RANGE_OFFSET, sizeof(data)) != 0)
		return refuse(b, "it returns the wrong part of an object", error);
	return 0;
}

static int check_delete(struct bucket *b, const struct probe_object *o, struct ts_error *error)
{
	struct search s = {o->key};
	int found;

	if (delete_or_hide(b, o->key, error) <
	    0) /* append-only credentials can still create backups */
		return ts_error_is(error, "permission") ? 0 : -1;
	found = b->list(b, o->key, false, note_entry, &s, error);
	return found > 0 ? refuse(b, "it still lists an object that was deleted", error) : found;
}

/* 1: the lock has ended before we were done, so nothing is proven. */
static int check_locked(struct bucket *b, const struct probe_object *o, int64_t until_s,
			struct ts_error *error)
{
	struct search s = {o->key};
	struct ts_error refusal;
	int rc;

	if (find(b, true, &s, error) < 0)
		return -1;
	rc = b->lock(b, o->key, s.found.version, until_s, error);
	if (rc == 0) {
		(void)b->remove(b, o->key, s.found.version, &refusal);
		rc = b->list(b, o->key, true, note_entry, &s, error);
		rc = rc == 0 ? probe_refuse_lock(b, "it deletes an object that is locked", error)
			     : rc;
	}
	if (rc < 0)
		return b->clock_s + 1 >= until_s ? 1 : -1;
	return 0;
}

/* Times are those of the server's clock.  On a slow path, the lock has to last longer. */
static int check_lock(struct bucket *b, struct ts_error *error)
{
	int rc = 1;

	for (int64_t lock_s = LOCK_S_FIRST; rc > 0 && lock_s <= LOCK_S_MAX; lock_s *= 4) {
		int64_t until_s = b->clock_s + lock_s;
		struct probe_object o;

		if (probe_object_create(b, until_s, &o, error) < 0)
			rc = b->clock_s >= until_s && !ts_error_is(error, "unreachable") ? 1 : -1;
		else
			rc = check_locked(b, &o, until_s + 1, error);
		if (rc == 0 && b->clock_s <= until_s + 1)
			sleep_ns((uint64_t)(until_s + 2 - b->clock_s) * SEC_NS);
		probe_object_delete(b, &o);
	}
	return rc == 0 ? 0 : -1;
}

struct sweep {
	struct bucket *bucket;
	int64_t before_s;
};

static int remove_leftover(void *arg, const struct bucket_entry *entry, struct ts_error *error)
{
	const struct sweep *s = arg;

	/* The leases of a group whose name begins like a probe's are one level deeper. */
	if (entry->modified_s < s->before_s &&
	    strchr(entry->key + strlen(PROBE_PREFIX), '/') == NULL)
		(void)s->bucket->remove(s->bucket, entry->key, entry->version, error);
	return 0;
}

static int probe(struct bucket *b, bool thorough, struct ts_error *error)
{
	struct probe_object o;
	struct search s = {o.key};

	if (probe_object_create(b, 0, &o, error) < 0)
		return -1;
	if (thorough && check_reads(b, &o, &s, error) < 0) {
		probe_object_delete(b, &o);
		return -1;
	}
	if (check_delete(b, &o, error) < 0 ||
	    (b->target->lock_s != 0 && b->lock_guard(b, error) < 0))
		return -1;
	if (!thorough)
		return 0;
	if (b->target->lock_s != 0 && check_lock(b, error) < 0)
		return -1;
	return b->list(b, PROBE_PREFIX, true, remove_leftover,
		       &(struct sweep){b, s.found.modified_s - LEFTOVER_S}, error);
}

int backup_probe(const struct backup_target *target, bool thorough, struct ts_error *error)
{
	struct bucket *b = bucket_open(target, NULL, error);
	int rc = b != NULL ? probe(b, thorough, error) : -1;

	if (b != NULL)
		b->close(b);
	return rc;
}
