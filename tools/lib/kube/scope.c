/* SPDX-License-Identifier: Apache-2.0 */
/* The scopes of a thread share one region.  A scope remembers the height at which it began. */
#include "tools/lib/kube/scope.h"

#include <openssl/sha.h>
#include <stdarg.h>

#define PAUSE_MIN_NS (20 * MS_NS)
#define PAUSE_MAX_NS SEC_NS

thread_local struct ts_error failure;

thread_local struct region scope_region;

size_t scope_begin(void)
{
	return scope_region.height;
}

void scope_end(const size_t *mark)
{
	region_release(&scope_region, *mark);
}

static void release_json(void *value)
{
	json_decref(value);
}

json_t *scoped(json_t *value)
{
	return scope_own(value, release_json);
}

char *format(const char *fmt, ...)
{
	va_list ap;
	char *text;

	va_start(ap, fmt);
	text = region_vformat(&scope_region, fmt, ap);
	va_end(ap);
	return text;
}

uint64_t deadline_after(uint64_t ms)
{
	return monotonic_ns() + ms * MS_NS;
}

bool backoff_wait(struct backoff *b)
{
	if (monotonic_ns() >= b->deadline_ns)
		return false;
	b->pause_ns = MIN(PAUSE_MAX_NS, PAUSE_MIN_NS + b->pause_ns * 5 / 4);
	sleep_ns(b->pause_ns);
	return true;
}

bool is_among(const char *word, const char *list)
{
	while (*list != '\0') {
		size_t bytes = strcspn(list, " ,\n");

		if (bytes > 0 && bytes == strlen(word) && memcmp(list, word, bytes) == 0)
			return true;
		list += MAX(bytes, 1);
	}
	return false;
}

const char *random_word(void)
{
	uint8_t bytes[8];
	char *word = scope_allocate(2 * sizeof(bytes) + 1);

	random_fill(bytes, sizeof(bytes));
	hex_format(bytes, sizeof(bytes), word);
	return word;
}

const char *digest_of(const char *text, size_t digits)
{
	uint8_t digest[SHA256_DIGEST_LENGTH];
	char hex[2 * sizeof(digest) + 1];

	hex_format(SHA256((const uint8_t *)text, strlen(text), digest), sizeof(digest), hex);
	return format("%.*s", (int)digits, hex);
}

const char *time_of(int64_t time_s)
{
	return utc_format(time_s, false, scope_allocate(UTC_BYTES));
}
