/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A set of cluster settings, and the merge of two.
 *
 * The versions of one setting are totally ordered, so a merge is commutative, associative and
 * idempotent, and equal sets have equal encodings.  Settings of unknown kinds are kept and passed on.
 */
#include "engine/daemon/settings/setting_set.h"

#include <stdlib.h>

#include "engine/base/err.h"
#include "engine/base/size.h"

bool setting_is_well_formed(const Adm__Setting *s)
{
	size_t kind = strspn(s->name, "abcdefghijklmnopqrstuvwxyz");

	for (size_t i = 0; i < s->n_fields; i++)
		if (!name_is_valid(s->fields[i]->name))
			return false;
	return s->n_fields <= SETTING_FIELDS_MAX && s->version < INT64_MAX && kind != 0 &&
	       strlen(s->name) < SETTING_NAME_BYTES &&
	       (s->name[kind] == '\0' ||
		(s->name[kind] == '.' && name_is_valid(s->name + kind + 1)));
}

void setting_set_free(struct setting_set *set)
{
	adm__settings__free_unpacked(set->list, NULL);
	free(set->image.data);
	*set = (struct setting_set){0};
}

static bool is_well_formed(const Adm__Settings *list)
{
	for (size_t i = 0; i < list->n_settings; i++)
		if (!setting_is_well_formed(list->settings[i]) ||
		    (i > 0 && strcmp(list->settings[i - 1]->name, list->settings[i]->name) >= 0))
			return false;
	return true;
}

int setting_set_decode(const void *data, uint32_t bytes, struct setting_set *ret)
{
	*ret = (struct setting_set){.image = {malloc(bytes + 1), bytes}};
	if (ret->image.data == NULL)
		return -ERR_NOMEM;
	memcpy(ret->image.data, data, bytes);
	ret->list = adm__settings__unpack(NULL, bytes, data);
	if (ret->list != NULL && is_well_formed(ret->list))
		return 0;
	setting_set_free(ret);
	return -ERR_CORRUPT;
}

size_t setting_set_part_bytes(const struct setting_set *set, bool records)
{
	Adm__Settings one = ADM__SETTINGS__INIT;
	size_t bytes = 0;

	one.n_settings = 1;
	for (size_t i = 0; i < set->list->n_settings; i++) {
		one.settings = &set->list->settings[i];
		if (setting_is_record(set->list->settings[i]) == records)
			bytes += adm__settings__get_packed_size(&one);
	}
	return bytes;
}

static int compare_numbers(uint64_t a, uint64_t b)
{
	return (a > b) - (a < b);
}

int setting_compare_fields(const Adm__Setting *a, const Adm__Setting *b)
{
	int order = compare_numbers(a->n_fields, b->n_fields);

	for (size_t i = 0; order == 0 && i < a->n_fields; i++) {
		const Adm__SettingField *x = a->fields[i], *y = b->fields[i];

		order = strcmp(x->name, y->name);
		if (order == 0)
			order = compare_numbers(x->value.len, y->value.len);
		if (order == 0 && x->value.len != 0)
			order = memcmp(x->value.data, y->value.data, x->value.len);
	}
	return order;
}

struct pem_text setting_crl(const Adm__Setting *s)
{
	ProtobufCBinaryData value = setting_field(s, "crl");

	return (struct pem_text){value.data, value.len};
}

bool setting_is_trusted_crl(const Adm__Setting *s, struct pem_text cas)
{
	char issuer[CRL_ISSUER_BYTES];

	return setting_is(s, SETTING_CRL) && crl_check(setting_crl(s), cas, issuer) == NULL &&
	       strcmp(s->name + strlen(SETTING_CRL), issuer) == 0;
}

static Adm__Setting *newer_of(Adm__Setting *a, Adm__Setting *b, struct pem_text cas)
{
	int content = setting_compare_fields(a, b), order = 0;

	if (content != 0 && setting_is(a, SETTING_CRL)) {
		order = setting_is_trusted_crl(a, cas) - setting_is_trusted_crl(b, cas);
		if (order == 0)
			order = crl_compare(setting_crl(a), setting_crl(b));
	}
	if (order == 0)
		order = compare_numbers(a->version, b->version);
	return (order != 0 ? order : content) >= 0 ? a : b;
}

int setting_set_merge(const Adm__Settings *a, const Adm__Settings *b, struct pem_text cas,
		      struct setting_set *ret)
{
	Adm__Settings all = ADM__SETTINGS__INIT;
	uint8_t *packed;
	int rc;

	all.settings = calloc(a->n_settings + b->n_settings + 1, sizeof(void *));
	if (all.settings == NULL)
		return -ERR_NOMEM;
	for (size_t i = 0, k = 0; i < a->n_settings || k < b->n_settings;) {
		int order = i == a->n_settings ? 1
			    : k == b->n_settings
				    ? -1
				    : strcmp(a->settings[i]->name, b->settings[k]->name);

		all.settings[all.n_settings++] =
			order < 0   ? a->settings[i++]
			: order > 0 ? b->settings[k++]
				    : newer_of(a->settings[i++], b->settings[k++], cas);
	}
	packed = malloc(adm__settings__get_packed_size(&all) + 1);
	rc = packed != NULL
		     ? setting_set_decode(packed, (uint32_t)adm__settings__pack(&all, packed), ret)
		     : -ERR_NOMEM;
	free(packed);
	free((void *)all.settings);
	return rc;
}
