/* SPDX-License-Identifier: Apache-2.0 */
/* Reading options from a command line.  Lists of clients are normalized here, where user names can be looked up. */
#include "tools/lib/cli/settings.h"

#include <pwd.h>
#include <string.h>
#include <strings.h>

#include "engine/base/assert.h"

/* Words that look like keywords are valid certificate names, so they only get a note. */
static void allow_note_keyword(const char *client)
{
	if (strcasecmp(client, "all") == 0 || strcasecmp(client, "any") == 0 ||
	    strcasecmp(client, "everyone") == 0 || strcmp(client, "*") == 0)
		ctl_note("--allow '%s' read as a certificate name; use '--allow 0.0.0.0/0,::/0' "
			 "for every address, or '--allow off' to remove the list",
			 client);
	else if (strcasecmp(client, "none") == 0 || strcasecmp(client, "off") == 0)
		ctl_note("--allow '%s' read as a certificate name, so unlisted TCP clients are "
			 "denied; use '--allow off' to remove the list",
			 client);
}

/* Convert CLIENT:rw and uid:USERNAME to the stored form, which every version understands. */
static int allow_normalize(const struct ctl *ctl, const char *text, char entry[ALLOW_ENTRY_BYTES])
{
	bool read_only;
	char *suffix;
	size_t at;

	snprintf(entry, ALLOW_ENTRY_BYTES, "%s", text);
	read_only = allow_strip_read_only(entry);
	suffix = strrchr(entry, ':');
	if (!read_only && suffix != NULL && strcmp(suffix, ":rw") == 0)
		*suffix = '\0';
	if (strncmp(entry, "uid:", 4) == 0 && allow_kind(entry) == ALLOW_BAD) {
		const struct passwd *user = getpwnam(entry + 4);

		if (user == NULL)
			return ctl_invalid(ctl, "--allow", text, 0, "no such user on this machine");
		snprintf(entry, ALLOW_ENTRY_BYTES, "uid:%u", (unsigned)user->pw_uid);
		ctl_note("--allow %s read as %s; this number applies at every site", text, entry);
	}
	allow_note_keyword(entry);
	at = strlen(entry);
	snprintf(entry + at, ALLOW_ENTRY_BYTES - at, "%s", read_only ? ALLOW_READ_ONLY : "");
	return 0;
}

static int allow_append(const struct ctl *ctl, const char *text, char list[ALLOW_BYTES_MAX + 1])
{
	char entry[ALLOW_ENTRY_BYTES];
	size_t at = strlen(list);
	int rc = allow_normalize(ctl, text, entry);

	if (rc != 0)
		return rc;
	if (strcmp(entry, "*") != 0 && allow_is_mistyped_address(entry))
		return ctl_invalid(ctl, "--allow", entry, 0,
				   "not a valid IP address; write a network as 10.1.0.0/16");
	if (allow_kind(entry) == ALLOW_BAD)
		return ctl_invalid(ctl, "--allow", entry, 0,
				   "expected a certificate name, an address, a network such as "
				   "10.1.0.0/16, uid:N or 'off'");
	if (at + strlen(entry) + 1 > ALLOW_BYTES_MAX)
		return ctl_usage(ctl,
				 "the allow list is limited to %u characters; use a network "
				 "instead of many addresses",
				 ALLOW_BYTES_MAX);
	snprintf(list + at, ALLOW_BYTES_MAX + 1 - at, "%s%s", at > 0 ? "," : "", entry);
	return 0;
}

/* Every --allow, each of one or several entries, as one list; "off" alone: everybody. */
static int allow_take(const struct ctl *ctl, const char *flag, char list[ALLOW_BYTES_MAX + 1])
{
	char entry[ALLOW_ENTRY_BYTES];
	const char *value;
	int arg = 0, rc = 0;

	list[0] = '\0';
	while (rc == 0 && (value = ctl_next(ctl, flag, &arg)) != NULL) {
		if (strcmp(value, "off") == 0)
			continue;
		if (value[0] == '\0') /* as of a variable that is not set: not everybody */
			return ctl_usage(ctl, "--allow is empty; use 'off' to remove the list");
		while (rc == 0 && allow_next(&value, entry))
			rc = allow_append(ctl, entry + strspn(entry, " "), list);
	}
	return rc;
}

int settings_parse(const struct ctl *ctl, struct settings *s)
{
	for (uint32_t i = 0; i < s->table->count; i++) {
		const struct option_row *o = &s->table->rows[i];
		const char *text = s->flag[i] ? "on" : s->text[i];
		char list[ALLOW_BYTES_MAX + 1];
		struct option_remark remark;

		if (text == NULL)
			continue;
		if (o->type == OPTION_CLIENTS && allow_take(ctl, o->flag, list) != 0)
			return CTL_USAGE;
		if (option_parse(o, o->type == OPTION_CLIENTS ? list : text, s->values, &remark) <
		    0)
			return ctl_invalid(ctl, o->flag, text, 0, remark.text);
		if (remark.text[0] != '\0')
			ctl_note("%s %s %s", o->flag, text, remark.text);
		s->given |= OPTION_BIT(i);
	}
	return 0;
}

static void *allocate(void *settings, size_t bytes)
{
	struct settings *s = settings;
	size_t at = s->used;

	s->used += (bytes + 7) / 8;
	return s->used <= ARRAY_COUNT(s->memory) ? &s->memory[at] : NULL;
}

bool settings_put(struct settings *s, Adm__Request *request, ProtobufCMessage *m)
{
	bool any = false;

	if (!options_to_message(s->table, s->given, s->values, m, allocate, s))
		UNREACHABLE("there is memory for every row");
	for (uint64_t mask = s->given; mask != 0; mask &= mask - 1) {
		const struct option_row *o = &s->table->rows[__builtin_ctzll(mask)];

		request->require_admin |=
			o->role == ADMIN_ROLE_ADMIN; /* so that an operator changes nothing */
		any |= (o->flags & OPTION_STORED_APART) == 0;
	}
	request->ping = (Adm__Ping *)m; /* all commands share one union */
	return any;
}
