/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Option parsing with getopt_long.
 *
 * Global options may appear anywhere, so each command's options are parsed together with them.  Only
 * then is it known whether "-h" is a request for help or the value of --reason.  The arguments are
 * scanned twice: first for --json and --help, which decide how errors are reported, and then for
 * everything else.  Abbreviations are rejected with a suggestion, because a script that used one
 * would break when an option is added.
 */
#include <getopt.h>
#include <stdlib.h>
#include <string.h>

#include "engine/base/assert.h"
#include "engine/base/size.h"
#include "engine/base/suggest.h"
#include "tools/lib/cli/changed.h"
#include "tools/lib/cli/cluster_mode.h"
#include "tools/lib/cli/ctl.h"
#include "tools/lib/cli/help.h"
#include "tools/lib/cli/settings.h"

#define OPTIONS_MAX 128u
#define CODE_POSITIONAL 1 /* getopt's code for an argument that is not an option */
#define CODE_FIRST 256	  /* the code of opts[0] */

struct parser {
	struct ctl *ctl;
	struct opt opts[OPTIONS_MAX];
	struct option table[OPTIONS_MAX + 1];
	uint32_t count;
	const char *timeout, *config;
	bool help, version;
	const char **args;
	uint32_t arg_count, args_max;
};

static void parser_add(struct parser *p, const struct opt *opts)
{
	for (; opts != NULL && opts->name != NULL; opts++, p->count++) {
		int has_arg = opts->flag == NULL ? required_argument : optional_argument;

		assert(p->count < OPTIONS_MAX);
		p->opts[p->count] = *opts;
		p->table[p->count] =
			(struct option){opts->name + 2, has_arg, NULL, CODE_FIRST + (int)p->count};
	}
}

static void parser_add_settings(struct parser *p, struct settings *s)
{
	for (uint32_t i = 0; s != NULL && i < s->table->count; i++) {
		const struct option_row *o = &s->table->rows[i];
		bool is_flag = s->switches_are_flags && o->type == OPTION_BOOL;

		parser_add(p, (struct opt[]){{o->flag, is_flag ? NULL : &s->text[i],
					      is_flag ? &s->flag[i] : NULL},
					     {NULL}});
	}
}

static int next_option(const struct parser *p, int argc, char **argv)
{
	return getopt_long(argc, argv, "-:hV", p->table, NULL);
}

static void scan_output_options(struct parser *p, int argc, char **argv)
{
	int code;

	optind = 0;
	while ((code = next_option(p, argc, argv)) != -1) {
		const char *word = code != '?' && optarg == NULL ? argv[optind - 1] : "";

		p->ctl->json |= code >= CODE_FIRST && strcmp(word, "--json") == 0;
		p->help |= strcmp(word, code == 'h' ? "-h" : "--help") == 0;
		p->version |= strcmp(word, code == 'V' ? "-V" : "--version") == 0;
	}
}

static int reject_option(const struct parser *p, const char *word)
{
	char name[SUGGEST_WORD_BYTES];
	struct suggestion s = {.typed = name};

	snprintf(name, sizeof(name), "%.*s", (int)strcspn(word, "="), word);
	for (uint32_t i = 0; i < p->count; i++)
		suggestion_offer(&s, p->opts[i].name, strlen(p->opts[i].name));
	return ctl_usage(p->ctl, "unknown option '%s'%s", name, s.hint);
}

/* In every command that has them, these say how long data is kept. */
static bool is_retention(const char *name)
{
	return strcmp(name, "--keep-deleted") == 0 || strcmp(name, "--keep-within") == 0 ||
	       strcmp(name, "--lock") == 0;
}

/* The last value of a repeated option wins, unless commands.tbl marks it as a list with "...". */
static int store_value(struct ctl *ctl, const struct opt *o, const char *value)
{
	const struct help_row *row = help_option(help_command(ctl->command->name), o->name);
	int at = 0;
	const char *earlier = ctl_next(ctl, o->name, &at);

	if (ctl->value_count == CTL_VALUES_MAX)
		return ctl_usage(ctl, "too many options; the limit is %d", CTL_VALUES_MAX);
	if (earlier != NULL && strcmp(earlier, value) != 0 && row != NULL &&
	    strstr(row->arguments, "...") == NULL && help_option(NULL, o->name) == NULL)
		ctl_note("%s was given more than once; using '%s'", o->name, value);
	ctl->values[ctl->value_count++] = (struct ctl_value){o->name, value};
	*o->value = value;
	return 0;
}

static int take_option(struct parser *p, const struct opt *o, const char *word)
{
	int rc;

	if (strcspn(word, "=") != strlen(o->name))
		return reject_option(p, word);
	if (o->value != NULL && optarg != NULL)
		return store_value(p->ctl, o, optarg);
	rc = ctl_bool(p->ctl, o->name, optarg != NULL ? optarg : "true", o->flag);
	p->ctl->no_cluster |= o->flag == &p->ctl->cluster_given && !*o->flag; /* --cluster=false */
	return rc;
}

static int take_positional(struct parser *p, const char *word)
{
	if (p->arg_count == p->args_max && p->args_max > CTL_ARGS_MAX)
		return ctl_usage(p->ctl, "too many arguments; one command takes at most %u",
				 p->args_max);
	if (p->arg_count == p->args_max)
		return ctl_usage(p->ctl, "unexpected argument '%s'", word);
	p->args[p->arg_count++] = word;
	return 0;
}

static int scan_all(struct parser *p, int argc, char **argv)
{
	int rc = 0;

	optind = 0;
	while (rc == 0) {
		const char *word = argv[optind > 0 ? optind : 1];
		int code = next_option(p, argc, argv);

		if (code == -1)
			break;
		if (code == CODE_POSITIONAL)
			rc = take_positional(p, word);
		else if (code == ':')
			rc = ctl_usage(p->ctl, "option %s requires a value", word);
		else if (code < CODE_FIRST)
			rc = reject_option(p, word);
		else
			rc = take_option(p, &p->opts[code - CODE_FIRST], word);
	}
	for (int i = optind; rc == 0 && i < argc; i++) /* after "--" */
		rc = take_positional(p, argv[i]);
	return rc;
}

static int take_timeout(struct ctl *ctl, const char *text)
{
	uint64_t ns = CTL_TIMEOUT_MAX_MS * MS_NS;
	int rc = quantity_is_unlimited(text) ? 0 : duration_parse_seconds(text, &ns);

	if (rc < 0 || ns < MS_NS || ns > CTL_TIMEOUT_MAX_MS * MS_NS)
		return ctl_invalid(ctl, "--timeout", text, rc,
				   "expected a duration from 1ms to 24h");
	ctl->timeout_ms = (uint32_t)(ns / MS_NS);
	ctl->timeout_given = true;
	return 0;
}

/*
 * Repeated addresses form a list.  A bare socket path replaces the addresses before it, so that a
 * wrapper's --admin can be overridden as in earlier releases.
 */
static int join_addresses(struct ctl *ctl)
{
	const char *address;
	size_t used = 0;

	for (int at = 0; (address = ctl_next(ctl, "--admin", &at)) != NULL;) {
		if (strchr(address, ':') == NULL || address[0] == '/')
			used = 0;
		used += (size_t)snprintf(ctl->admin_list + used, sizeof(ctl->admin_list) - used,
					 "%s%s", used != 0 ? "," : "", address);
		if (used >= sizeof(ctl->admin_list))
			return ctl_usage(ctl, "the value of --admin is too long");
		ctl->admin = ctl->admin_list;
	}
	return 0;
}

int ctl_parse(struct ctl *ctl, int argc, char **argv, const struct opt *opts, uint32_t args_min,
	      uint32_t args_max, const char **args)
{
	struct parser p = {.ctl = ctl, .args = args, .args_max = args_max};
	const struct opt globals[] = {{"--admin", &ctl->admin, NULL},
				      {"--admin-ca", &ctl->admin_ca, NULL},
				      {"--admin-cert", &ctl->admin_cert, NULL},
				      {"--admin-key", &ctl->admin_key, NULL},
				      {"--admin-crl", &ctl->admin_crl, NULL},
				      {"--client-config", &p.config, NULL},
				      {"--cluster", NULL, &ctl->cluster_given},
				      {"--no-cluster", NULL, &ctl->no_cluster},
				      {"--on", &ctl->on, NULL},
				      {"--no-follow", NULL, &ctl->no_follow},
				      {"--json", NULL, &ctl->json},
				      {"--timeout", &p.timeout, NULL},
				      {"--progress", NULL, &ctl->progress},
				      {"--help", NULL, &p.help},
				      {"--version", NULL, &p.version},
				      {NULL, NULL, NULL}};
	int rc;

	parser_add(&p, opts);
	parser_add_settings(&p, ctl->settings);
	parser_add(&p, globals);
	scan_output_options(&p, argc, argv);
	if (p.help)
		help_print(ctl->command->name);
	else if (p.version)
		printf("twinshore %s\n", CTL_VERSION);
	if (p.help || p.version)
		return CTL_HELP_SHOWN;
	rc = scan_all(&p, argc, argv);
	while (opts != NULL && opts->name != NULL && strcmp(opts->name, "--dry-run") != 0)
		opts++;
	changed_begin(ctl->command->name, opts != NULL && opts->name != NULL && *opts->flag);
	for (int i = 0; rc == 0 && i < ctl->value_count; i++)
		if (is_retention(ctl->values[i].option))
			rc = ctl_retention(ctl, ctl->values[i].option, ctl->values[i].text);
	if (rc == 0)
		rc = join_addresses(ctl);
	if (rc == 0)
		rc = cluster_mode_settle(ctl, p.config);
	if (rc == 0 && p.timeout != NULL)
		rc = take_timeout(ctl, p.timeout);
	if (rc == 0 && p.arg_count < args_min)
		rc = ctl_usage(ctl, "missing argument");
	return rc == 0 && ctl->settings != NULL ? settings_parse(ctl, ctl->settings) : rc;
}

const char *ctl_next(const struct ctl *ctl, const char *name, int *at)
{
	while (*at < ctl->value_count) {
		const struct ctl_value *v = &ctl->values[(*at)++];

		if (strcmp(v->option, name) == 0)
			return v->text;
	}
	return NULL;
}
