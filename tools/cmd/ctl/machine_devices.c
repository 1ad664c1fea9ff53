/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A site's stores, and the names of their disks.
 *
 * A kernel name such as /dev/sdb can lead to another disk after a reboot, so a configuration gets the disk's link in
 * /dev/disk/by-id.  The machine's record keeps the name that was typed, as the set "devices" of words TYPED=LINK.  That
 * name still identifies a disk that has died, and it is the default for another machine, where the link means nothing.
 * The install.sh of a directory cannot write that record, and leaves those words in comments of the configuration.
 */
#include "tools/cmd/ctl/machine.h"

json_t *site_status(struct session *s, struct machine *m)
{
	json_t *status = cluster_run(s, m, WORDS("status", "--no-cluster"), NULL);

	return status == NULL && json_object_get(s->refusal, "store") != NULL ? s->refusal : status;
}

json_t *site_stores(struct session *s, const json_t *status)
{
	json_t *stores = json_object_get(status, "stores");

	return stores != NULL
		       ? stores
		       : session_keep(s, json_pack("[O*]", json_object_get(status, "store")));
}

const json_t *site_working_store(struct session *s, const json_t *status, const char *path)
{
	EACH(store, site_stores(s, status))
	{
		if ((path == NULL || same_text(member_text(store, "path"), path)) &&
		    words_have("ok degraded", member_text(store, "state")))
			return store;
	}
	return NULL;
}

bool site_has_working_copy(struct session *s, const json_t *status, const char *group)
{
	const json_t *own = item_named(json_object_get(status, "groups"), group);

	return own != NULL && site_working_store(s, status, member_text(own, "store")) != NULL;
}

json_t *site_listed_stores(struct session *s, const struct machine *m)
{
	json_t *listed = json_object_get(m->config, "stores");

	return yaml_list(s, listed != NULL ? listed : json_object_get(m->config, "store"));
}

bool path_is_device(const char *path)
{
	return starts_with(path, "/dev/") && !starts_with(path, "/dev/shm/");
}

void machine_take_config(struct session *s, struct machine *m, const char *text)
{
	static const char mark[] = "\n# Typed as ";

	m->config = yaml_tree(s, text);
	m->installed_devices = "";
	while ((text = strstr(text, mark)) != NULL) {
		text += strlen(mark);
		m->installed_devices =
			words_plus(s, m->installed_devices,
				   TEXT(s, "%.*s", (int)strcspn(text, " \r\n"), text));
	}
}

static const char *known_devices(struct session *s, const struct machine *m)
{
	return TEXT(s, "%s %s", member_text(m->record, "devices"),
		    m->installed_devices != NULL ? m->installed_devices : "");
}

/* The other half of the first word that has `name` as its link, or else as its typed name; or "". */
static const char *recorded(struct session *s, const struct machine *m, const char *name,
			    bool is_link)
{
	EACH_WORD(s, word, known_devices(s, m))
	{
		const char *typed = TEXT(s, "%.*s", (int)strcspn(word, "="), word),
			   *link = word + strlen(typed) + (word[strlen(typed)] != '\0');

		if (same_text(is_link ? link : typed, name))
			return is_link ? typed : link;
	}
	return "";
}

const char *device_typed_name(struct session *s, const char *path)
{
	EACH_MACHINE(s, m)
	{
		if (recorded(s, m, path, true)[0] != '\0')
			return recorded(s, m, path, true);
	}
	return path;
}

const char *device_recorded_name(struct session *s, const struct machine *m, const char *typed)
{
	return recorded(s, m, typed, false);
}

const char *device_stable_name(struct session *s, struct machine *m, const char *path,
			       const char *listed)
{
	const char *name;

	if (!path_is_device(path) || s->output != NULL)
		return path;
	if (remote_run(s, m,
		       &(struct remote_call){"name_device", "look for the disk",
					     WORDS("path", path, "listed", listed)}) < 0)
		return NULL;
	name = remote_fact(s, "name");
	if (name[0] != '\0' && !same_text(name, path) && strpbrk(path, "= \t") == NULL)
		m->typed_devices = TEXT(s, "%s=%s %s", path, name,
					m->typed_devices != NULL ? m->typed_devices : "");
	return name;
}

int machine_remember_stores(struct session *s, struct machine *m, const char *stores)
{
	const char *devices = "";

	EACH_WORD(s, word,
		  TEXT(s, "%s %s", known_devices(s, m),
		       m->typed_devices != NULL ? m->typed_devices : ""))
	{
		const char *link = strchr(word, '=');

		/* A disk keeps its first name. */
		if (link != NULL && strstr(stores, TEXT(s, " %s\n", link + 1)) != NULL &&
		    strstr(TEXT(s, "%s ", devices), TEXT(s, "%s ", link)) == NULL)
			devices = words_plus(s, devices, word);
	}
	return machine_remember(s, m, WORDS("stores", stores, "devices", devices));
}
