/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The holder and deny commands.  A deny list belongs to a group, so --all sends one change per group.
 * It continues past a group that refuses, because a partial fence is better than none, and then fails.
 */
#include "engine/base/allow.h"
#include "engine/base/quantity.h"
#include "engine/base/utf8.h"
#include "tools/cmd/ctl/commands.h"
#include "tools/cmd/ctl/objects.h"
#include "tools/lib/cli/client.h"
#include "tools/lib/cli/cluster_mode.h"
#include "tools/lib/client/holder_list.h"
#include <stdlib.h>
#include <string.h>

#define SILENCE_MAX_NS (SEC_NS * 86400 * 30)

static void print_token(const Adm__Object *m)
{
	if (m->holder != NULL)
		printf("%s\n", m->holder->token);
}

static void print_released(const Adm__Object *m)
{
	const Adm__Holder *holder;

	for (size_t i = 0; (holder = object_holder(m, i)) != NULL; i++)
		ctl_note("%s/%s is still held by %s", m->group, m->name, holder->node);
	printf("done\n");
}

/* A release succeeds for any name, so that it can be repeated.  A typo must not pass for a fence. */
static void note_unknown_holder(const struct ctl *ctl, const Adm__HolderChange *m)
{
	struct ctl quiet = *ctl;
	struct objects o = {0};

	quiet.quiet = true;
	(void)!objects_list(&quiet,
			    OBJECT_QUERY(.kind = ADM__OBJECT_KIND__VOLUME, .group = m->group), &o);
	for (size_t i = 0; i < o.count; i++) {
		const Adm__Holder *holder;
		bool holds = false;

		for (size_t k = 0; (holder = object_holder(o.list[i], k)) != NULL; k++)
			holds |= strcmp(holder->node, m->node) == 0;
		if (!holds && o.list[i]->holder != NULL && strcmp(o.list[i]->name, m->volume) == 0)
			ctl_note("%s is not a holder of %s/%s, so this command fences nobody",
				 m->node, m->group, m->volume);
	}
}

/* `silent_ms` is 0 unless the change is a release that depends on it. */
static int change_holder(struct ctl *ctl, const char *const args[2], Adm__HolderChange m,
			 uint32_t silent_ms)
{
	struct object_name name;
	int rc = ctl_split(ctl, args[0], name.group, name.volume);

	if (rc == 0 && args[1] != NULL &&
	    args[1][0] == '\0') /* an unset variable must not release everybody */
		rc = ctl_usage(ctl, "the node name is empty");
	m.group = name.group;
	m.volume = name.volume;
	m.node = (char *)args[1];
	if (rc == 0 && m.release && m.node != NULL && !ctl->json)
		note_unknown_holder(ctl, &m);
	if (rc == 0 && silent_ms != 0)
		return object_change(ctl,
				     REQUEST_OF(HOLDER_RELEASE_SILENT, holder_release_silent,
						.group = m.group, .volume = m.volume,
						.node = m.node, .silent_ms = silent_ms),
				     print_released);
	return rc != 0 ? rc
		       : object_change(ctl, REQUEST(HOLDER_CHANGE, holder_change, &m),
				       m.release ? print_released : print_token);
}

int cmd_holder_set(struct ctl *ctl, int argc, char **argv)
{
	bool force = false, read_only = false;
	const struct opt opts[] = {
		{"--force", NULL, &force}, {"--read-only", NULL, &read_only}, {NULL, NULL, NULL}};
	Adm__HolderChange m = ADM__HOLDER_CHANGE__INIT;
	const char *args[2];
	int rc = ctl_parse(ctl, argc, argv, opts, 2, 2, args);

	m.force = force;
	m.read_only = read_only;
	return rc != 0 ? rc : change_holder(ctl, args, m, 0);
}

int cmd_holder_add(struct ctl *ctl, int argc, char **argv)
{
	bool read_only = false;
	const struct opt opts[] = {{"--read-only", NULL, &read_only}, {NULL}};
	Adm__HolderChange m = ADM__HOLDER_CHANGE__INIT;
	const char *args[2];
	int rc = ctl_parse(ctl, argc, argv, opts, 2, 2, args);

	m.add = true;
	m.read_only = read_only;
	return rc != 0 ? rc : change_holder(ctl, args, m, 0);
}

int cmd_holder_release(struct ctl *ctl, int argc, char **argv)
{
	Adm__HolderChange m = ADM__HOLDER_CHANGE__INIT;
	const char *args[2] = {NULL}, *silence = NULL;
	const struct opt opts[] = {{"--if-silent", &silence}, {NULL}};
	uint64_t ns = 0;
	int rc = ctl_parse(ctl, argc, argv, opts, 1, 2, args);

	if (rc == 0 && silence != NULL &&
	    ((rc = duration_parse(silence, &ns)) < 0 || ns < MS_NS || ns > SILENCE_MAX_NS))
		return ctl_invalid(ctl, "--if-silent", silence, rc,
				   "a duration of up to 30d, such as 30s");
	m.release = true;
	return rc != 0 ? rc : change_holder(ctl, args, m, (uint32_t)(ns / MS_NS));
}

static void print_fences(const Adm__Object *m)
{
	char text[4 * HOLDER_TEXT_BYTES_MAX];
	const Adm__Holder *holder;

	for (size_t i = 0; (holder = object_holder(m, i)) != NULL; i++) {
		utf8_escape(holder->node, text, sizeof(text));
		printf("%s/%s\t%s\t%s\t%s\t", m->group, m->name, text,
		       holder->read_only ? "ro" : "rw", holder->token);
		if (holder->silence_known)
			printf("silent for %llus\n", (unsigned long long)holder->silent_ms / 1000);
		else
			puts("-");
	}
	for (size_t i = 0; i < m->n_denied; i++) {
		utf8_escape(m->denied[i], text, sizeof(text));
		printf("%s\t%s\n", m->group, text);
	}
}

static int list_fences(struct ctl *ctl, int argc, char **argv, Adm__ObjectKind kind)
{
	const char *group = "";
	struct objects o = {0};
	size_t kept = 0;
	int rc = ctl_parse(ctl, argc, argv, NULL, 0, 1, &group);

	if (rc != 0 || (group[0] != '\0' && (rc = ctl_name(ctl, "group", group)) != 0))
		return rc;
	rc = objects_list(ctl, OBJECT_QUERY(.kind = kind, .group = (char *)group), &o);
	for (size_t i = 0; i < o.count; i++)
		if (o.list[i]->holder != NULL || o.list[i]->n_denied > 0)
			o.list[kept++] = o.list[i];
	o.count = kept;
	if (rc == 0)
		objects_print(ctl, &o, print_fences);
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

struct deny_sweep {
	struct ctl ctl; /* the single errors go to standard error */
	Adm__Request *request;
	size_t changed;
	struct name_list failed;
};

static void deny_in(struct deny_sweep *s, const char *group)
{
	s->ctl.error_subject = s->request->deny_change->group = (char *)group;
	if (client_call(&s->ctl, s->request) == 0)
		s->changed++;
	else
		name_list_add(&s->failed, group);
}

static int deny_at_site(const struct ctl *ctl, struct deny_sweep *s)
{
	struct objects o = {0};
	int rc = objects_list(ctl, OBJECT_QUERY(.kind = ADM__OBJECT_KIND__GROUP), &o);

	for (size_t i = 0; i < o.count && rc == 0; i++)
		deny_in(s, o.list[i]->group);
	if (rc == 0)
		cluster_groups_elsewhere(ctl, &s->failed);
	return rc;
}

static int deny_in_cluster(const struct ctl *ctl, struct deny_sweep *s)
{
	struct ts_cluster_groups groups;
	struct ts_cluster *cluster;
	int rc = cluster_list(ctl, &cluster, &groups);

	for (size_t i = 0; i < groups.count; i++) {
		const struct ts_cluster_group *g = &groups.items[i];

		if (g->status == NULL) {
			name_list_add(&s->failed, g->name);
		} else if (!g->status->orphan) {
			s->ctl.on = g->site->name; /* a dead primary is not waited for again */
			deny_in(s, g->name);
		}
	}
	if (rc == 0 && s->failed.count == 0 && !groups.complete)
		return ctl_fail(
			ctl, CTL_FAILED, "incomplete",
			"Repeat the command when the site or the quorum is back.",
			"changed %zu deny lists, but cannot tell whether %s has further groups",
			s->changed, cluster_failed_site(0)->name);
	return rc;
}

static int deny_in_all(struct ctl *ctl, Adm__Request *request)
{
	struct deny_sweep s = {*ctl, request};
	int rc;

	s.ctl.json = false;
	cluster_mode_widen(ctl);
	rc = ctl->cluster ? deny_in_cluster(ctl, &s) : deny_at_site(ctl, &s);
	if (rc != 0 || s.failed.count == 0)
		return rc;
	return ctl_fail(ctl, CTL_FAILED, "incomplete",
			ctl->cluster ? "Repeat the command when these groups are served again."
				     : "Repeat the command for these groups at their primaries, or "
				       "with --cluster.",
			"cannot change the deny lists of %zu of %zu groups: %s", s.failed.count,
			s.failed.count + s.changed, s.failed.text);
}

/* How many entries, from the first, surely fit one request. */
static size_t deny_batch(char *const *entries)
{
	size_t count = 0, bytes = 0;

	while (entries[count] != NULL &&
	       (bytes += LABEL_OVERHEAD_BYTES + sizeof(LABEL_DENY "/128") +
			 strlen(entries[count])) <= LABEL_REQUEST_BYTES_MAX)
		count++;
	return count > 0 ? count : 1;
}

/* A long list takes several requests, so all its entries are checked first. */
static int deny_entries(struct ctl *ctl, const char *group, char **entries, bool add)
{
	Adm__DenyChange m = ADM__DENY_CHANGE__INIT;
	Adm__Request *request = REQUEST(DENY_CHANGE, deny_change, &m);
	size_t *count = add ? &m.n_add : &m.n_remove, total = 0;
	int rc = 0;

	for (; entries[total] != NULL; total++) {
		enum allow_kind kind = allow_kind(entries[total]);

		if ((kind != ALLOW_NETWORK && kind != ALLOW_UID) ||
		    strstr(entries[total], ALLOW_READ_ONLY) != NULL)
			return ctl_fail(ctl, CTL_FAILED, "invalid",
					"Use an address, a network such as 10.1.0.0/16, or uid:N.",
					"'%.80s' is not a valid deny list entry", entries[total]);
	}
	if (total == 0)
		return ctl_usage(ctl, "specify a group or --all, and at least one client");
	if (add && total > DENY_ENTRIES_MAX)
		return ctl_fail(ctl, CTL_FAILED, "full",
				"Deny a network, such as 10.1.0.0/16, instead of its addresses.",
				"cannot deny %zu clients: a deny list has at most %u entries",
				total, DENY_ENTRIES_MAX);
	for (size_t done = 0; rc == 0 && done < total; done += *count) {
		m.group = (char *)group;
		m.add = m.remove = entries + done;
		*count = deny_batch(entries + done);
		if (group == NULL)
			rc = deny_in_all(ctl, request);
		else if (done + *count < total)
			rc = client_call(ctl, request);
		else
			rc = object_change(ctl, request, print_fences);
		if (rc != 0 && done > 0)
			ctl_note("the first %zu of %zu entries were %s", done, total,
				 add ? "added" : "removed");
	}
	return rc == 0 && group == NULL ? ctl_done(ctl, NULL, NULL) : rc;
}

static int change_deny_list(struct ctl *ctl, int argc, char **argv, bool add)
{
	bool all = false;
	const struct opt opts[] = {{"--all", NULL, &all}, {NULL}};
	const char **args = calloc((size_t)argc + 1, sizeof(*args));
	int rc = args != NULL ? ctl_parse(ctl, argc, argv, opts, 1, (uint32_t)argc, args)
			      : ctl_fail(ctl, CTL_FAILED, "no_memory", "", "out of memory");

	if (rc == 0 && args != NULL)
		rc = deny_entries(ctl, all ? NULL : args[0], (char **)&args[all ? 0 : 1], add);
	free(args);
	return rc;
}

int cmd_deny_add(struct ctl *ctl, int argc, char **argv)
{
	return change_deny_list(ctl, argc, argv, true);
}

int cmd_deny_remove(struct ctl *ctl, int argc, char **argv)
{
	return change_deny_list(ctl, argc, argv, false);
}
