/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The holder and deny commands.  A deny list belongs to a group, so --all sends one change per group.
 * It continues past a group that refuses, because a partial fence is better than none, and then fails.
 */
#include "engine/base/utf8.h"
#include "tools/ctl/client.h"
#include "tools/ctl/commands.h"
#include "tools/ctl/objects.h"

static void print_token(const Adm__Object *m)
{
	if (m->holder != NULL)
		printf("%s\n", m->holder->token);
}

static void print_released(const Adm__Object *m)
{
	if (m->holder != NULL)
		ctl_note("%s/%s is still held by %s", m->group, m->name, m->holder->node);
	printf("done\n");
}

static int change_holder(struct ctl *ctl, const char *const args[2], Adm__HolderChange m)
{
	struct object_name name;
	int rc = ctl_split(ctl, args[0], name.group, name.volume);

	if (rc == 0 && args[1] != NULL &&
	    args[1][0] == '\0') /* an unset variable must not release everybody */
		rc = ctl_usage(ctl, "the node name is empty");
	m.group = name.group;
	m.volume = name.volume;
	m.node = (char *)args[1];
	return rc != 0 ? rc
		       : object_change(ctl, CTL_REQUEST(HOLDER_CHANGE, holder_change, &m),
				       m.release ? print_released : print_token);
}

int cmd_holder_set(struct ctl *ctl, int argc, char **argv)
{
	bool force = false, read_only = false;
	const struct opt opts[] = {{"--force", NULL, &force, false},
				   {"--read-only", NULL, &read_only, false},
				   {NULL, NULL, NULL, false}};
	Adm__HolderChange m = ADM__HOLDER_CHANGE__INIT;
	const char *args[2];
	int rc = ctl_parse(ctl, argc, argv, opts, 2, 2, args);

	m.force = force;
	m.read_only = read_only;
	return rc != 0 ? rc : change_holder(ctl, args, m);
}

int cmd_holder_release(struct ctl *ctl, int argc, char **argv)
{
	Adm__HolderChange m = ADM__HOLDER_CHANGE__INIT;
	const char *args[2] = {NULL};
	int rc = ctl_parse(ctl, argc, argv, NULL, 1, 2, args);

	m.release = true;
	return rc != 0 ? rc : change_holder(ctl, args, m);
}

static void print_fences(const Adm__Object *m)
{
	char text[4 * HOLDER_TEXT_BYTES_MAX];

	if (m->holder != NULL) {
		utf8_escape(m->holder->node, text, sizeof(text));
		printf("%s/%s\t%s\t%s\t%s\n", m->group, m->name, text,
		       m->holder->read_only ? "ro" : "rw", m->holder->token);
	}
	for (size_t i = 0; i < m->n_denied; i++) {
		utf8_escape(m->denied[i], text, sizeof(text));
		printf("%s\t%s\n", m->group, text);
	}
}

static int list_fences(struct ctl *ctl, int argc, char **argv, Adm__ObjectKind kind)
{
	Adm__ObjectList query = ADM__OBJECT_LIST__INIT;
	const char *group = "";
	struct objects o;
	size_t kept = 0;
	int rc = ctl_parse(ctl, argc, argv, NULL, 0, 1, &group);

	if (rc != 0 || (group[0] != '\0' && (rc = ctl_name(ctl, "group", group)) != 0))
		return rc;
	query.kind = kind;
	query.group = (char *)group;
	objects_init(&o);
	rc = objects_list(ctl, &query, &o);
	for (size_t i = 0; i < o.count; i++)
		if (o.list[i]->holder != NULL || o.list[i]->n_denied > 0)
			o.list[kept++] = o.list[i];
	o.count = kept;
	if (rc == 0)
		objects_print(ctl, &o, print_fences);
	objects_free(&o);
	return rc;
}

int cmd_holder_list(struct ctl *ctl, int argc, char **argv)
{
	return list_fences(ctl, argc, argv, ADM__OBJECT_KIND__VOLUME);
}

int cmd_deny_list(struct ctl *ctl, int argc, char **argv)
{
	return list_fences(ctl, argc, argv, ADM__OBJECT_KIND__GROUP);
}

static int deny_in_all(const struct ctl *ctl, Adm__Request *request)
{
	Adm__ObjectList query = ADM__OBJECT_LIST__INIT;
	struct ctl each = *ctl;
	size_t groups, failed = 0;
	char names[900] = "";
	struct objects o;
	int rc;

	objects_init(&o);
	rc = objects_list(ctl, &query, &o);
	groups = o.count;
	each.json = false; /* the single errors go to standard error */
	for (size_t i = 0; i < groups && rc == 0; i++) {
		each.error_subject = request->deny_change->group = o.list[i]->group;
		if (objects_change(&each, request, &o) != 0)
			snprintf(names + strlen(names), sizeof(names) - strlen(names), "%s%s",
				 failed++ == 0 ? "" : ", ", each.error_subject);
	}
	objects_free(&o);
	if (failed > 0)
		return ctl_fail(ctl, CTL_FAILED, "incomplete",
				"Repeat the command for these groups at their primaries.",
				"cannot change the deny lists of %zu of %zu groups: %s", failed,
				groups, names);
	return rc != 0 ? rc : ctl_done(ctl, NULL, NULL);
}

static int change_deny_list(struct ctl *ctl, int argc, char **argv, bool add)
{
	bool all = false;
	const struct opt opts[] = {{"--all", NULL, &all, false}, {NULL, NULL, NULL, false}};
	const char *args[CTL_VALUES_MAX + 1] = {NULL};
	Adm__Request request = ADM__REQUEST__INIT;
	Adm__DenyChange m = ADM__DENY_CHANGE__INIT;
	size_t *count = add ? &m.n_add : &m.n_remove;
	int rc = ctl_parse(ctl, argc, argv, opts, 1, CTL_VALUES_MAX, args);

	if (rc != 0)
		return rc;
	m.group = (char *)args[0];
	m.add = m.remove = (char **)&args[all ? 0 : 1];
	while (m.add[*count] != NULL)
		(*count)++;
	if (*count == 0)
		return ctl_usage(ctl, "specify a group or --all, and at least one client");
	request.command_case = ADM__REQUEST__COMMAND_DENY_CHANGE;
	request.deny_change = &m;
	return all ? deny_in_all(ctl, &request) : object_change(ctl, &request, print_fences);
}

int cmd_deny_add(struct ctl *ctl, int argc, char **argv)
{
	return change_deny_list(ctl, argc, argv, true);
}

int cmd_deny_remove(struct ctl *ctl, int argc, char **argv)
{
	return change_deny_list(ctl, argc, argv, false);
}
