/* SPDX-License-Identifier: Apache-2.0 */
/* Selection of a back end, and the bandwidth limit: each transfer reserves the next free interval. */
#include "tools/lib/backup/bucket.h"

#define BURST_NS (50 * MS_NS)

static _Atomic uint64_t *activity;

void backup_count_activity(_Atomic uint64_t *counter)
{
	activity = counter;
}

static int refuse_change(const struct bucket *b, struct ts_error *error)
{
	return FAIL_HINT(error, "permission",
			 "Use another target, or add this one again without --read-only.",
			 "backup target %s is read-only", b->target->name);
}

static int refuse_put(struct bucket *b, const char *key, const struct blob *blob, bool exclusive,
		      struct ts_error *error)
{
	return refuse_change(b, error);
}

static int refuse_remove(struct bucket *b, const char *key, const char *version,
			 struct ts_error *error)
{
	return refuse_change(b, error);
}

static int refuse_lock(struct bucket *b, const char *key, const char *version, int64_t until_s,
		       struct ts_error *error)
{
	return refuse_change(b, error);
}

struct bucket *bucket_open(const struct backup_target *target, struct pacer *pacer,
			   struct ts_error *error)
{
	struct bucket *b = starts_with(target->location, "s3://")
				   ? bucket_open_s3(target, error)
				   : bucket_open_directory(target, error);

	if (b != NULL) {
		b->target = target;
		b->pacer = pacer;
	}
	if (b != NULL && target->read_only) {
		b->put = refuse_put;
		b->remove = refuse_remove;
		b->lock = b->lock != NULL ? refuse_lock : NULL;
	}
	return b;
}

void bucket_pace(const struct bucket *b, size_t bytes)
{
	uint64_t now, begin, end;

	if (activity != NULL)
		++*activity;
	if (bytes == 0 || b->pacer == NULL || b->pacer->bytes_s == 0)
		return;
	now = monotonic_ns();
	begin = atomic_load(&b->pacer->next_ns);
	do
		end = (begin + BURST_NS > now ? begin : now) + bytes * SEC_NS / b->pacer->bytes_s;
	while (!atomic_compare_exchange_weak(&b->pacer->next_ns, &begin, end));
	if (end > now)
		sleep_ns(end - now);
}
