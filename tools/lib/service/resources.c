/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Starting, watching and stopping what a service consists of.
 *
 * A plan is a list of steps, most of which run a command.  A step is skipped if its result is already there.
 * So a restarted runner adopts a running service by starting it, and the harsher steps of a stop simply follow
 * the gentle ones.
 *
 * A stop ends the users of the volumes, flushes and unmounts them, and so needs a primary.  A device that stays in
 * use is flushed and disconnected by force, as are all devices if a step takes too long.
 *
 * An abort needs no primary: it disconnects the devices, which fails the I/O that keeps the units and mounts from
 * ending.  The volumes are then as after a power cut.  A stop that cannot flush becomes an abort, and an abort
 * always ends, because the holds fence whatever it leaves.
 */
#include "tools/lib/service/resources.h"

#include <libmount.h>
#include <stdarg.h>
#include <sys/stat.h>
#include <unistd.h>

#include "engine/base/assert.h"
#include "engine/base/saturate.h"
#include "engine/base/utf8.h"
#include "tools/lib/attach/superblock.h"
#include "tools/lib/service/address.h"
#include "tools/lib/service/evict.h"

#define STOP_NS (900 * SEC_NS)
#define STOP_UNSERVED_NS (120 * SEC_NS)
#define FLUSH_TIMEOUT "2m" /* as long */
#define ABORT_NS (10 * SEC_NS)
#define FSCK_CORRECTED 1
#define FSCK_UNCORRECTED 4
#define EXIT_CANNOT_RUN 126 /* and above, of a shell */
#define EXIT_TIMEOUT 5	    /* of twinshore */

enum step_kind {
	STEP_ATTACH,
	STEP_REPLAY_JOURNAL,
	STEP_FSCK,
	STEP_MOUNT,
	STEP_ADD_ADDRESSES,
	STEP_RESET_UNITS,
	STEP_START_UNIT,
	STEP_QUEUE_STOP,
	STEP_STOP_UNIT,
	STEP_KILL_UNITS,
	STEP_KILL_LATE_UNITS,
	STEP_AWAIT_UNITS,
	STEP_REMOVE_ADDRESSES,
	STEP_UNMOUNT,
	STEP_KILL_USERS,
	STEP_UNMOUNT_LAZILY,
	STEP_EVICT,
	STEP_DETACH,
	STEP_FORCE_DETACH,
	STEP_DISCONNECT,
	STEP_EVICT_DISCONNECTED,
};

struct command_line {
	const char *argv[TASK_ARGUMENTS_MAX];
	uint32_t count;
};

const char *mount_source(const char *path, char ret[PATH_BYTES])
{
	struct libmnt_table *table = mnt_new_table_from_file("/proc/self/mountinfo");
	const char *source =
		mnt_fs_get_source(mnt_table_find_target(table, path, MNT_ITER_BACKWARD));

	format_into(ret, PATH_BYTES, "%s", source != NULL ? source : "");
	mnt_unref_table(table);
	return ret;
}

/* After a disconnect the attachment is gone, so its device is not known. */
static bool is_mounted(const struct resources *r, uint32_t index)
{
	const char *path = r->definition->mounts.items[index];
	char source[PATH_BYTES];

	return path[0] != '\0' && starts_with(mount_source(path, source), "/dev/nbd");
}

static const char *volume_name(const struct resources *r, uint32_t index,
			       char ret[SERVICE_NAME_BYTES])
{
	format_into(ret, (size_t)SERVICE_NAME_BYTES, "%s/%s", r->definition->group,
		    r->definition->volumes.items[index]);
	return ret;
}

static bool find_attachment(struct resources *r, uint32_t index, struct attachment *ret)
{
	const char *token = r->tokens.items[index];
	struct attachment *last = &r->attachments[index], a;
	bool found = last->key[0] != '\0' &&
		     attachment_load(ATTACHMENT_FOLDER, last->key, ret) == 0 &&
		     strcmp(ret->holder_token, token) == 0;

	if (found) {
		*last = *ret;
		return true;
	}
	for (void *at = NULL; attachment_next(ATTACHMENT_FOLDER, &at, &a);) {
		if (strcmp(a.holder_token, token) != 0)
			continue;
		*last = *ret = a;
		found = true;
	}
	return found;
}

void service_make_label(const char *output, char ret[SERVICE_REASON_BYTES])
{
	char text[2 * PATH_BYTES];

	COPY(text, output);
	for (char *c = text; (c = strpbrk(c, "\r\n")) != NULL;)
		*c = ' ';
	for (size_t length = strlen(text); length > 0 && text[length - 1] == ' ';)
		text[--length] = '\0';
	utf8_escape(text, ret, SERVICE_FAILURE_BYTES_MAX + 1);
}

/* The first failure explains the later ones. */
PRINTF_LIKE(2, 3)
static void fail(struct resources *r, const char *fmt, ...)
{
	char text[2 * PATH_BYTES];
	va_list ap;

	if (r->failure[0] != '\0')
		return;
	va_start(ap, fmt);
	vsnprintf(text, sizeof(text), fmt, ap);
	va_end(ap);
	service_make_label(text, r->failure);
}

/* Adds the first line of `outcome`.  Each volume has its own. */
static void note_force(struct resources *r, const char *outcome)
{
	char text[2 * PATH_BYTES];

	FORMAT(text, "%s%s %.*s", r->forced, r->forced[0] == '\0' ? "the stop was forced:" : ";",
	       (int)strcspn(outcome, "\n"), outcome);
	service_make_label(text, r->forced);
}

static const char *task_message(const struct resources *r)
{
	const char *text = r->task.output;

	text += starts_with(text, "twinshore: ") ? strlen("twinshore: ") : 0;
	return text + (starts_with(text, "note: ") ? strlen("note: ") : 0);
}

/* --- plans --- */

static void add_step(struct resources *r, enum step_kind kind, uint32_t index)
{
	assert(r->step_count < RESOURCE_STEPS_MAX);
	r->steps[r->step_count++] = (struct resource_step){(uint8_t)kind, (uint8_t)index};
}

static void add_forward(struct resources *r, enum step_kind kind, uint32_t count)
{
	for (uint32_t i = 0; i < count; i++)
		add_step(r, kind, i);
}

static void add_backward(struct resources *r, enum step_kind kind, uint32_t count)
{
	while (count-- > 0)
		add_step(r, kind, count);
}

/* systemd goes first, because it stops the other units that need the mount.  fuser also finds bound sockets. */
static void add_unmounts(struct resources *r, enum step_kind evict)
{
	for (uint32_t i = r->definition->volumes.count; i-- > 0;) {
		add_step(r, STEP_UNMOUNT, i);
		add_step(r, evict, i);
		add_step(r, STEP_KILL_USERS, i);
		add_step(r, STEP_UNMOUNT, i);
	}
}

static void add_forced_detaches(struct resources *r)
{
	add_backward(r, STEP_FORCE_DETACH, r->definition->volumes.count);
	add_backward(r, STEP_EVICT_DISCONNECTED, r->definition->volumes.count);
	add_backward(r, STEP_UNMOUNT_LAZILY, r->definition->volumes.count);
}

static void write_plan(struct resources *r, enum resource_plan plan)
{
	uint32_t volumes = r->definition->volumes.count, units = r->definition->units.count;

	r->plan = plan;
	r->step_count = r->next = 0;
	r->began = r->timed_out = r->repeats = false;
	r->leased_ns = monotonic_ns();
	if (plan == PLAN_START) {
		r->forced[0] = '\0';
		r->volume_is_at_fault = false;
		add_forward(r, STEP_ATTACH, volumes);
		add_forward(r, STEP_REPLAY_JOURNAL, volumes);
		add_forward(r, STEP_FSCK, volumes);
		add_forward(r, STEP_MOUNT, volumes);
		add_forward(r, STEP_ADD_ADDRESSES, !r->definition->address_last);
		add_forward(r, STEP_RESET_UNITS, units != 0);
		add_forward(r, STEP_START_UNIT, units);
		add_forward(r, STEP_ADD_ADDRESSES, r->definition->address_last);
	} else if (plan == PLAN_STOP) {
		add_forward(r, STEP_REMOVE_ADDRESSES, r->definition->address_last);
		add_backward(r, STEP_STOP_UNIT, units);
		add_forward(r, STEP_AWAIT_UNITS, units != 0);
		add_forward(r, STEP_KILL_LATE_UNITS, units != 0);
		add_forward(r, STEP_AWAIT_UNITS, units != 0);
		add_step(r, STEP_REMOVE_ADDRESSES, 0);
		add_unmounts(r, STEP_EVICT);
		add_backward(r, STEP_DETACH, volumes);
		add_forced_detaches(r);
	} else if (plan == PLAN_FORCE) {
		add_step(r, STEP_REMOVE_ADDRESSES, 0);
		add_forward(r, STEP_QUEUE_STOP, units != 0);
		add_forward(r, STEP_KILL_UNITS, units != 0);
		add_forced_detaches(r);
	} else {
		add_step(r, STEP_REMOVE_ADDRESSES, 0);
		add_forward(r, STEP_QUEUE_STOP, units != 0);
		add_backward(r, STEP_DISCONNECT, volumes);
		add_backward(r, STEP_STOP_UNIT, units);
		add_forward(r, STEP_KILL_UNITS, units != 0);
		add_unmounts(r, STEP_EVICT_DISCONNECTED);
		add_backward(r, STEP_UNMOUNT_LAZILY, volumes);
		add_backward(r, STEP_DISCONNECT, volumes);
	}
}

static bool remove_addresses(struct resources *r)
{
	struct service_address address;
	struct ts_error error;
	bool removed = true;

	r->has_addresses = false;
	for (uint32_t i = 0; i < r->definition->addresses.count; i++)
		removed &= service_address_parse(r->definition->addresses.items[i], &address,
						 &error) == 0 &&
			   service_address_remove(&address, &error) == 0;
	return removed;
}

/* `attach` ends by itself within seconds.  If it were killed, a helper might appear after the detach. */
void resources_plan(struct resources *r, enum resource_plan plan)
{
	bool attaches =
		r->began && r->next < r->step_count && r->steps[r->next].kind == STEP_ATTACH;

	if (plan == PLAN_ABORT)
		(void)remove_addresses(r);
	if (!attaches)
		service_task_abandon(&r->task);
	write_plan(r, plan);
}

bool resources_are_aborting(const struct resources *r)
{
	return r->plan == PLAN_ABORT;
}

/* --- steps --- */

static void add_words(struct command_line *c, const char *const *words)
{
	for (; *words != NULL; words++) {
		assert(c->count + 1 < TASK_ARGUMENTS_MAX);
		c->argv[c->count++] = *words;
	}
}

#define ADD(c, ...) add_words(c, (const char *const[]){__VA_ARGS__, NULL})

/* At a shutdown these stop only after all services, including the runner, which must therefore not wait for them. */
static bool outlives_runner(const char *unit)
{
	return unit_has_type(unit, ".socket") || unit_has_type(unit, ".path");
}

static void add_units(struct command_line *c, const struct unit_watch *w, bool waits)
{
	ADD(c, "--");
	for (uint32_t i = 0; i < w->count; i++)
		if (w->units[i].is_part && !(waits && outlives_runner(w->units[i].name)))
			ADD(c, w->units[i].name);
}

/* The configured sites may have been retired since, but the primary leads to the current ones. */
static void add_sites(struct command_line *c, const struct resources *r)
{
	const struct service_list *sites = &r->definition->sites;
	char primary[ENDPOINT_BYTES + sizeof("tcp:")];
	uint32_t count = 0;

	FORMAT(primary, "tcp:%s", r->primary);
	if (r->primary[0] != '\0' && !service_list_has(sites, primary) &&
	    !service_list_has(sites, r->primary)) {
		ADD(c, "--site", r->primary);
		count++;
	}
	for (uint32_t i = 0; i < sites->count && count++ < REMOTE_SITES_MAX; i++)
		ADD(c, "--site", sites->items[i]);
}

/* A directory under /run is gone after a reboot.  If this fails, `attach` says why. */
static void add_socket(struct command_line *c, const struct service_definition *d, const char *path)
{
	char directory[SERVICE_TEXT_BYTES];

	for (const char *end = path; (end = strchr(end + 1, '/')) != NULL;) {
		FORMAT(directory, "%.*s", (int)(end - path), path);
		(void)mkdir(directory, 0755);
	}
	ADD(c, "--socket", path);
	if (d->socket_group[0] != '\0')
		ADD(c, "--socket-group", d->socket_group);
}

static bool start_attach(struct resources *r, uint32_t index)
{
	const struct service_definition *d = r->definition;
	char volume[SERVICE_NAME_BYTES];
	struct command_line c = {0};
	struct attachment a;

	if (find_attachment(r, index, &a) && a.running &&
	    (a.device[0] == '\0' || attachment_owns_device(&a)))
		return false;
	ADD(&c, r->program, "attach", volume_name(r, index, volume), "--holder-token",
	    r->tokens.items[index], "--force"); /* from an earlier attachment of this token */
	if (index < d->sockets.count)
		add_socket(&c, d, d->sockets.items[index]);
	else
		ADD(&c, "--device", "auto");
	if (d->certs[0] != '\0')
		ADD(&c, "--tls-certs", d->certs);
	add_sites(&c, r);
	service_task_start(&r->task, c.argv);
	return true;
}

/* Whether the volume is mounted.  The mount unit finds it by a link, so this checks that it was the right device. */
static bool check_mount(struct resources *r, uint32_t index)
{
	const char *path = r->definition->mounts.items[index];
	char source[PATH_BYTES];
	struct attachment a;

	if (mount_source(path, source)[0] == '\0')
		return false;
	if (!find_attachment(r, index, &a) || strcmp(source, a.device) != 0)
		fail(r, "cannot use %s: %s is mounted there, which is not its volume", path,
		     source);
	else
		r->was_mounted[index] = true;
	return true;
}

/*
 * As at a boot, e2fsck makes only the repairs that are safe without a human.  XFS and Btrfs check themselves when they
 * are mounted, and the automatic repairs of other checkers, such as that for FAT, may truncate files.
 */
static bool start_fsck(struct resources *r, enum step_kind kind, uint32_t index)
{
	static const char script[] =
		"case $(blkid -p -o value -s TYPE $0) in ext[234]) exec e2fsck -p $0 ;; esac";
	struct attachment a;

	if (r->definition->mounts.items[index][0] == '\0' || check_mount(r, index) ||
	    !find_attachment(r, index, &a))
		return false;
	if (kind == STEP_FSCK)
		service_task_start(&r->task,
				   (const char *[]){"/bin/sh", "-c", script, a.device, NULL});
	else if (service_task_fork(&r->task))
		_exit(superblock_replay_journal(a.device));
	return true;
}

/*
 * XFS refuses a filesystem whose UUID is already mounted, as it is by a clone.  Other filesystems refuse the option
 * that lifts this, and only now is the type known.
 */
static bool start_mount(struct resources *r, uint32_t index)
{
	static const char script[] =
		"systemctl start \"$0\" && exit\n"
		"d=/run/systemd/system/$(systemd-escape --path --suffix=mount \"$0\").d\n"
		"if test -e \"$d/xfs.conf\"; then rm \"$d/xfs.conf\"; systemctl daemon-reload; fi\n"
		"test \"$(blkid -p -o value -s TYPE \"$1\")\" = xfs && mkdir -p \"$d\" || exit\n"
		"printf '[Mount]\\nOptions=%s,nouuid\\n' \"$(systemctl show -P Options \"$0\")\" >\"$d/xfs.conf\"\n"
		"systemctl daemon-reload; exec systemctl start \"$0\"";
	const char *path = r->definition->mounts.items[index];
	struct command_line c = {0};

	if (path[0] == '\0' || check_mount(r, index))
		return false;
	ADD(&c, "/bin/sh", "-c", script, path, r->attachments[index].device);
	service_task_start(&r->task, c.argv);
	return true;
}

static bool start_unmount(struct resources *r, enum step_kind kind, uint32_t index)
{
	const char *path = r->definition->mounts.items[index];
	struct command_line c = {0};

	if (!is_mounted(r, index))
		return false;
	if (kind == STEP_UNMOUNT)
		ADD(&c, "systemctl", "stop", path);
	else if (kind == STEP_KILL_USERS)
		ADD(&c, "fuser", "--kill", "--ismountpoint", "--mount", path);
	else
		ADD(&c, "umount", "--lazy", "--no-canonicalize", path);
	service_task_start(&r->task, c.argv);
	return true;
}

static bool start_evict(struct resources *r, enum step_kind kind, uint32_t index)
{
	struct attachment a;
	bool is_connected = find_attachment(r, index, &a) && kind == STEP_EVICT;

	/* Without backend identifiers, only a running helper shows that the device is still ours. */
	r->attachments[index].running &= is_connected;
	if (!attachment_owns_device(&r->attachments[index]))
		return false;
	if (!service_task_fork(&r->task))
		return true;
	service_evict(&r->attachments[index], r->definition->mounts.items[index], !is_connected);
	_exit(0);
}

static bool start_detach(struct resources *r, enum step_kind kind, uint32_t index)
{
	struct command_line c = {0};
	struct attachment a;

	if (!find_attachment(r, index, &a))
		return false;
	ADD(&c, r->program, "detach", a.socket);
	if (kind == STEP_DISCONNECT)
		ADD(&c, "--force", "--no-flush");
	else if (kind == STEP_FORCE_DETACH)
		ADD(&c, "--force", "--timeout", FLUSH_TIMEOUT);
	service_task_start(&r->task, c.argv);
	return true;
}

static bool start_systemctl(struct resources *r, enum step_kind kind, uint32_t index)
{
	struct command_line c = {0};

	ADD(&c, "systemctl");
	if (kind == STEP_RESET_UNITS)
		ADD(&c, "reset-failed");
	else if (kind == STEP_QUEUE_STOP)
		ADD(&c, "stop", "--no-block");
	else if (kind == STEP_STOP_UNIT && outlives_runner(r->definition->units.items[index]))
		ADD(&c, "--no-block");
	else if (kind == STEP_AWAIT_UNITS)
		ADD(&c, "stop");
	else if (kind == STEP_KILL_UNITS)
		ADD(&c, "kill", "--signal=KILL");
	if (kind == STEP_START_UNIT || kind == STEP_STOP_UNIT)
		ADD(&c, kind == STEP_START_UNIT ? "start" : "stop", "--",
		    r->definition->units.items[index]);
	else
		add_units(&c, r->units, kind == STEP_AWAIT_UNITS);
	service_task_start(&r->task, c.argv);
	return true;
}

/* A sick application may never finish its stop.  Each unit is still told to stop, or systemd would restart it. */
static bool is_late(const struct resources *r)
{
	return r->plan == PLAN_STOP && r->kill_ns != 0 && monotonic_ns() >= r->kill_ns;
}

static bool kill_late_units(struct resources *r)
{
	struct command_line c = {0};

	fprintf(stderr, "%s: killing the units, which have not stopped in time\n",
		SERVICE_NAME(r->definition));
	ADD(&c, "/bin/sh", "-c",
	    "systemctl stop --no-block \"$@\"; systemctl kill --signal=KILL \"$@\"", "sh");
	add_units(&c, r->units, false);
	service_task_start(&r->task, c.argv);
	r->kill_ns = 0;
	return true;
}

/* Whether the step is to be skipped, or no longer waited for. */
static bool is_waived(const struct resources *r, enum step_kind kind)
{
	if (kind == STEP_RESET_UNITS || kind == STEP_START_UNIT)
		return r->leaves_units;
	return (kind == STEP_STOP_UNIT || kind == STEP_AWAIT_UNITS) && is_late(r);
}

/* Whether it has started a command. */
static bool begin_step(struct resources *r, struct resource_step step)
{
	switch ((enum step_kind)step.kind) {
	case STEP_ATTACH:
		return start_attach(r, step.index);
	case STEP_REPLAY_JOURNAL:
	case STEP_FSCK:
		return start_fsck(r, step.kind, step.index);
	case STEP_MOUNT:
		return start_mount(r, step.index);
	case STEP_ADD_ADDRESSES:
		r->has_addresses = true;
		return false;
	case STEP_REMOVE_ADDRESSES:
		return !remove_addresses(r);
	case STEP_UNMOUNT:
	case STEP_KILL_USERS:
	case STEP_UNMOUNT_LAZILY:
		return start_unmount(r, step.kind, step.index);
	case STEP_EVICT:
	case STEP_EVICT_DISCONNECTED:
		return start_evict(r, step.kind, step.index);
	case STEP_DETACH:
	case STEP_FORCE_DETACH:
	case STEP_DISCONNECT:
		return start_detach(r, step.kind, step.index);
	case STEP_KILL_LATE_UNITS:
		return is_late(r) && kill_late_units(r);
	case STEP_AWAIT_UNITS:
	case STEP_RESET_UNITS:
	case STEP_START_UNIT:
	case STEP_QUEUE_STOP:
	case STEP_STOP_UNIT:
	case STEP_KILL_UNITS:
		break;
	}
	return start_systemctl(r, step.kind, step.index);
}

static bool is_flushing(const struct resources *r)
{
	return r->plan == PLAN_STOP || r->plan == PLAN_FORCE;
}

static bool is_overdue(const struct resources *r)
{
	uint64_t now_ns = monotonic_ns();

	if (is_flushing(r))
		return now_ns - r->step_ns >= STOP_NS || now_ns - r->leased_ns >= STOP_UNSERVED_NS;
	if (r->plan != PLAN_START)
		return now_ns - r->step_ns >= ABORT_NS;
	return now_ns - r->step_ns >= MS_NS * max_u64(r->definition->start_timeout_ms,
						      r->steps[r->next].kind == STEP_START_UNIT
							      ? 0
							      : SERVICE_START_TIMEOUT_MS_DEFAULT);
}

/* As at a boot, a checker that cannot run does not prevent the mount. */
static void judge_fsck(struct resources *r, uint32_t index)
{
	int status = r->task.status;

	fputs(r->task.output, stderr);
	/* An e2fsck that is too old for the filesystem sets a further bit. */
	r->volume_is_at_fault = (status & ~FSCK_CORRECTED) == FSCK_UNCORRECTED;
	if (status < 0 || (status < EXIT_CANNOT_RUN && (status & FSCK_UNCORRECTED) != 0))
		fail(r, "cannot mount %s: its filesystem needs e2fsck by hand: %s",
		     r->definition->mounts.items[index], r->task.output);
}

static void fail_replay(struct resources *r, uint32_t index)
{
	r->volume_is_at_fault = r->was_mounted[index];
	fail(r, "cannot replay the journal of %s (is the store full?): %s",
	     r->definition->mounts.items[index],
	     r->task.status > 0 ? strerror(r->task.status) : "it did not finish");
}

/*
 * False if the step is to be repeated.  If the primary stays out of reach, decide.c ends that.  A mount or unit that has
 * waited for space may have run into a timeout of systemd, and would do so on any machine.
 */
static bool judge_start(struct resources *r, struct resource_step step)
{
	const struct service_definition *d = r->definition;
	const char *output = r->task.output;

	r->repeats = r->task.status != 0 && r->has_waited &&
		     (step.kind == STEP_MOUNT || step.kind == STEP_START_UNIT);
	if (r->repeats)
		return false;
	if (r->task.status == 0 && step.kind == STEP_MOUNT && !check_mount(r, step.index))
		fail(r, "cannot mount %s: its unit has mounted nothing",
		     d->mounts.items[step.index]);
	if (step.kind == STEP_FSCK)
		judge_fsck(r, step.index);
	if (r->task.status == 0 || step.kind == STEP_RESET_UNITS || step.kind == STEP_FSCK)
		return true;
	if (step.kind == STEP_ATTACH && r->task.status == EXIT_TIMEOUT)
		return false;
	if (step.kind == STEP_ATTACH)
		fail(r, "%s", task_message(r));
	else if (step.kind == STEP_REPLAY_JOURNAL)
		fail_replay(r, step.index);
	else if (step.kind == STEP_MOUNT)
		fail(r, "cannot mount %s (does the volume have a filesystem?): %s",
		     d->mounts.items[step.index], output);
	else
		fail(r, "cannot start %s: %s", d->units.items[step.index], output);
	return true;
}

static void judge_stop(struct resources *r, struct resource_step step)
{
	if (!r->timed_out) {
		if (step.kind == STEP_FORCE_DETACH && r->attachments[step.index].device[0] != '\0')
			note_force(r, task_message(r));
	} else if (r->plan == PLAN_STOP && monotonic_ns() - r->leased_ns < STOP_UNSERVED_NS) {
		note_force(r, "it did not finish in time");
		resources_plan(r, PLAN_FORCE);
	} else {
		note_force(r, "cannot flush in time; unsynced data is lost");
		resources_plan(r, PLAN_ABORT);
	}
}

/* An address that cannot be removed is waited for, because the release lets another machine add it. */
static bool is_in_progress(struct resources *r, struct resource_step step)
{
	if (step.kind == STEP_REMOVE_ADDRESSES)
		return !remove_addresses(r) &&
		       monotonic_ns() - r->step_ns < r->definition->after_ms * MS_NS;
	if (!service_task_is_running(&r->task))
		return false;
	if (!is_overdue(r))
		return true;
	service_task_abandon(&r->task);
	r->timed_out = true;
	return false;
}

bool resources_advance(struct resources *r, bool leased)
{
	if (leased)
		r->leased_ns = monotonic_ns();
	if (r->plan == PLAN_START && r->waits_for_space) {
		r->step_ns = monotonic_ns();
		r->has_waited = true;
	}
	while (r->next < r->step_count && (r->plan != PLAN_START || r->failure[0] == '\0')) {
		struct resource_step step = r->steps[r->next];

		if (is_waived(r, step.kind)) {
			if (r->began)
				service_task_abandon(&r->task);
			r->began = false;
			r->next++;
			continue;
		}
		if (!r->began) {
			if (service_task_is_running(&r->task) ||
			    (r->repeats && r->waits_for_space) ||
			    (r->plan == PLAN_START && step.kind != STEP_ATTACH && !leased))
				return false;
			r->step_ns = monotonic_ns();
			r->has_waited = r->repeats = false;
			r->began = begin_step(r, step);
			r->next += !r->began;
			/* The units may need the addresses, which the runner adds next. */
			if (step.kind == STEP_ADD_ADDRESSES)
				return false;
			continue;
		}
		if (is_in_progress(r, step))
			return false;
		r->began = false;
		r->next += r->plan != PLAN_START || judge_start(r, step);
		if (is_flushing(r))
			judge_stop(r, step);
	}
	return r->next == r->step_count;
}

/* --- watching --- */

static bool is_past_attach(const struct resources *r)
{
	return r->plan != PLAN_START || r->next >= r->definition->volumes.count;
}

void resources_watch(struct resources *r)
{
	bool lacks_helper = false;

	r->attachment_failed = r->waits_for_space = false;
	r->is_served = true;
	for (uint32_t i = 0; i < r->definition->volumes.count && is_past_attach(r); i++) {
		char volume[SERVICE_NAME_BYTES];
		struct attachment a;

		if (find_attachment(r, i, &a)) {
			r->attachment_failed |= a.state == REMOTE_FAILED;
			r->is_served &= a.running && a.state == REMOTE_SERVED;
			r->waits_for_space |= attachment_waits_for_space(&a);
			lacks_helper |= !a.running && a.state != REMOTE_FAILED;
		} else if (r->plan == PLAN_START) {
			fail(r, "%s was detached", volume_name(r, i, volume));
		}
	}
	if (lacks_helper && r->plan == PLAN_START)
		resources_plan(r, PLAN_START);
}
