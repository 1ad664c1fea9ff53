/* SPDX-License-Identifier: Apache-2.0 */
/*
 * `settings list --records` and `settings record`.
 *
 * They carry the records of machines without judging them, so that machine_records.c can also run them on a site.
 */
#include "tools/cmd/ctl/cmd_records.h"

#include "tools/cmd/ctl/commands.h"
#include "tools/lib/cli/setting_change.h"
#include "tools/lib/common/util.h"

/* A document that is no text is left out. */
void records_print(const Adm__Settings *r)
{
	json_t *records = json_array(), *answer = json_pack("{so}", "records", records);

	for (size_t i = 0; i < r->n_settings; i++) {
		const Adm__Setting *s = r->settings[i];
		ProtobufCBinaryData value =
			setting_field(s, setting_is_record(s) ? "document" : "crl");

		if (value.len != 0 && memchr(value.data, 0, value.len) == NULL)
			json_array_append_new(records,
					      json_pack("{ss ss% sb}", "name", s->name, "document",
							value.data, value.len, "withdrawn",
							setting_is_withdrawn(s)));
	}
	json_dumpf(answer, stdout, 0);
	putchar('\n');
	json_decref(answer);
}

int cmd_settings_record(struct ctl *ctl, int argc, char **argv)
{
	struct setting_draft *drafts = NULL;
	const char *path, *name;
	json_t *changes, *document;
	struct ts_error error;
	size_t count = 0;
	int rc = ctl_parse(ctl, argc, argv, NULL, 1, 1, &path);

	if (rc != 0)
		return rc;
	changes = document_load(path, &error);
	if (changes == NULL)
		return ctl_fail(ctl, CTL_FAILED, error.code, "", "%s", error.message);
	json_object_foreach(changes, name, document)
	{
		if (!json_is_string(document) ||
		    !setting_is_record(&(Adm__Setting){.name = (char *)name}))
			break;
		*APPEND(drafts, count) = (struct setting_draft){name, .skips_down = true};
		setting_add_text(&drafts[count - 1], "document", json_string_value(document));
	}
	if (count == 0 || count != json_object_size(changes))
		rc = ctl_fail(
			ctl, CTL_FAILED, "invalid", "",
			"cannot read %s: expected an object with texts under keys such as machine.east",
			path);
	else
		rc = setting_store_all(ctl, drafts, count);
	free(drafts);
	json_decref(changes);
	return rc != 0 ? rc : ctl_done(ctl, NULL, NULL);
}
