/* SPDX-License-Identifier: Apache-2.0 */
/*
 * `machine reboot`: patch and reboot the machines of a cluster and of its services, one at a time.
 *
 * The kernel's boot ID identifies a machine, so names that share one are rebooted together, and our own machine is
 * recognized under any name.  Once a machine is patched, its record notes the boot ID that is to be replaced.  The same
 * command, repeated within a day, skips the machines that have another, and first finishes the one that it had begun with.
 *
 * A site leaves and returns as in `machine upgrade`.  Services move to a standby, and back afterwards.
 */
#include <stdlib.h>

#include "tools/cmd/ctl/commands.h"
#include "tools/cmd/ctl/machine.h"

#define PATCH_MS (120ULL * MACHINE_MINUTE_MS)
#define BOOT_MS (30ULL * MACHINE_MINUTE_MS)
#define REPORT_S 30
#define RESUME_S (24LL * 60 * 60) /* later, the same command means the next round of patches */

/* Fills in `boot`, `services` and `attached`. */
static int describe(struct session *s, struct machine *m)
{
	if (remote_run(s, m, &(struct remote_call){"describe_boot", "read the boot ID"}) < 0)
		return -1;
	m->boot = remote_fact(s, "boot");
	m->services =
		session_keep(s, json_loads(TEXT(s, "[%s null]", remote_fact(s, "json")), 0, NULL));
	json_array_remove(m->services, json_array_size(m->services) - 1);
	m->attached = json_object_get(
		session_keep(s, json_loads(remote_fact(s, "attached"), 0, NULL)), "attached");
	return m->boot[0] != '\0' ? 0 : FAIL(&s->error, "failed", "%s reports no boot ID", m->name);
}

static bool is_begun(const struct machine *m)
{
	return member_text(m->record, "rebooting")[0] != '\0';
}

static int answers(struct session *s, struct machine *m)
{
	return describe(s, m) == 0;
}

static int has_rebooted(struct session *s, struct machine *m)
{
	if (describe(s, m) < 0)
		return 0;
	error_set(&s->error, "failed", "", "it has not rebooted yet");
	return !same_text(m->boot, member_text(m->record, "old_boot"));
}

/* With --force, the error becomes a warning. */
static int refuse(struct session *s, const struct machine *m, const char *remedy)
{
	const char *cause = TEXT(s, "%s", s->error.message),
		   *restart = TEXT(s, "cannot restart %s: ", m->name);

	cause += starts_with(cause, restart) ? strlen(restart) : 0;
	if (!s->force)
		return FAIL_HINT(&s->error, "in_use",
				 TEXT(s, "%s, or accept the outage with --force.", remedy),
				 "cannot reboot %s: %s", m->name, cause);
	session_warn(s, "%s: %s", m->name, cause);
	return 0;
}

/* --- services --- */

static const char *name_of(struct session *s, const json_t *definition)
{
	return TEXT(s, "%s/%s", member_text(definition, "group"),
		    json_string_value(json_array_get(json_object_get(definition, "volumes"), 0)));
}

static const json_t *find_service(struct session *s, const json_t *definition)
{
	EACH(item,
	     json_object_get(cluster_run(s, NULL, WORDS("service", "list"), NULL), "services"))
	{
		if (same_text(
			    TEXT(s, "%s/%s", member_text(item, "group"), member_text(item, "name")),
			    name_of(s, definition)))
			return item;
	}
	return NULL;
}

static bool is_maintained(const json_t *service)
{
	return member_text(service, "maintenance_due")[0] != '\0';
}

/* Where the service can move from `machine`, or NULL. */
static const char *destination(const json_t *service, const char *machine)
{
	EACH(other, json_object_get(service, "machines"))
	{
		if (!is_maintained(service) && same_text(member_text(other, "state"), "standby") &&
		    !same_text(member_text(other, "name"), machine))
			return member_text(other, "name");
	}
	return NULL;
}

static bool belongs_to_service(struct session *s, const struct machine *m, const char *volume)
{
	EACH(definition, m->services)
	{
		EACH(name, json_object_get(definition, "volumes"))
		{
			if (same_text(TEXT(s, "%s/%s", member_text(definition, "group"),
					   json_string_value(name)),
				      volume))
				return true;
		}
	}
	return false;
}

static bool runners_have_reported(struct session *s, const struct machine *m)
{
	EACH(definition, m->services)
	{
		EACH(runner, json_object_get(find_service(s, definition), "machines"))
		{
			if (same_text(member_text(runner, "state"), "unknown"))
				return false;
		}
	}
	return true;
}

/* A group's new primary knows nothing of them at first. */
static int describe_settled(struct session *s, struct machine *m)
{
	for (int i = 0; i < REPORT_S && !runners_have_reported(s, m); i++)
		sleep_ns(SEC_NS);
	return describe(s, m);
}

static int check_users(struct session *s, struct machine *m)
{
	EACH(a, m->attached)
	{
		error_set(&s->error, "in_use", "", "%s is attached there outside a service",
			  member_text(a, "volume"));
		if (!belongs_to_service(s, m, member_text(a, "volume")) &&
		    refuse(s, m, "Stop its application and detach it") < 0)
			return -1;
	}
	EACH(definition, m->services)
	{
		const json_t *service = find_service(s, definition);
		const char *here = member_text(definition, "machine");

		if (service != NULL && (!same_text(member_text(service, "machine"), here) ||
					destination(service, here) != NULL))
			continue;
		error_set(&s->error, "in_use", "",
			  service == NULL ? "the state of the service %s is unknown"
			  : is_maintained(service)
				  ? "the service %s is in maintenance there"
				  : "the service %s runs there, and no other machine is fit",
			  name_of(s, definition));
		if (refuse(s, m,
			   is_maintained(service)
				   ? TEXT(s, "Run 'twinshore service maintenance %s --cancel'",
					  name_of(s, definition))
				   : "See 'twinshore service list', and give it a standby") < 0)
			return -1;
	}
	return 0;
}

static int move_service(struct session *s, const char *name, const char *to)
{
	return cluster_run(s, NULL, WORDS("service", "move", name, "--to", to), NULL) != NULL ? 0
											      : -1;
}

static int move_services_away(struct session *s, struct machine *m)
{
	EACH(definition, m->services)
	{
		const json_t *service = find_service(s, definition);
		const char *here = member_text(definition, "machine"),
			   *to = destination(service, here);
		const char *name = name_of(s, definition);

		if (!same_text(member_text(service, "machine"), here) || to == NULL ||
		    !session_step(s, m, "move the service %s to %s", name, to))
			continue;
		if (machine_remember(s, m,
				     WORDS("services_of",
					   words_plus(s, member_text(m->record, "services_of"),
						      name))) < 0 ||
		    move_service(s, name, to) < 0)
			return -1;
	}
	return 0;
}

static int runners_are_fit(struct session *s, struct machine *m)
{
	EACH(definition, m->services)
	{
		const json_t *service = find_service(s, definition);
		const json_t *own = item_named(json_object_get(service, "machines"),
					       member_text(definition, "machine"));
		const char *state = own != NULL ? member_text(own, "state") : "unknown";

		error_set(&s->error, "failed", "", "its state for the service %s is %s",
			  name_of(s, definition), state);
		if (!words_have("standby running maintenance distant", state))
			return 0;
	}
	return 1;
}

static int move_services_back(struct session *s, struct machine *m)
{
	if (session_wait(s, BOOT_MS, runners_are_fit, m) < 0)
		return -1;
	EACH(definition, m->services)
	{
		const char *name = name_of(s, definition);

		if (words_have(member_text(m->record, "services_of"), name) &&
		    session_step(s, m, "move the service %s back", name) &&
		    move_service(s, name, member_text(definition, "machine")) < 0)
			return -1;
	}
	return 0;
}

/* --- one machine --- */

/* A site stands for its machine, or else a witness. */
static bool stands_for_machine(struct session *s, const struct machine *m)
{
	bool is_earlier = true;

	EACH_MACHINE(s, other)
	{
		is_earlier &= other != m;
		if (other->boot != NULL && same_text(other->boot, m->boot) &&
		    (other->kind < m->kind || (other->kind == m->kind && is_earlier)))
			return false;
	}
	return true;
}

static int check_neighbors(struct session *s, struct machine *m)
{
	EACH_MACHINE(s, other)
	{
		if (other == m || !other->is_member || other->boot == NULL ||
		    !same_text(other->boot, m->boot))
			continue;
		error_set(&s->error, "in_use", "",
			  "%s is on the same machine, so the quorum may lose its majority",
			  other->name);
		return refuse(s, m, "Move one of them");
	}
	return 0;
}

static int vacate(struct session *s, struct machine *m)
{
	if ((!s->dry_run && machine_await_health(s, m) < 0) || describe_settled(s, m) < 0 ||
	    check_neighbors(s, m) < 0 || check_users(s, m) < 0 ||
	    machine_remember(s, m, WORDS("rebooting", "yes", "old_boot", "")) < 0)
		return -1;
	if (m->kind == MACHINE_SITE && !m->is_excused && machine_vacate_site(s, m) < 0 &&
	    refuse(s, m, "Correct that") < 0) {
		if (member_text(m->record, "maintenance")[0] == '\0' &&
		    member_text(m->record, "services_of")[0] == '\0' &&
		    machine_remember(s, m, WORDS("rebooting", "")) < 0)
			session_warn(s, "the record of %s still says that it is rebooting",
				     m->name);
		return -1;
	}
	/* The handover can take long enough for a standby to fail. */
	if (describe_settled(s, m) < 0 || (!s->force && check_users(s, m) < 0))
		return -1;
	return move_services_away(s, m);
}

static int patch_and_reboot(struct session *s, struct machine *m, const char *patch)
{
	if (patch[0] != '\0' && session_step(s, m, "run: %s", patch) &&
	    remote_run(s, m,
		       &(struct remote_call){"run_patch", "run the command", WORDS("patch", patch),
					     .shows_output = true, .timeout_ms = PATCH_MS}) < 0)
		return -1;
	if (!session_step(s, m, "reboot, and wait for a new boot ID"))
		return 0;
	if (machine_remember(s, m,
			     WORDS("old_boot", m->boot, "patch", patch, "patched_s",
				   TEXT(s, "%lld", (long long)wall_s()))) < 0)
		return -1;
	/* The reboot may cut the connection before the answer. */
	if (remote_run(s, m,
		       &(struct remote_call){"reboot_machine", "reboot", WORDS("boot", m->boot)}) <
		    0 &&
	    !ts_error_is(&s->error, "unreachable"))
		return -1;
	return session_wait(s, BOOT_MS, has_rebooted, m);
}

static bool is_done(const struct machine *m, const char *patch)
{
	const char *old_boot = member_text(m->record, "old_boot");

	return old_boot[0] != '\0' && !same_text(old_boot, m->boot) &&
	       same_text(member_text(m->record, "patch"), patch) &&
	       llabs(wall_s() - strtoll(member_text(m->record, "patched_s"), NULL, 10)) < RESUME_S;
}

/* A machine that is named reboots again, unless this continues its reboot. */
static int cycle(struct session *s, struct machine *m, const char *patch, bool is_named)
{
	bool is_due = !is_done(m, patch) || (is_named && !is_begun(m));

	s->sole = is_named ? m : NULL;
	/* With a dead disk, its daemon may not return. */
	if (is_named && s->entry == m && cluster_other_voter(s, m) != NULL)
		s->entry = cluster_other_voter(s, m);
	if (!is_due && !is_begun(m)) {
		session_note(s, m, "it has rebooted already");
		return 0;
	}
	if (is_due && (vacate(s, m) < 0 || patch_and_reboot(s, m, patch) < 0))
		return -1;
	if (!session_note(s, m, "wait until the cluster is healthy"))
		return 0;
	if (machine_await_health(s, m) < 0 || machine_restore_site(s, m) < 0 ||
	    move_services_back(s, m) < 0)
		return -1;
	return machine_remember(s, m, WORDS("rebooting", "", "services_of", ""));
}

/* --- all machines --- */

/* A successor has lost the definitions of its services, and an unreachable distant site cannot show them. */
static bool has_runner(struct session *s, const char *name)
{
	EACH_MACHINE(s, m)
	{
		if ((m->boot != NULL || m->is_member) &&
		    (same_text(m->name, name) ||
		     same_text(m->boot != NULL ? m->hostname : member_text(m->record, "hostname"),
			       name)))
			return true;
		EACH(definition, m->services)
		{
			if (same_text(member_text(definition, "machine"), name))
				return true;
		}
	}
	return false;
}

static int check_runners_are_known(struct session *s)
{
	EACH(service,
	     json_object_get(cluster_run(s, NULL, WORDS("service", "list"), NULL), "services"))
	{
		EACH(runner, json_object_get(service, "machines"))
		{
			const char *name = member_text(runner, "name");

			error_set(
				&s->error, "not_found", "",
				"it is a machine of the service %s/%s, but no known login leads there",
				member_text(service, "group"), member_text(service, "name"));
			if (!has_runner(s, name) &&
			    refuse(s, &(struct machine){.name = name},
				   TEXT(s,
					"Name its client with --ssh CLIENT=HOST. If the machine is gone, run 'twinshore service remove %s/%s --machine %s'",
					member_text(service, "group"), member_text(service, "name"),
					name)) < 0)
				return -1;
		}
	}
	return 0;
}

static int find_machines(struct session *s, const char *only)
{
	EACH_MACHINE(s, m)
	{
		if (!m->is_member &&
		    (m->kind != MACHINE_CLIENT || machine_destination(s, m)[0] == '\0' ||
		     machine_is_revoked(s, m)))
			continue;
		if (is_begun(m) && session_wait(s, BOOT_MS, answers, m) < 0)
			return -1;
		if (machine_identify(s, m) == 0 && describe(s, m) == 0)
			continue;
		if (m->is_member &&
		    (only == NULL || same_text(m->name, only) || !machine_is_dispensable(s, m) ||
		     !ts_error_is(&s->error, "unreachable")))
			return -1;
		m->boot = NULL;
		session_warn(s, "%s", s->error.message);
	}
	return check_runners_are_known(s);
}

static bool is_selected(struct session *s, const struct machine *m, const char *only)
{
	if (m->boot == NULL || !stands_for_machine(s, m))
		return false;
	return only != NULL ? same_text(m->boot, machine_named(s, only)->boot)
			    : m->is_member || json_array_size(m->services) != 0;
}

static int reboot_all(struct session *s, const char *only, const char *patch)
{
	const char *own_boot;
	bool skips_own = false;

	if (session_open(s) < 0 || cluster_open(s, "") < 0 || find_machines(s, only) < 0)
		return -1;
	s->faults = session_keep(s, json_object());
	if (only != NULL && (!name_is_valid(only) || machine_named(s, only)->boot == NULL))
		return FAIL_HINT(&s->error, "not_found",
				 TEXT(s, "See %s.", session_command(s, "machine list", "")),
				 "cannot reboot %.80s: no such machine answers", only);
	own_boot = session_read(s, "/proc/sys/kernel/random/boot_id");
	EACH_MACHINE(s, m)
	{
		m->is_selected = is_selected(s, m, only);
		if (m->is_selected && starts_with(own_boot, m->boot)) {
			session_warn(
				s,
				"%s is left out, because this command runs there; run it for that name on another machine",
				m->name);
			m->is_selected = false;
			skips_own = true;
		}
		m->rank = !is_begun(m);
		if (only != NULL && is_begun(m) && !is_selected(s, m, only))
			return FAIL_HINT(
				&s->error, "in_use",
				TEXT(s,
				     "Repeat the earlier command, or run %s. To give it up, run %s.",
				     session_command(s, "machine reboot", m->name),
				     session_command(s, "machine reboot", "--cancel")),
				"cannot reboot %s: the reboot of %s is unfinished", only, m->name);
	}
	if (skips_own && only != NULL)
		return FAIL(&s->error, "invalid", "cannot reboot %s: this command runs there",
			    only);
	for (int turn = 0; turn <= 1; turn++)
		for (struct machine *m = s->machines; m != NULL; m = m->next)
			if (m->is_selected && m->rank == turn &&
			    cycle(s, m, patch, only != NULL) < 0)
				return -1;
	EACH_MACHINE(s, m)
	{
		if (m->is_selected &&
		    machine_remember(s, m, WORDS("old_boot", "", "patch", "", "patched_s", "")) < 0)
			return -1;
	}
	if (!s->ctl->json && !s->dry_run)
		puts(skips_own	    ? "the other machines have rebooted"
		     : only != NULL ? "it has rebooted"
				    : "all machines have rebooted");
	return 0;
}

/* It needs no login and no healthy cluster, because the round may have failed for lack of them. */
static int cancel_round(struct session *s)
{
	bool has_round = false;

	if (session_open(s) < 0 || cluster_open(s, "") < 0)
		return -1;
	EACH_MACHINE(s, m)
	{
		if (!is_begun(m) && member_text(m->record, "old_boot")[0] == '\0')
			continue;
		has_round = true;
		if (!session_step(s, m, "forget its part in the unfinished round"))
			continue;
		if (is_begun(m) && machine_restore_site(s, m) < 0)
			session_warn(s, "%s may stay in maintenance for up to 2 hours: %s", m->name,
				     s->error.message);
		if (member_text(m->record, "services_of")[0] != '\0')
			session_warn(s, "these services do not move back to %s: %s", m->name,
				     words_shown(s, member_text(m->record, "services_of")));
		if ((is_begun(m) &&
		     machine_remember(s, m, WORDS("maintenance", "", "primary_of", "")) < 0) ||
		    machine_remember(s, m,
				     WORDS("rebooting", "", "services_of", "", "old_boot", "",
					   "patch", "", "patched_s", "")) < 0)
			return -1;
	}
	if (!has_round)
		ctl_note("no round of reboots is unfinished");
	return 0;
}

int cmd_machine_reboot(struct ctl *ctl, int argc, char **argv)
{
	const char *repeated, *patch = "", *words[2] = {NULL};
	struct session s = {ctl};
	bool cancel = false;
	const struct opt opts[] = {
		{"--run", &patch},	     {"--cancel", NULL, &cancel},     {"--ssh", &repeated},
		{"--force", NULL, &s.force}, {"--dry-run", NULL, &s.dry_run}, {NULL}};
	int rc = ctl_parse(ctl, argc, argv, opts, 1, 2, words);

	s.directory = words[0];
	if (rc == 0 && cancel && (words[1] != NULL || patch[0] != '\0' || s.force))
		rc = ctl_usage(ctl, "--cancel cannot be combined with a name, --run or --force");
	return rc != 0 ? rc
		       : session_close(&s,
				       cancel ? cancel_round(&s) : reboot_all(&s, words[1], patch));
}
