/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The services in `twinshore config`.  twinshore-protect prints the rest, and appends our lines.
 *
 * A service's definition is a file on each of its machines, so we read those over SSH.  The cluster says which
 * machines a service has.  If one of their files is not found, the script would be incomplete, and the command fails.
 */
#include <unistd.h>

#include "engine/base/shell_word.h"
#include "tools/cmd/ctl/commands.h"
#include "tools/cmd/ctl/machine.h"
#include "tools/lib/cli/config_services.h"
#include "tools/lib/common/sorted_keys.h"

static const char *word(struct session *s, const char *text)
{
	return same_text(SHELL_WORD(text), text) ? text : shell_quote(s, text);
}

static const char *option(struct session *s, const char *flag, const char *value)
{
	return value[0] != '\0' ? TEXT(s, " %s %s", flag, word(s, value)) : "";
}

static const char *item(const json_t *definition, const char *list, size_t index)
{
	const char *text =
		json_string_value(json_array_get(json_object_get(definition, list), index));

	return text != nullptr ? text : "";
}

static const char *add_command(struct session *s, const json_t *d)
{
	static const char *const texts[][2] = {
		{"machine", "--machine"},    {"near", "--near"},
		{"socket", "--socket"},	     {"socket_group", "--socket-group"},
		{"check", "--check"},	     {"health_listen", "--health-listen"},
		{"tls_certs", "--tls-certs"}};
	static const char *const lists[][2] = {
		{"units", "--start"}, {"addresses", "--address"}, {"sites", "--site"}};
	static const char *const times[][2] = {{"after_ms", "--after"},
					       {"check_timeout_ms", "--check-timeout"},
					       {"start_timeout_ms", "--start-timeout"}};
	const char *group = member_text(d, "group"), *admin = item(d, "admin", 0);
	const char *line = TEXT(s, "twinshore service add %s%s",
				word(s, TEXT(s, "%s/%s", group, item(d, "volumes", 0))),
				option(s, "--mount", item(d, "mounts", 0)));

	for (size_t i = 1; item(d, "volumes", i)[0] != '\0'; i++)
		line = TEXT(s, "%s%s", line,
			    option(s, "--volume",
				   TEXT(s, "%s/%s%s%s", group, item(d, "volumes", i),
					item(d, "mounts", i)[0] != '\0' ? ":" : "",
					item(d, "mounts", i))));
	for (size_t i = 0; i < ARRAY_COUNT(lists); i++)
		for (size_t k = 0; item(d, lists[i][0], k)[0] != '\0'; k++)
			line = TEXT(s, "%s%s", line,
				    option(s, lists[i][1], item(d, lists[i][0], k)));
	for (size_t i = 0; i < ARRAY_COUNT(texts); i++)
		line = TEXT(s, "%s%s", line, option(s, texts[i][1], member_text(d, texts[i][0])));
	for (size_t i = 0; item(d, "more_sockets", i)[0] != '\0'; i++)
		line = TEXT(s, "%s%s", line, option(s, "--socket", item(d, "more_sockets", i)));
	if (member_text(d, "live")[0] != '\0')
		line = TEXT(s, "%s --live=%s", line, word(s, member_text(d, "live")));
	/* Without a check, the command refuses its timeout. */
	for (size_t i = 0; i < ARRAY_COUNT(times); i++)
		if (member_number(d, times[i][0]) > 0 &&
		    (i != 1 || member_text(d, "check")[0] != '\0'))
			line = TEXT(s, "%s %s %s", line, times[i][1],
				    DURATION_TEXT((uint64_t)member_number(d, times[i][0]) * MS_NS));
	for (size_t i = 1; item(d, "admin", i)[0] != '\0'; i++)
		admin = TEXT(s, "%s,%s", admin, item(d, "admin", i));
	return TEXT(s, "%s%s%s", line, option(s, "--admin", admin),
		    json_is_true(json_object_get(d, "address_last")) ? " --address-last" : "");
}

static const char *remote_line(struct session *s, const struct machine *m, const json_t *definition)
{
	const char *login = machine_destination(s, m), *command = add_command(s, definition);

	if (login_host(login) != login ? !starts_with(login, "root@") : geteuid() != 0)
		command = TEXT(s, "sudo %s", command);
	return same_text(login, MACHINE_LOCAL)
		       ? command
		       : TEXT(s, "ssh -n %s %s", word(s, login), word(s, command));
}

static const char *key_of(struct session *s, const char *group, const char *volume,
			  const char *machine)
{
	return TEXT(s, "%s/%s on %s", group, volume, machine);
}

/* Give the members of `lines` that are null their text.  Returns how many remain. */
static size_t read_machine(struct session *s, const struct machine *m, json_t *lines,
			   size_t missing)
{
	if (machine_destination(s, m)[0] == '\0' ||
	    remote_run(s, m, &(struct remote_call){"list_services", "list the services"}) < 0)
		return missing;
	EACH(d,
	     session_keep(s, json_loads(TEXT(s, "[%s null]", remote_fact(s, "json")), 0, nullptr)))
	{
		const char *key = key_of(s, member_text(d, "group"), item(d, "volumes", 0),
					 member_text(d, "machine"));

		if (!json_is_null(json_object_get(lines, key)))
			continue;
		json_object_set_new(lines, key, json_string(remote_line(s, m, d)));
		missing--;
	}
	return missing;
}

static int export_lines(struct session *s, json_t *lines)
{
	const char **keys = sorted_keys(lines), *text = "";
	int rc = 0;

	for (size_t i = 0; rc == 0 && keys[i] != nullptr; i++) {
		if (member_text(lines, keys[i])[0] == '\0')
			rc = FAIL_HINT(
				&s->error, "incomplete",
				"If that machine's login is not known, pass --ssh NAME=LOGIN.",
				"cannot print the configuration: the definition of the service %s was not found%s%s",
				keys[i], s->error.message[0] != '\0' ? "; " : "", s->error.message);
		text = TEXT(s, "%s%s\n", text, member_text(lines, keys[i]));
	}
	free((void *)keys);
	if (rc == 0 && setenv(CONFIG_SERVICES_VARIABLE, text, 1) < 0)
		rc = FAIL(&s->error, "no_memory", "out of memory");
	return rc;
}

static int export_services(struct session *s, const char *group)
{
	json_t *lines = session_keep(s, json_object());
	const json_t *answer;
	size_t missing;

	if (session_open(s) < 0 || cluster_open(s, "") < 0)
		return -1;
	answer = cluster_run(s, nullptr, WORDS("service", "list", group), nullptr);
	if (answer == nullptr)
		return -1;
	EACH(service, json_object_get(answer, "services"))
	{
		EACH(machine, json_object_get(service, "machines"))
		{
			json_object_set_new(lines,
					    key_of(s, member_text(service, "group"),
						   member_text(service, "name"),
						   member_text(machine, "name")),
					    json_null());
		}
	}
	missing = json_object_size(lines);
	s->error.message[0] = '\0';
	EACH_MACHINE(s, m)
	{
		if (missing != 0 && !machine_is_revoked(s, m))
			missing = read_machine(s, m, lines, missing);
	}
	return export_lines(s, lines);
}

int cmd_config(struct ctl *ctl, int argc, char **argv)
{
	struct session s = {ctl, .unlocked = true, .keeps_withdrawn = true};
	const char *group = nullptr, *login = nullptr;
	const struct opt opts[] = {{"--machines", &s.directory}, {"--ssh", &login}, {nullptr}};
	int rc = ctl_parse(ctl, argc, argv, opts, 0, 1, &group);

	if (rc != 0)
		return rc;
	if (s.directory == nullptr && login != nullptr)
		return ctl_usage(ctl, "--ssh requires --machines");
	unsetenv(CONFIG_SERVICES_VARIABLE);
	if (s.directory != nullptr) {
		if (export_services(&s, group) < 0)
			return session_close(&s, -1);
		session_free(&s);
	}
	return cmd_protect(ctl, argc, argv);
}
