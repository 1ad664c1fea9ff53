/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What libvirt does for a live move.
 *
 * Both machines hold the volumes during the move, so it is the order of the steps that leaves only one writer.  The
 * guest arrives paused, and the target resumes it only after the commit has fenced the source.
 *
 * A complete copy at the target is not enough for that commit.  If the target's last reply is lost, libvirt resumes the
 * source, whose writes then make the target's memory stale.  So the source commits, and only if its own domain has
 * ended as "migrated".  That can be asked again after a crash of the runner, whose virsh dies with it.
 *
 * The source's unit sees QEMU end, and would boot the guest again.  A marker under /run prevents that through the
 * unit's ExecCondition=, and tells a restarted runner which end of a move it was.
 */
#include "tools/lib/service/migration.h"

#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <unistd.h>

#include "engine/base/assert.h"
#include "engine/os/posix/file.h"
#include "tools/lib/common/child.h"
#include "tools/lib/service/resources.h"

constexpr uint64_t JOB_NS =
	60 * SEC_NS; /* libvirt waits 30 s for a domain's lock, or for QEMU's death */
constexpr uint64_t ABORT_NS = 5 * SEC_NS; /* virsh hangs for longer if the target is dead */
constexpr uint64_t LOGIN_MS = 20'000;
enum { STATUS_STAYED = 10, STATUS_OTHER_UUID = 11 }; /* of the scripts */

/*
 * $0 is the guest's name, and $1 the target's URI.  virsh would take a name such as 1 for an ID, so we use the UUID.
 */
#define SHELL(script)                                                                     \
	"export LC_ALL=C LIBVIRT_DEFAULT_URI=qemu:///system\n"                            \
	"uuid_at() { all=$(virsh \"$@\" list --all --uuid --name) && echo \"$all\" |\n"   \
	"  while read -r uuid name; do test \"$name\" != \"$0\" || echo $uuid; done; }\n" \
	"uuid=$(uuid_at) || exit 1\n"                                                     \
	"test \"$uuid\" || { echo \"error: libvirt has no guest $0\"; exit 1; }\n"        \
	"state=$(virsh domstate --reason $uuid) || exit 1\n" script

static const char *const scripts[] = {
	[MIGRATION_SEND] = SHELL(
		"case $state in running*) ;; *) echo \"error: the guest is $state\"; exit 1 ;; esac\n"
		"exec virsh migrate --live --suspend --auto-converge --verbose $uuid \"$1\""),
	/* libvirtd goes on without virsh, and then leaves the guest paused.  A pause by hand is kept. */
	[MIGRATION_SETTLE] = SHELL(
		"case $state in 'shut off (migrated)') exit 0 ;; 'shut off'*) exit 10 ;; esac\n"
		"virsh domjobinfo $uuid | grep -q 'type: *None' || { virsh domjobabort $uuid; exit 1; }\n"
		"case $(virsh domstate --reason $uuid) in\n"
		"running* | 'paused (user)' | 'paused (I/O error)') exit 10 ;;\n"
		"paused*) virsh resume $uuid; exit 1 ;;\n"
		"'' | 'shut off'* | 'in shutdown'*) exit 1 ;;\n"
		"esac; exit 10"),
	[MIGRATION_RESUME] = SHELL(
		"case $state in paused*) exec virsh -q resume $uuid ;; running*) exit 0 ;; esac\n"
		"echo \"the guest that has arrived is $state, and boots again\""),
	[MIGRATION_DISCARD] =
		SHELL("case $state in 'shut off'*) exit 0 ;; esac; exec virsh -q destroy $uuid"),
};

static const char *uri_of(const struct service_definition *d, const char *target,
			  char ret[PATH_BYTES])
{
	const char *at = strstr(d->live, SERVICE_URI_MACHINE);

	assert(at != nullptr); /* service_definition_check */
	format_into(ret, PATH_BYTES, "%.*s%s%s", (int)(at - d->live), d->live, target,
		    at + strlen(SERVICE_URI_MACHINE));
	return ret;
}

static void run(struct migration *m, enum migration_job job, const char *target)
{
	char uri[PATH_BYTES];

	m->job = job;
	service_task_abandon(&m->task);
	if (job != MIGRATION_NONE)
		service_task_start(&m->task,
				   (const char *[]){"/bin/sh", "-c", scripts[job],
						    SERVICE_GUEST(m->definition, 0),
						    uri_of(m->definition, target, uri), nullptr});
}

void migration_begin(struct migration *m, enum migration_job job, const char *target)
{
	m->has_left = m->is_repeated = false;
	m->failure[0] = '\0';
	m->interrupted_ns = m->sent_percent = 0;
	m->began_ns = monotonic_ns();
	run(m, job, target);
}

static void fail(struct migration *m, const char *output)
{
	const char *error = strstr(output, "error: ");

	if (m->failure[0] == '\0')
		service_make_label(error != nullptr ? error + strlen("error: ") : output,
				   m->failure);
}

/* At SIGINT virsh aborts the migration, but only once that has begun. */
void migration_interrupt(struct migration *m, const char *reason)
{
	uint64_t now_ns = monotonic_ns();

	if (m->failure[0] == '\0' && m->job != MIGRATION_SETTLE)
		service_make_label(reason, m->failure);
	if (m->job != MIGRATION_SEND || m->task.pid == 0 || now_ns - m->signaled_ns < SEC_NS)
		return;
	m->signaled_ns = now_ns;
	m->interrupted_ns = m->interrupted_ns != 0 ? m->interrupted_ns : now_ns;
	if (now_ns - m->interrupted_ns < ABORT_NS)
		(void)kill(m->task.pid, SIGINT);
	else
		service_task_abandon(&m->task);
}

static void advance_send(struct migration *m)
{
	const char *bracket;

	if (service_task_is_running(&m->task)) {
		service_task_read(&m->task);
		bracket = strrchr(m->task.output, '['); /* Migration: [ 42 %] */
		m->sent_percent =
			bracket != nullptr ? (uint32_t)strtoul(bracket + 1, nullptr, 10) : 0;
		return;
	}
	if (m->task.status != 0)
		fail(m, m->task.output);
	run(m, MIGRATION_SETTLE, "");
}

enum migration_job migration_advance(struct migration *m)
{
	enum migration_job job = m->job;
	uint64_t age_ns = monotonic_ns() - m->task.began_ns;

	if (job == MIGRATION_SEND)
		advance_send(m);
	if (job <= MIGRATION_SEND || (service_task_is_running(&m->task) && age_ns < JOB_NS))
		return MIGRATION_NONE;
	service_task_abandon(&m->task);
	/* libvirtd may be restarting.  Without its answer, neither a commit nor a cancellation is known to keep the guest. */
	if (m->task.status != 0 &&
	    (job == MIGRATION_SETTLE
		     ? m->task.status != STATUS_STAYED
		     : job == MIGRATION_RESUME && monotonic_ns() - m->began_ns < JOB_NS)) {
		m->is_repeated = true;
		if (age_ns >= SEC_NS / 2)
			run(m, job, "");
		return MIGRATION_NONE;
	}
	m->has_left = job == MIGRATION_SETTLE && m->task.status == 0;
	if (m->task.status != 0)
		fail(m,
		     m->task.output[0] != '\0' ? m->task.output : "the migration was interrupted");
	m->job = MIGRATION_NONE;
	return job;
}

/* --- the marker --- */

static const char *marker_path(const struct service_definition *d, char ret[PATH_BYTES])
{
	format_into(ret, PATH_BYTES, SERVICE_RUN_DIRECTORY "/moving.%s", SERVICE_GUEST(d, 0));
	return ret;
}

int migration_mark(const struct service_definition *d, enum service_phase phase,
		   struct ts_error *error)
{
	const char *word = phase == SERVICE_SENDING ? "source\n" : "target\n";
	char path[PATH_BYTES];

	marker_path(d, path);
	if (phase == SERVICE_SENDING || phase == SERVICE_RECEIVING)
		return file_publish(path, word, strlen(word), false, error);
	return unlink(path) == 0 || errno == ENOENT ? 0 : FAIL_ERRNO(error, "delete", path);
}

enum service_phase migration_marked(const struct service_definition *d)
{
	char path[PATH_BYTES], word[16] = "";

	if (d->live[0] == '\0' || file_read(marker_path(d, path), word, sizeof(word) - 1) <= 0)
		return SERVICE_IDLE;
	return starts_with(word, "source") ? SERVICE_SENDING : SERVICE_RECEIVING;
}

/* --- the login --- */

/* The runner has neither a terminal nor an SSH agent, so this must do without them too. */
int migration_check_target(const struct service_definition *d, const char *target,
			   struct ts_error *error)
{
	static const char script[] =
		SHELL("virsh -c \"$1\" uri >/dev/null || exit 1\n"
		      "other=$(uuid_at -c \"$1\"); test \"${other:-$uuid}\" = $uuid || exit 11");
	char uri[PATH_BYTES], output[PATH_BYTES] = "", label[SERVICE_REASON_BYTES];
	struct child shell = {.what = "virsh",
			      .argv = (const char *[]){"env", "-u", "SSH_AUTH_SOCK", "-u",
						       "DISPLAY", "setsid", "--wait", "/bin/sh",
						       "-c", script, SERVICE_GUEST(d, 0),
						       uri_of(d, target, uri), nullptr},
			      .timeout_ms = LOGIN_MS,
			      .guarded = true,
			      .output = output,
			      .output_bytes = sizeof(output)};

	if (child_run(&shell, error) == 0)
		return 0;
	if (shell.exit_status == STATUS_OTHER_UUID)
		return FAIL_HINT(error, "invalid",
				 "Define it from the same file, with a <uuid>, on each machine.",
				 "the guest %s has another UUID on %s", SERVICE_GUEST(d, 0),
				 target);
	service_make_label(output[0] != '\0' ? output : error->message, label);
	return FAIL_HINT(error, "unreachable",
			 "Root needs a login without a password, and must know the host's key.",
			 "cannot reach libvirt at %s: %s", uri, label);
}
