/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The requests for the cluster's settings.
 *
 * A listing, which any viewer can ask for, has the names of secret fields but not their values.  Only
 * setting_read returns those.  Values are bytes, which an audit event never repeats.
 */
#include "engine/daemon/admin/settings.h"

#include "engine/base/err.h"
#include "engine/daemon/admin/server_state.h"
#include "engine/daemon/admin/session.h"
#include "proto/admin/frame.h"
#include "proto/deleted.h"
#include "proto/settings.h"

static struct settings_port *port_of(struct session *s)
{
	if (s->server->o.settings == NULL)
		session_refuse(s, -ERR_UNSUPPORTED, "", "this process has no cluster settings");
	return s->server->o.settings;
}

uint32_t settings_keep_deleted_s(const struct admin_server *server)
{
	struct settings_port *port = server->o.settings;
	uint32_t seconds;

	if (port == NULL)
		return server->o.keep_deleted_s;
	return setting_seconds(setting_find(port->get(port), SETTING_KEEP_DELETED), &seconds)
		       ? seconds
		       : KEEP_DELETED_UNSET;
}

static void answer(struct session *s, Adm__Settings *settings)
{
	Adm__Response response = ADM__RESPONSE__INIT;

	response.id = s->id;
	response.body_case = ADM__RESPONSE__BODY_SETTINGS;
	response.settings = settings;
	session_answer(s, &response);
}

void serve_setting_change(struct session *s, const Adm__SettingChange *m, uint32_t timeout_ms)
{
	struct settings_port *port = port_of(s);
	char cause[SETTINGS_CAUSE_BYTES] = "the request names none";
	int rc;

	if (port == NULL)
		return;
	rc = m->setting != NULL ? port->change(port, m, cause) : -ERR_INVALID;
	s->unchanged = rc > 0;
	if (rc < 0)
		session_refuse(s, rc, "", "cannot change the cluster's settings: %s", cause);
	else
		command_done(s);
}

void serve_setting_read(struct session *s, const Adm__SettingQuery *m, uint32_t timeout_ms)
{
	struct settings_port *port = port_of(s);
	Adm__Settings reply = ADM__SETTINGS__INIT;
	Adm__Setting *found;

	if (port == NULL)
		return;
	found = setting_find(port->get(port), m->name);
	reply.settings = &found;
	reply.n_settings = found != NULL;
	s->unchanged = true; /* it is audited like a change */
	answer(s, &reply);
}

struct public_setting {
	Adm__Setting setting;
	Adm__SettingField fields[SETTING_FIELDS_MAX], *pointers[SETTING_FIELDS_MAX];
};

static Adm__Setting *without_secrets(const Adm__Setting *from, struct public_setting *to)
{
	adm__setting__init(&to->setting);
	to->setting.name = from->name;
	to->setting.version = from->version;
	to->setting.fields = to->pointers;
	for (size_t i = 0; i < from->n_fields; i++) {
		adm__setting_field__init(&to->fields[i]);
		to->fields[i].name = from->fields[i]->name;
		if (!setting_field_is_secret(from->fields[i]->name))
			to->fields[i].value = from->fields[i]->value;
		to->pointers[to->setting.n_fields++] = &to->fields[i];
	}
	return &to->setting;
}

void serve_setting_list(struct session *s, const Adm__SettingQuery *m, uint32_t timeout_ms)
{
	Adm__SettingsSite sites[CLUSTER_SITES_MAX], *pointers[CLUSTER_SITES_MAX];
	struct settings_port *port = port_of(s);
	Adm__Settings reply = ADM__SETTINGS__INIT;
	struct public_setting *copies;
	const Adm__Settings *all;
	struct arena arena;

	if (port == NULL)
		return;
	all = port->get(port);
	reply.sites = pointers;
	reply.n_sites = m->with_sites ? port->sites(port, sites) : 0;
	for (size_t i = 0; i < reply.n_sites; i++)
		pointers[i] = &sites[i];
	arena_init(&arena, FRAME_ARENA_BYTES);
	copies = arena_take(&arena, (all->n_settings + 1) * sizeof(*copies));
	reply.settings = arena_take(&arena, (all->n_settings + 1) * sizeof(void *));
	if (copies == NULL || reply.settings == NULL) {
		session_refuse(s, -ERR_NOMEM, "", "cannot list the settings: out of memory");
	} else if (m->with_sites && reply.n_sites == 0) {
		session_refuse(s, -ERR_SUSPENDED, "Ask another site with --on.",
			       "cannot tell which sites have the settings: no store is available");
	} else {
		for (size_t i = 0; i < all->n_settings; i++)
			if (setting_is(all->settings[i], m->name))
				reply.settings[reply.n_settings++] =
					without_secrets(all->settings[i], &copies[i]);
		answer(s, &reply);
	}
	arena_fini(&arena);
}
