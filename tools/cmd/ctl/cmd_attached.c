/* SPDX-License-Identifier: Apache-2.0 */
/* `attached`: the attachments of this machine, read from their state files without asking a helper. */
#include "tools/cmd/ctl/cmd_attached.h"

#include "tools/cmd/ctl/commands.h"
#include "tools/lib/attach/device_link.h"
#include "tools/lib/cli/ctl.h"

const char *attached_place(const struct attachment *a)
{
	return a->device[0] != '\0' ? a->device : a->socket;
}

void attached_places_json(struct json *j, const struct attachment *a)
{
	json_text_or_null(j, "socket", a->socket);
	json_text_or_null(j, "device", a->device);
	json_bool(j, "direct", attachment_is_direct(a));
	json_bool(j, "read_only", a->read_only);
}

static const char *state_of(const struct attachment *a)
{
	return !a->running ? "stopped" : attachment_state_word(a->state);
}

static void show_json(struct json *j, const struct attachment *a)
{
	json_object(j, NULL);
	json_text(j, "volume", a->volume);
	attached_places_json(j, a);
	json_number(j, "size", a->export.bytes);
	json_text(j, "state", state_of(a));
	json_text(j, "site", !a->running ? "" : a->site);
	json_text_or_null(j, "path", !a->running ? "" : a->path);
	json_text(j, "reason", !a->running ? "its helper is not running" : a->reason);
	json_text_or_null(j, "waiting_for_space",
			  attachment_waits_for_space(a) ? a->waiting_for_space : "");
	json_time(j, "since", a->since_ns);
	json_number(j, "pauses", a->pauses);
	json_number(j, "content_generation", a->export.content);
	json_number(j, "pid", (uint64_t)a->pid);
	json_array(j, "sites");
	for (uint32_t i = 0; i < a->site_count; i++)
		json_text(j, NULL, a->sites[i]);
	json_close_array(j);
	json_array(j, "learned_sites");
	for (uint32_t i = 0; i < ENDPOINT_SITES_MAX; i++)
		if (a->learned.site[i].nbd[0] != '\0')
			json_text(j, NULL, a->learned.site[i].nbd);
	json_close_array(j);
	json_close_object(j);
}

static void show(const struct attachment *a)
{
	printf("%-24s %-8s %s%s", a->volume, state_of(a), attached_place(a),
	       attachment_is_direct(a) ? " (direct)" : "");
	if (!a->running)
		printf("  (its helper is not running; attach it again or detach it)\n");
	else if (attachment_waits_for_space(a))
		printf("  by %s; %s\n", a->site, a->waiting_for_space);
	else if (a->state == REMOTE_SERVED && a->path[0] != '\0')
		printf("  by %s, path %s\n", a->site, a->path);
	else if (a->state == REMOTE_SERVED)
		printf("  by %s\n", a->site);
	else
		printf("  %s\n", a->reason);
}

static int show_volume_of(const struct ctl *ctl, const char *folder, const char *device)
{
	struct attachment a;

	if (!device_link_owner(folder, device, &a))
		return ctl_fail(ctl, CTL_NOT_FOUND, "not_found", "",
				"no volume is attached as %.140s", device);
	if (ctl->json)
		return ctl_done(ctl, "volume", a.volume);
	puts(a.volume);
	return CTL_DONE;
}

int cmd_attached(struct ctl *ctl, int argc, char **argv)
{
	const char *folder = ATTACHMENT_FOLDER, *device = NULL;
	const struct opt opts[] = {{"--state", &folder}, {"--volume-of", &device}, {NULL}};
	struct attachment a;
	struct json j;
	void *at = NULL;
	int rc = ctl_parse(ctl, argc, argv, opts, 0, 0, NULL);

	if (rc != 0 || (rc = ctl_require_access(ctl, folder)) != 0)
		return rc;
	if (device != NULL)
		return show_volume_of(ctl, folder, device);
	if (ctl->json) {
		json_document(&j, stdout);
		json_array(&j, "attached");
	}
	while (attachment_next(folder, &at, &a)) {
		if (ctl->json)
			show_json(&j, &a);
		else
			show(&a);
	}
	if (ctl->json)
		json_end(&j);
	return CTL_DONE;
}
