/* SPDX-License-Identifier: Apache-2.0 */
/* The options that several commands have.  They go through the same parser as in `twinshore`. */
#include "tools/cmd/app/command.h"

#include "engine/base/size.h"
#include "tools/lib/cli/changed.h"
#include "tools/lib/cli/help.h"

#define OPTIONS_MAX 40
#define NAMESPACE_CHARS_MAX 63

int check_namespace_name(const char *name)
{
	size_t bytes = strlen(name);

	if (bytes > 0 && bytes <= NAMESPACE_CHARS_MAX &&
	    strspn(name, "abcdefghijklmnopqrstuvwxyz0123456789-") == bytes && name[0] != '-' &&
	    name[bytes - 1] != '-')
		return 0;
	return fail(
		"usage",
		"invalid namespace '%.80s': use up to 63 lowercase letters, digits or inner '-'",
		name);
}

static json_t *parse_pairs(const struct ctl *ctl, const char *option)
{
	json_t *pairs = PACK("{}");
	const char *value;

	for (int position = 0; (value = ctl_next(ctl, option, &position)) != NULL;) {
		for (char *rest = format("%s", value), *new; (new = strsep(&rest, ",")) != NULL;) {
			const char *old = strsep(&new, "=");

			if (!is_set(old) || !is_set(new) ||
			    json_object_set_new(pairs, old, json_string(new)) < 0)
				return fail_null("usage", "",
						 "invalid %s '%.80s': expected OLD=NEW", option,
						 value);
		}
	}
	return pairs;
}

static const char *join_values(const struct ctl *ctl, const char *option)
{
	const char *all = "", *value;

	for (int position = 0; (value = ctl_next(ctl, option, &position)) != NULL;)
		all = format("%s,%s", all, value);
	return all;
}

static int check_request(struct invocation *v)
{
	struct recovery *r = &v->request;
	const struct backup_options *b = &r->backup;
	struct mapping *m = &r->plan.mapping;

	if (ctl_next(&v->ctl, "--admin", &(int){0}) != NULL)
		return fail(
			"usage",
			"--admin does not apply: the sites come from the cluster's driver, or from --config");
	if (r->group != NULL && !name_is_valid(r->group))
		return fail("usage", "invalid group name '%.80s'", r->group);
	if (r->snapshot != NULL && !name_is_valid(r->snapshot))
		return fail("usage", "invalid snapshot name '%.80s'", r->snapshot);
	if (b->location == NULL &&
	    (b->key_file != NULL || b->endpoint != NULL || b->region != NULL ||
	     b->credentials != NULL || b->ca_file != NULL))
		return fail("usage", "the options of a backup location require --backup");
	if ((r->namespace != NULL && check_namespace_name(r->namespace) < 0) ||
	    (m->namespace != NULL && check_namespace_name(m->namespace) < 0))
		return -1;
	m->exclude = join_values(&v->ctl, "--exclude");
	m->include = join_values(&v->ctl, "--include");
	m->from_backup = b->location != NULL;
	m->classes = parse_pairs(&v->ctl, "--map-class");
	m->images = parse_pairs(&v->ctl, "--map-image");
	return m->classes != NULL && m->images != NULL ? 0 : -1;
}

int command_parse(struct invocation *v, const struct opt *own, uint32_t args_min, uint32_t args_max)
{
	struct recovery *r = &v->request;
	const char *listed = NULL, *once = NULL, *until = NULL;
	const struct opt shared[] = {
		{"--kubeconfig", &v->options.kubeconfig},
		{"--context", &v->options.context},
		{"--config", &v->options.config},
		{"--driver-namespace", &v->options.driver_namespace},
		{"--key-file", &v->options.key_file},
		{"--site", &v->options.site},
		{"--group", &r->group},
		{"--once", &once},
		{"--until", &until},
		{"--dry-run", NULL, &r->dry_run},
		{"--create-namespace", NULL, &r->creates_namespace},
		{"--no-wait", NULL, &r->no_wait},
		{"--allow-partial", NULL, &r->allow_partial},
		{"--overwrite", NULL, &r->plan.overwrite},
		{"--map-class", &listed},
		{"--map-image", &listed},
		{"--exclude", &listed},
		{"--include", &listed},
		{"--isolate", NULL, &r->plan.mapping.isolate},
		{"--no-network-policy", NULL, &r->plan.mapping.open_network},
		{"--as", &r->plan.mapping.namespace},
		{"--snapshot", &r->snapshot},
		{"--backup", &r->backup.location},
		{"--backup-key-file", &r->backup.key_file},
		{"--endpoint", &r->backup.endpoint},
		{"--region", &r->backup.region},
		{"--credentials", &r->backup.credentials},
		{"--ca-file", &r->backup.ca_file},
	};
	struct opt opts[OPTIONS_MAX] = {0};
	size_t count = 0;

	for (size_t i = 0; i < ARRAY_COUNT(shared); i++)
		if (help_option(help_command(v->ctl.command->name), shared[i].name) != NULL)
			opts[count++] = shared[i];
	while (own != NULL && own->name != NULL)
		opts[count++] = *own++;
	v->exit_code =
		ctl_parse(&v->ctl, v->argc, v->argv, opts, args_min, args_max, &r->namespace);
	if (v->exit_code != 0 || once_parse(once, until, wall_s(), &r->once) < 0)
		return -1;
	return check_request(v);
}

int command_connect(struct invocation *v)
{
	struct recovery *r = &v->request;
	struct mapping *m = &r->plan.mapping;

	r->begun_ns = monotonic_ns();
	r->plan.cluster = v->cluster = cluster_open(&v->ctl, &v->options);
	if (v->cluster == NULL)
		return -1;
	m->driver = v->cluster->driver;
	m->namespace = or_else(m->namespace, r->namespace);
	r->report = PACK("{ss* ss sb}", "namespace", m->namespace, "cluster", v->cluster->name,
			 "dry_run", r->dry_run);
	return 0;
}

bool command_print_json(const struct invocation *v, const json_t *document)
{
	if (v->ctl.json) {
		json_t *copy = json_deep_copy(document);

		changed_add(copy);
		json_dumpf(copy, stdout, JSON_ENSURE_ASCII | JSON_REAL_PRECISION(12));
		json_decref(copy);
		putchar('\n');
	}
	return v->ctl.json;
}
