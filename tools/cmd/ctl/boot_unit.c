/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Setting up twinshore-attach@GROUP:VOLUME.
 *
 * The command first attaches the volume itself, so that a mistake is reported to the user instead of
 * being retried in the background.  The unit then resumes that attachment.  Its file has the command's
 * options, except those that the unit finds in the machine's client configuration.
 *
 * The unit goes by name, so it keeps the identity of its volume, and refuses another one that gets the name.
 */
#include "tools/cmd/ctl/boot_unit.h"

#include <glob.h>
#include <limits.h>
#include <unistd.h>

#include "engine/base/err.h"
#include "engine/os/posix/file.h"
#include "tools/lib/common/child.h"
#include "tools/lib/common/util.h"

#define DIRECTORY "/etc/twinshore/attach"
#define SYSTEMCTL_MS 120000U /* longer than the unit's TimeoutStartSec */

struct writer {
	struct boot_unit *unit;
	const char *rejected; /* a value that systemd would split or unquote */
};

/* A NULL value adds nothing, and "" a flag. */
static void add_option(struct writer *w, const char *name, const char *value)
{
	char *text = w->unit->text;
	size_t used = strlen(text);

	if (value == NULL)
		return;
	if (strpbrk(value, " \t\r\n'\"\\") != NULL)
		w->rejected = value;
	format_into(text + used, sizeof(w->unit->text) - used, "%s%s%s%s",
		    text[used - 1] == '=' ? "" : " ", name, value[0] != '\0' ? " " : "", value);
}

static const char *if_set(const char *text)
{
	return text[0] != '\0' ? text : NULL;
}

static const char *flag(bool is_set)
{
	return is_set ? "" : NULL;
}

/* Two units for one volume would detach it from each other. */
static int check_other_units(const struct ctl *ctl, const char *volume, const char *own)
{
	char text[sizeof(((struct boot_unit *)NULL)->text)] = "\n", line[BOOT_UNIT_NAME_BYTES];
	glob_t files = {0};
	int rc = 0;

	FORMAT(line, "\nVOLUME=%s\n", volume);
	(void)glob(DIRECTORY "/*.conf", 0, NULL, &files);
	for (size_t i = 0; rc == 0 && i < files.gl_pathc; i++) {
		int bytes = file_read(files.gl_pathv[i], text + 1, sizeof(text) - 3);

		memcpy(text + 1 + (bytes > 0 ? bytes : 0), "\n", 2);
		if (strcmp(files.gl_pathv[i], own) != 0 && strstr(text, line) != NULL)
			rc = ctl_fail(ctl, CTL_FAILED, "exists",
				      "Enable that file's unit, or disable it and delete the file.",
				      "cannot attach %s at boot: %s is already for that volume",
				      volume, files.gl_pathv[i]);
	}
	globfree(&files);
	return rc;
}

/* A unit that runs would not try the new options until the next boot. */
static int check_own_unit(const struct ctl *ctl, const char *volume, const struct boot_unit *u)
{
	char text[sizeof(u->text)], hint[2 * BOOT_UNIT_NAME_BYTES];
	int bytes = file_read(u->path, text, sizeof(text) - 1);

	text[bytes > 0 ? bytes : 0] = '\0';
	if (bytes == -ERR_NOT_FOUND || strcmp(text, u->text) == 0 || !boot_unit_is_active(u))
		return 0;
	FORMAT(hint, "To change them, unmount the volume and run 'systemctl stop %s' first.",
	       u->name);
	return ctl_fail(ctl, CTL_FAILED, "exists", hint,
			"cannot attach %s at boot: it is attached with the other options in %s",
			volume, u->path);
}

int boot_unit_plan(const struct ctl *ctl, const struct attachment *a, const char *socket,
		   const struct boot_options *o, struct boot_unit *ret)
{
	int group_bytes = (int)strcspn(a->volume, "/");
	struct writer w = {ret};
	char timeout[32];
	int rc;

	FORMAT(ret->name, "twinshore-attach@%.*s:%s.service", group_bytes, a->volume,
	       a->volume + group_bytes + 1);
	FORMAT(ret->path, DIRECTORY "/%.*s:%s.conf", group_bytes, a->volume,
	       a->volume + group_bytes + 1);
	FORMAT(ret->text, "VOLUME=%s\nOPTIONS=", a->volume);
	FORMAT(timeout, "%ums", ctl->timeout_ms);
	add_option(&w, "--device", o->device);
	add_option(&w, "--socket", socket);
	add_option(&w, "--socket-group", o->socket_group);
	add_option(&w, "--socket-mode", o->socket_mode);
	for (uint32_t i = 0; !o->sites_are_configured && i < a->site_count; i++)
		add_option(&w, "--site", a->sites[i]);
	add_option(&w, "--tls-certs", o->certs_are_configured ? NULL : if_set(a->certs));
	add_option(&w, "--holder-token", if_set(a->holder_token));
	add_option(&w, "--timeout", ctl->timeout_given ? timeout : NULL);
	add_option(&w, "--direct", flag(attachment_is_direct(a)));
	add_option(&w, "--no-direct", flag(o->no_direct));
	add_option(&w, "--read-only", flag(a->read_only));
	add_option(&w, "--no-follow", flag(a->no_follow));
	add_option(&w, "--no-local-path", flag(a->no_local_path));
	add_option(&w, "--read-ahead", o->read_ahead);
	add_option(&w, "--no-busy-poll", flag(o->no_busy_poll));
	format_into(ret->text + strlen(ret->text), sizeof(ret->text) - strlen(ret->text), "\n");
	if (w.rejected != NULL)
		return ctl_usage(
			ctl, "--at-boot cannot pass on '%.200s': it contains a space or a quote",
			w.rejected);
	if (access("/run/systemd/system", F_OK) < 0)
		return ctl_fail(ctl, CTL_FAILED, "unsupported",
				"Have your service manager run 'twinshore attach --foreground'.",
				"cannot attach %s at boot: this machine does not run systemd",
				a->volume);
	if (geteuid() != 0)
		return ctl_fail(ctl, CTL_FAILED, "permission", "",
				"cannot attach %s at boot: run this command as root", a->volume);
	rc = check_other_units(ctl, a->volume, ret->path);
	return rc != 0 ? rc : check_own_unit(ctl, a->volume, ret);
}

static int systemctl(const struct boot_unit *u, const char *verb, struct ts_error *error)
{
	const char *const argv[] = {"systemctl", verb, u->name, NULL};

	return child_run(&(struct child){.argv = argv, .timeout_ms = SYSTEMCTL_MS}, error);
}

static int give_up(const struct ctl *ctl, const struct boot_unit *u, const char *verb,
		   const struct ts_error *error)
{
	char hint[2 * BOOT_UNIT_NAME_BYTES];
	struct ts_error ignored;

	(void)systemctl(u, "disable", &ignored);
	(void)unlink(u->path);
	FORMAT(hint, "The volume is attached until the next boot. See 'journalctl -u %s'.",
	       u->name);
	return ctl_fail(ctl, CTL_FAILED, error->code, hint, "cannot %s %s: %s", verb, u->name,
			error->message);
}

int boot_unit_enable(const struct ctl *ctl, const struct boot_unit *u)
{
	struct ts_error error;

	if (directory_create(DIRECTORY, &error) < 0 ||
	    file_publish(u->path, u->text, strlen(u->text), false, &error) < 0 ||
	    systemctl(u, "enable", &error) < 0)
		return give_up(ctl, u, "enable", &error);
	return 0;
}

bool boot_unit_is_active(const struct boot_unit *u)
{
	struct ts_error ignored;

	return systemctl(u, "is-active", &ignored) == 0;
}

int boot_unit_start(const struct ctl *ctl, const struct boot_unit *u)
{
	struct ts_error error, ignored;

	if (systemctl(u, "start", &error) == 0)
		return 0;
	(void)systemctl(u, "stop", &ignored);
	return give_up(ctl, u, "start", &error);
}

static void identity_path(const char *volume, char ret[PATH_MAX])
{
	int group_bytes = (int)strcspn(volume, "/");

	format_into(ret, PATH_MAX, BOOT_UNIT_CACHE "/%.*s:%s.identity", group_bytes, volume,
		    volume + group_bytes + 1);
}

/* The file has one line, "GROUP-UUID IDENTITY". */
void boot_unit_recall(const char *volume, struct uuid *ret_group, struct uuid *ret_identity)
{
	char path[PATH_MAX], text[2 * UUID_TEXT_BYTES];

	identity_path(volume, path);
	if (file_read(path, text, sizeof(text)) == (int)sizeof(text)) {
		text[UUID_TEXT_BYTES - 1] = text[sizeof(text) - 1] = '\0';
		if (uuid_parse(text, ret_group) == 0 &&
		    uuid_parse(text + UUID_TEXT_BYTES, ret_identity) == 0)
			return;
	}
	*ret_group = *ret_identity = (struct uuid){{0}};
}

/* A snapshot is read-only, and its name may well be reused. */
void boot_unit_remember(const struct attachment *a)
{
	const struct talk_export *x = &a->export;
	char path[PATH_MAX], text[2 * UUID_TEXT_BYTES + 1];
	struct ts_error error;

	if (strchr(a->volume, '@') != NULL)
		return;
	identity_path(a->volume, path);
	FORMAT(text, "%s %s\n", UUID_TEXT(&x->group),
	       UUID_TEXT(uuid_is_nil(&x->identity) ? &x->uuid : &x->identity));
	if (directory_create(BOOT_UNIT_CACHE, &error) < 0 ||
	    file_publish(path, text, strlen(text), false, &error) < 0)
		ctl_note("cannot record the identity of %s: %s", a->volume, error.message);
}
