/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Temporary memory, errors and waiting, of which each thread has its own.
 *
 * Functions of this module return text and JSON values that the innermost SCOPE frees when its block
 * ends.  A value outlives the scope if it is stored in an older JSON container.  Fallible functions
 * return -1 or NULL and leave the cause in `failure`.
 */
#ifndef TS_KUBE_SCOPE_H
#define TS_KUBE_SCOPE_H

#include <sys/param.h>

#include "tools/lib/common/util.h"

#define SCOPE __attribute__((cleanup(scope_end), unused)) size_t scope_mark = scope_begin()
extern thread_local struct region scope_region;
size_t scope_begin(void);
void scope_end(const size_t *mark);

/* Both return their first argument, which may be NULL. */
#define scope_own(item, release) region_own(&scope_region, item, release)
json_t *scoped(json_t *value);
#define scope_allocate(bytes) region_allocate(&scope_region, bytes)
PRINTF_LIKE(1, 2) char *format(const char *fmt, ...) __attribute__((returns_nonnull));
#define PACK(...) scoped(json_pack(__VA_ARGS__))

extern thread_local struct ts_error failure;
#define fail(code, ...) FAIL(&failure, code, __VA_ARGS__)
#define fail_hint(code, hint, ...) FAIL_HINT(&failure, code, hint, __VA_ARGS__)
#define fail_null(code, hint, ...) (error_set(&failure, code, hint, __VA_ARGS__), NULL)
#define failed_with(code) ts_error_is(&failure, code)

/* Polling with a growing pause.  Initialize `deadline_ns` with deadline_after. */
struct backoff {
	uint64_t deadline_ns, pause_ns;
};
uint64_t deadline_after(uint64_t ms);
bool backoff_wait(struct backoff *b); /* false once the deadline has passed */

static inline bool equal(const char *a, const char *b)
{
	return strcmp(a, b) == 0;
}

static inline bool is_set(const char *text)
{
	return text != NULL && text[0] != '\0';
}

static inline const char *or_else(const char *text, const char *fallback)
{
	return is_set(text) ? text : fallback;
}

/* Whether `word` is in a list that is separated by spaces or commas. */
bool is_among(const char *word, const char *list);
const char *random_word(void);
const char *digest_of(const char *text, size_t digits); /* the start of its SHA-256 */
const char *time_of(int64_t time_s);

#endif
