/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The daemon's latest warnings and errors.
 *
 * Any thread adds lines, and `explain` reads them.  A repeated line moves to the front instead of
 * taking another place, so that a retry loop does not push out the other causes.
 */
#include "engine/node/log_memory.h"
#include "engine/uring/system_clock.h"

#include <stdio.h>
#include <string.h>

void log_memory_init(struct log_memory *m)
{
	m->count = 0;
	pthread_mutex_init(&m->lock, NULL);
}

void log_memory_add(struct log_memory *m, const char *module, const char *text)
{
	struct logged_warning warning = {0};
	uint32_t at = 0;

	snprintf(warning.module, sizeof(warning.module), "%s", module);
	snprintf(warning.text, sizeof(warning.text), "%s", text);
	pthread_mutex_lock(&m->lock);
	while (at < m->count && strcmp(m->lines[at].warning.text, warning.text) != 0)
		at++;
	if (at == LOG_MEMORY_LINES)
		at--;
	else if (at == m->count)
		m->count++;
	memmove(&m->lines[1], &m->lines[0], at * sizeof(m->lines[0]));
	m->lines[0].warning = warning;
	m->lines[0].logged_s = system_clock_ns(CLOCK_MONOTONIC) / SEC_NS;
	pthread_mutex_unlock(&m->lock);
}

bool log_memory_get(void *memory, uint32_t index, struct logged_warning *ret)
{
	struct log_memory *m = memory;
	bool found;

	pthread_mutex_lock(&m->lock);
	found = index < m->count;
	if (found) {
		*ret = m->lines[index].warning;
		ret->age_s = system_clock_ns(CLOCK_MONOTONIC) / SEC_NS - m->lines[index].logged_s;
	}
	pthread_mutex_unlock(&m->lock);
	return found;
}
