/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The text of the labels that outlast a fence.  engine/shard/volume/fence_history.c explains their use.
 *
 * A session is stored as a 64-bit digest of its UUID, so that a full list fits into one label.  Parsing
 * stops at the first word that it does not understand.  That can only leave a session unlisted.
 */
#include "proto/fence_labels.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "engine/base/allow.h"
#include "engine/base/crc.h"

#define INHERITED " inherited"
#define HELD " held"
#define FREE " free"
#define SERIAL_DIGITS 10U

static_assert(SERIAL_DIGITS + sizeof(HELD) + FENCE_SESSIONS_MAX * (size_t)(18 + SERIAL_DIGITS) <=
		      LABEL_VALUE_BYTES_MAX,
	      "a full list of sessions fits into a label");

struct fence_serial fence_serial_get(const struct label_set *set)
{
	const char *text = label_set_get(set, NULL, LABEL_FENCE_SERIAL);

	if (text == NULL)
		return (struct fence_serial){0};
	return (struct fence_serial){(uint32_t)strtoul(text, NULL, 10),
				     strstr(text, INHERITED) != NULL};
}

void fence_serial_put(struct cursor *c, struct fence_serial serial)
{
	char text[SERIAL_DIGITS + sizeof(INHERITED)];

	snprintf(text, sizeof(text), "%u%s", serial.number, serial.inherited ? INHERITED : "");
	label_put(c, LABEL_SET, &(struct label){.key = LABEL_FENCE_SERIAL, .value = text});
}

uint32_t fence_lifted_serial(const struct label_set *set, const char *peer)
{
	struct label_range range = label_set_range(set, NULL, LABEL_LIFTED);
	uint32_t last = 0;

	for (uint32_t i = range.begin; i < range.end; i++) {
		const struct label *l = set->items[i];
		uint32_t serial = (uint32_t)strtoul(l->value, NULL, 10);

		if (serial > last && (strcmp(l->key, LABEL_LIFTED_ALL) == 0 ||
				      allow_fits_peer(l->key + strlen(LABEL_LIFTED), peer)))
			last = serial;
	}
	return last;
}

static void parse_sessions(const char *text, struct fence_sessions *ret)
{
	struct fence_session session;
	char *at;

	ret->written = (uint32_t)strtoul(text, &at, 10);
	ret->was_held = strncmp(at, HELD, strlen(HELD)) == 0;
	at += strnlen(at, strlen(HELD));
	while (*at == ' ') {
		session.digest = strtoull(at, &at, 16);
		if (*at != ':')
			return;
		session.serial = (uint32_t)strtoul(at + 1, &at, 10);
		fence_sessions_add(ret, session);
	}
}

void fence_sessions_get(const struct label_set *set, const struct uuid *volume,
			struct fence_sessions *ret)
{
	const char *text = label_set_get(set, volume, LABEL_SESSIONS);

	*ret = (struct fence_sessions){0};
	if (text != NULL)
		parse_sessions(text, ret);
	if (ret->written == 0 && fence_serial_get(set).inherited)
		ret->written = 1;
}

void fence_sessions_put(struct cursor *c, const struct uuid *volume,
			const struct fence_sessions *sessions)
{
	char text[LABEL_VALUE_BYTES_MAX + 1];
	int at = snprintf(text, sizeof(text), "%u%s", sessions->written,
			  sessions->was_held ? HELD : FREE);

	for (uint32_t i = 0; i < sessions->count; i++)
		at += snprintf(text + at, sizeof(text) - (size_t)at, " %016" PRIx64 ":%u",
			       sessions->of[i].digest, sessions->of[i].serial);
	label_put(c, LABEL_SET, &(struct label){OBJECT_VOLUME, *volume, LABEL_SESSIONS, text});
}

uint64_t fence_session_digest(const struct uuid *session)
{
	return crc64(0, session->b, sizeof(session->b));
}

const struct fence_session *fence_sessions_find(const struct fence_sessions *sessions,
						uint64_t digest)
{
	for (uint32_t i = 0; i < sessions->count; i++)
		if (sessions->of[i].digest == digest)
			return &sessions->of[i];
	return NULL;
}

void fence_sessions_add(struct fence_sessions *sessions, struct fence_session session)
{
	if (sessions->count < FENCE_SESSIONS_MAX &&
	    fence_sessions_find(sessions, session.digest) == NULL)
		sessions->of[sessions->count++] = session;
}
