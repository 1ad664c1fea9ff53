/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Changing a setting of the cluster.
 *
 * One site stores the change and passes it on, so this also works on a Unix socket without a
 * certificate.  A site that was revoked or removed would keep the change and its secrets to itself,
 * so the other sites confirm the choice first.  We then poll that site until every connected site has applied the change.
 */
#include "tools/lib/cli/setting_change.h"

#include <poll.h>
#include <stdlib.h>

#include "engine/base/err.h"
#include "engine/os/posix/file.h"
#include "tools/lib/cli/cluster_mode.h"
#include "tools/lib/cli/name_list.h"

#define POLL_MS 50
#define RECONNECT_MS 3000 /* a site that has just started is connected within this time */

void setting_add_text(struct setting_draft *d, const char *field, const char *text)
{
	if (text == NULL || text[0] == '\0')
		return;
	d->fields[d->count].name = field;
	d->fields[d->count++].text = text;
}

void setting_add_file(struct setting_draft *d, const char *field, const char *path)
{
	if (path == NULL || path[0] == '\0')
		return;
	d->fields[d->count].name = field;
	d->fields[d->count++].path = path;
}

static int read_value(const struct ctl *ctl, const char *path, uint8_t *buffer,
		      Adm__SettingField *field)
{
	static const char key_marker[] = "PRIVATE KEY-----";
	int bytes = file_read(path, buffer, SETTINGS_BYTES_MAX);

	if (bytes <= 0)
		return ctl_fail(ctl, bytes == -ERR_NOT_FOUND ? CTL_NOT_FOUND : CTL_FAILED,
				bytes < 0 ? err_admin_code(bytes) : "invalid", "",
				"cannot read %s: %s", path,
				bytes == -ERR_TOO_BIG ? "it is larger than 256 KiB"
				: bytes < 0	      ? err_text(bytes)
						      : "it is empty");
	field->value = (ProtobufCBinaryData){(size_t)bytes, buffer};
	if (!setting_field_is_secret(field->name) &&
	    memmem(buffer, (size_t)bytes, key_marker, strlen(key_marker)) != NULL)
		return ctl_fail(ctl, CTL_FAILED, "invalid", "",
				"cannot distribute %s: it contains a private key", path);
	return 0;
}

static int send_change(struct client *c, const struct setting_draft *d)
{
	Adm__SettingField fields[SETTING_FIELDS_MAX], *pointers[SETTING_FIELDS_MAX];
	const size_t buffer_bytes = (d->count + 1) * SETTINGS_BYTES_MAX;
	Adm__Setting setting = ADM__SETTING__INIT;
	uint8_t *buffer = malloc(buffer_bytes);
	char name[SETTING_NAME_BYTES];
	Adm__Response *response;
	int rc = 0;

	if (buffer == NULL)
		return ctl_fail(c->ctl, CTL_FAILED, "no_memory", "", "out of memory");
	snprintf(name, sizeof(name), "%s%s", d->kind, d->name != NULL ? d->name : "");
	setting.name = name;
	setting.fields = pointers;
	for (size_t i = 0; rc == 0 && i < d->count; i++) {
		const char *text = d->fields[i].text;

		adm__setting_field__init(&fields[i]);
		fields[i].name = (char *)d->fields[i].name;
		pointers[setting.n_fields++] = &fields[i];
		if (text != NULL)
			fields[i].value = (ProtobufCBinaryData){strlen(text), (uint8_t *)text};
		else
			rc = read_value(c->ctl, d->fields[i].path, buffer + i * SETTINGS_BYTES_MAX,
					&fields[i]);
	}
	if (rc == 0)
		rc = client_send(c, REQUEST_OF(SETTING_CHANGE, setting_change, .setting = &setting,
					       .force = d->force));
	explicit_bzero(buffer, buffer_bytes);
	free(buffer);
	return rc != 0 ? rc : client_expect(c, ADM__RESPONSE__BODY_DONE, &response);
}

/* Returns whether waiting may help. */
static bool name_laggards(const Adm__Settings *reply, const struct setting_draft *d,
			  uint64_t began_ms, struct name_list *ret)
{
	bool under_way = false;

	*ret = (struct name_list){0};
	for (size_t i = 0; i < reply->n_sites; i++) {
		const Adm__SettingsSite *site = reply->sites[i];
		bool current = strcmp(site->state, "current") == 0;
		char text[2 * SITE_NAME_BYTES_MAX];

		snprintf(text, sizeof(text), "%s (%s)", site->name, site->state);
		if ((d->revoked != NULL && name_list_has(d->revoked, site->name)) ||
		    (d->skips_down && strcmp(site->state, "down") == 0))
			continue;
		if (!current)
			name_list_add(ret, text);
		under_way |=
			strcmp(site->state, "differs") == 0 || strcmp(site->state, "unknown") == 0;
		under_way |=
			strcmp(site->state, "down") == 0 && ctl_now_ms() < began_ms + RECONNECT_MS;
	}
	return under_way;
}

static int await_sites(struct client *c, const struct setting_draft *d)
{
	uint64_t began_ms = ctl_now_ms(), deadline_ms = began_ms + c->ctl->timeout_ms;
	struct name_list laggards;
	Adm__Response *r;

	do {
		int rc = client_send(c, REQUEST_OF(SETTING_LIST, setting_list, .with_sites = true,
						   .name = (char *)SETTING_WEBHOOK));

		if (rc != 0 || (rc = client_expect(c, ADM__RESPONSE__BODY_SETTINGS, &r)) != 0) {
			ctl_note(
				"the change is stored; 'twinshore settings list' shows which sites have it");
			return rc;
		}
	} while (name_laggards(r->settings, d, began_ms, &laggards) && ctl_now_ms() < deadline_ms &&
		 poll(NULL, 0, POLL_MS) <= 0);
	if (laggards.count == 0)
		return 0;
	return ctl_fail(
		c->ctl, CTL_FAILED, "incomplete",
		strcmp(d->kind, SETTING_CRL) == 0 && d->count != 0
			? "They apply it as soon as they can. If the list revokes a site, give it to the witness too, in tls.crl: until then that site can still vote and take over."
			: "They apply it as soon as they can. Check with 'twinshore settings list'.",
		"the change is stored, but not in effect at %zu of %zu sites: %s", laggards.count,
		r->settings->n_sites, laggards.text);
}

int setting_store(const struct ctl *ctl, const struct setting_draft *d)
{
	return setting_store_all(ctl, d, 1);
}

int setting_store_all(const struct ctl *ctl, const struct setting_draft *drafts, size_t count)
{
	struct ctl pinned = *ctl;
	struct ts_error error;
	struct client c;
	int rc;

	if (cluster_confirm(ctl, drafts->crl, &pinned.on, &error) < 0)
		return client_report(ctl, &error);
	pinned.cluster &= pinned.on == NULL;
	rc = client_open(&c, &pinned);
	for (size_t i = 0; rc == 0 && i < count; i++)
		rc = send_change(&c, &drafts[i]);
	if (rc == 0)
		rc = await_sites(&c, drafts);
	client_close(&c);
	return rc;
}

int setting_list(const struct ctl *ctl, const char *prefix, bool with_sites, Adm__Settings **ret)
{
	Adm__Response *r;
	int rc = client_ask(ctl,
			    REQUEST_OF(SETTING_LIST, setting_list, .name = (char *)prefix,
				       .with_sites = with_sites),
			    ADM__RESPONSE__BODY_SETTINGS, &r);

	*ret = rc == 0 ? r->settings : NULL;
	return rc;
}
