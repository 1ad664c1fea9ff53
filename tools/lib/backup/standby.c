/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The state and the requests of a paired group, as labels.
 *
 * The state and the lock change in one compare-and-set, which is the commit point of every step.  The
 * journal orders it after the writes that it describes, so each replica has a state that fits its data.
 */
#include "tools/lib/backup/standby.h"

#include "engine/base/utf8.h"
#include "proto/labels.h"

#define POLL_NS (50 * MS_NS)
#define MESSAGE_BYTES 600
#define EXIT_NEEDS_CONSENT 3

#define MEMBER(name, bytes)                                        \
	{                                                          \
#name, offsetof(struct standby_state, name), bytes \
	}
#define TEXT(name) MEMBER(name, sizeof(((struct standby_state *)0)->name))
#define NUMBER(name) MEMBER(name, 0)

static const struct member {
	const char *key;
	size_t offset, text_bytes;
} members[] = {
	TEXT(id),	  TEXT(group),		TEXT(target),
	TEXT(cluster),	  NUMBER(interval_s),	NUMBER(max_age_s),
	NUMBER(since_s),  TEXT(owner),		NUMBER(generation),
	TEXT(snapshot),	  TEXT(point),		NUMBER(point_s),
	NUMBER(order_ns), NUMBER(applied_s),	TEXT(applying),
	TEXT(chain),	  NUMBER(volumes_done), NUMBER(packs_done),
	TEXT(kept),	  NUMBER(released),
};
static const char *const roles[] = {"unpaired", "owner", "releasing", "standby"};
static const char *const actions[] = {"poll",	 "check",    "sync",   "release",
				      "promote", "failover", "disable"};

/* 0 if the word is unknown. */
static size_t index_of(const char *word, const char *const *words, size_t count)
{
	while (--count > 0 && strcmp(words[count], word) != 0)
		continue;
	return count;
}

const char *standby_role_name(enum standby_role role)
{
	return roles[role];
}

bool standby_is_locked(const struct standby_state *state)
{
	return state->role == STANDBY_RELEASING || state->role == STANDBY_FOLLOWER;
}

struct standby_state standby_state_of(const json_t *labels, const char *group_id)
{
	json_t *document = json_loads(member_text(labels, STANDBY_STATE), 0, NULL);
	struct standby_state state = {0};

	state.is_stored = strcmp(member_text(document, "id"), group_id) == 0;
	if (!state.is_stored)
		json_object_clear(document);
	for (const struct member *m = members; m < members + ARRAY_COUNT(members); m++) {
		void *value = (char *)&state + m->offset;

		if (m->text_bytes != 0)
			format_into(value, m->text_bytes, "%s", member_text(document, m->key));
		else
			*(int64_t *)value = member_number(document, m->key);
	}
	state.role = (enum standby_role)index_of(member_text(document, "role"), roles,
						 ARRAY_COUNT(roles));
	if (state.interval_s <= 0)
		state.interval_s = STANDBY_INTERVAL_S_DEFAULT;
	COPY(state.id, group_id);
	json_decref(document);
	return state;
}

/* Takes the document. */
static void encode(json_t *document, char ret[LABEL_VALUE_BYTES_MAX + 1])
{
	size_t bytes = json_dumpb(document, ret, LABEL_VALUE_BYTES_MAX, JSON_COMPACT);

	ret[bytes <= LABEL_VALUE_BYTES_MAX ? bytes : 0] = '\0';
	json_decref(document);
}

static json_t *state_document(const struct standby_state *state)
{
	json_t *document = json_pack("{ss}", "role", roles[state->role]);

	for (const struct member *m = members; m < members + ARRAY_COUNT(members); m++) {
		const void *value = (const char *)state + m->offset;

		json_object_set_new(document, m->key,
				    m->text_bytes != 0 ? json_string(value)
						       : json_integer(*(const int64_t *)value));
	}
	return document;
}

struct standby_request standby_request_of(const json_t *labels)
{
	json_t *document = json_loads(member_text(labels, STANDBY_REQUEST), 0, NULL);
	struct standby_request request = {
		(enum standby_action)index_of(member_text(document, "action"), actions,
					      ARRAY_COUNT(actions)),
		.no_sync = json_is_true(json_object_get(document, "no_sync"))};

	COPY(request.fenced, member_text(document, "fenced"));
	json_decref(document);
	return request;
}

int standby_call(const struct standby *s, Adm__Request *request, struct ts_error *error)
{
	request->standby_token = (char *)s->token;
	return ts_call(s->client, request, 0, NULL, error);
}

struct change {
	const char *unchanged; /* the key of the condition */
	bool require_admin;
	struct {
		const char *key, *value; /* "" removes the label, and NULL leaves it alone */
	} labels[3];
};

static int change_labels(struct standby *s, const struct change *c, struct ts_error *error)
{
	Adm__Label labels[ARRAY_COUNT(c->labels)], *set[ARRAY_COUNT(c->labels)];
	Adm__LabelMatch match = ADM__LABEL_MATCH__INIT, *matches = &match;
	char *removed[ARRAY_COUNT(c->labels)];
	Adm__Request *request =
		REQUEST_OF(LABEL_CHANGE, label_change, .group = s->group, .set = set,
			   .remove = removed, .expect = &matches, .n_expect = 1);

	match.key = (char *)c->unchanged;
	match.value = (char *)member_text(s->labels, c->unchanged);
	match.test = match.value[0] != '\0' ? ADM__LABEL_MATCH__TEST__EQUAL
					    : ADM__LABEL_MATCH__TEST__ABSENT;
	for (size_t i = 0; i < ARRAY_COUNT(labels); i++) {
		labels[i] = *LABEL_OF(c->labels[i].key, c->labels[i].value);
		if (labels[i].value != NULL && labels[i].value[0] != '\0')
			set[request->label_change->n_set++] = &labels[i];
		else if (labels[i].value != NULL)
			removed[request->label_change->n_remove++] = labels[i].key;
	}
	request->require_admin = c->require_admin;
	ts_disconnect(s->client); /* the daemon may have closed the idle connection */
	if (standby_call(s, request, error) < 0)
		return -1;
	for (size_t i = 0; i < ARRAY_COUNT(labels); i++)
		if (labels[i].value != NULL)
			json_object_set_new(s->labels, labels[i].key, json_string(labels[i].value));
	return 0;
}

static int store(struct standby *s, const char *token, struct ts_error *error)
{
	bool locked = standby_is_locked(&s->state);
	bool is_new = standby_state_of(s->labels, s->state.id).role == STANDBY_UNPAIRED;
	char state[LABEL_VALUE_BYTES_MAX + 1], lock[3 * NAME_BYTES] = "";
	/* A restored group can have a request that was meant for the original. */
	const struct change c = {
		STANDBY_STATE, .labels = {{STANDBY_STATE, state},
					  {STANDBY_LOCK, locked && token[0] == '\0' ? NULL : lock},
					  {STANDBY_REQUEST, is_new ? "" : NULL}}};

	encode(state_document(&s->state), state);
	if (state[0] == '\0')
		return FAIL(error, "too_big", "cannot encode the state of %s", s->group);
	if (locked)
		FORMAT(lock, "%s %s %s", s->state.id, token, s->state.snapshot);
	if (change_labels(s, &c, error) < 0)
		return -1;
	memmove(s->token, locked ? token : "", locked ? sizeof(s->token) : 1);
	return 0;
}

int standby_save(struct standby *s, struct ts_error *error)
{
	return store(s, s->token, error);
}

static void draw_token(char ret[STANDBY_TOKEN_BYTES + 1])
{
	uint8_t bytes[STANDBY_TOKEN_BYTES / 2];

	random_fill(bytes, sizeof(bytes));
	hex_format(bytes, sizeof(bytes), ret);
}

int standby_lock(struct standby *s, struct ts_error *error)
{
	char token[STANDBY_TOKEN_BYTES + 1];

	draw_token(token);
	return store(s, token, error);
}

static int reload(struct standby *s, struct ts_error *error)
{
	json_t *groups = standby_list(s, ADM__OBJECT_KIND__GROUP, error);

	if (groups == NULL)
		return -1;
	json_object_clear(s->labels);
	json_object_update(s->labels, json_object_get(json_object_get(groups, s->group), "labels"));
	json_decref(groups);
	s->state = standby_state_of(s->labels, s->state.id);
	return 0;
}

/* The answer is "NONCE", or "NONCE CODE MESSAGE" after a failure. */
static int take_answer(const char *answer, const char *nonce, struct ts_error *error)
{
	char code[NAME_BYTES];

	if (!starts_with(answer, nonce))
		return FAIL(error, "stale", "another command has replaced the request");
	answer += strlen(nonce);
	if (*answer++ == '\0')
		return 0;
	FORMAT(code, "%.*s", (int)strcspn(answer, " "), answer);
	answer += strlen(code);
	return FAIL(error, code, "%s", answer + strspn(answer, " "));
}

int standby_ask(struct standby *s, struct standby_request request, uint32_t timeout_ms,
		struct ts_error *error)
{
	uint64_t deadline_ns = monotonic_ns() + timeout_ms * MS_NS;
	char text[LABEL_VALUE_BYTES_MAX + 1], nonce[STANDBY_TOKEN_BYTES + 1];
	const struct change c = {
		STANDBY_REQUEST, request.fenced[0] != '\0', {{STANDBY_REQUEST, text}}};

	draw_token(nonce);
	encode(json_pack("{ss ss ss sb}", "action", actions[request.action], "nonce", nonce,
			 "fenced", request.fenced, "no_sync", request.no_sync),
	       text);
	s->token[0] = '\0';
	/* An earlier request can end between the two calls. */
	while (reload(s, error) < 0 || change_labels(s, &c, error) < 0)
		if (!ts_error_is(error, "stale") || monotonic_ns() > deadline_ns)
			return -1;
	while (strcmp(member_text(s->labels, STANDBY_REQUEST), text) == 0) {
		sleep_ns(POLL_NS);
		if (monotonic_ns() > deadline_ns)
			error_set(error, "timeout", "", "the request has not finished in time");
		else if (reload(s, error) == 0)
			continue;
		COPY(error->hint, "The request continues; see 'twinshore standby list'.");
		return -1;
	}
	return take_answer(member_text(s->labels, STANDBY_ANSWER), nonce, error);
}

int standby_demand_consent(const struct standby *s, struct ts_error *error)
{
	char time[UTC_BYTES], hint[sizeof(error->hint)];

	FORMAT(hint,
	       "Make sure that no client can write in that cluster, then add --fenced %s --accept-loss unknown.",
	       s->state.owner);
	error_set(
		error, "refused", hint,
		"cannot take over %s without consent: what cluster %s has written since %s may be lost",
		s->group, s->state.owner, utc_format(s->state.point_s, false, time));
	error->exit_code = EXIT_NEEDS_CONSENT;
	return -1;
}

int standby_answer(struct standby *s, const struct ts_error *failure, struct ts_error *error)
{
	json_t *request = json_loads(member_text(s->labels, STANDBY_REQUEST), 0, NULL);
	char message[MESSAGE_BYTES], answer[2 * MESSAGE_BYTES];
	/* A command that does not apply to the group says nothing about its health. */
	bool keeps_error = failure != NULL && ts_error_is(failure, "refused");
	const struct change c = {STANDBY_REQUEST,
				 .labels = {{STANDBY_REQUEST, ""},
					    {STANDBY_ERROR, keeps_error ? NULL : message},
					    {STANDBY_ANSWER, request != NULL ? answer : NULL}}};

	utf8_escape(failure != NULL ? failure->message : "", message, sizeof(message));
	if (failure != NULL)
		FORMAT(answer, "%s %s %s", member_text(request, "nonce"), failure->code, message);
	else
		COPY(answer, member_text(request, "nonce"));
	json_decref(request);
	if (member_text(s->labels, STANDBY_REQUEST)[0] == '\0' &&
	    strcmp(member_text(s->labels, STANDBY_ERROR), message) == 0)
		return 0;
	return change_labels(s, &c, error);
}
