/* SPDX-License-Identifier: Apache-2.0 */
/* A set of cluster settings; see setting_set.c. */
#ifndef TS_SETTINGS_SETTING_SET_H
#define TS_SETTINGS_SETTING_SET_H

#include "engine/base/attr.h"
#include "engine/shard/core/settings_exchange.h"
#include "engine/tls/crl.h"
#include "proto/settings.h"

struct setting_set {
	Adm__Settings *list;	     /* ordered by name */
	struct settings_image image; /* its encoding */
};

/* Copies the data.  -ERR_CORRUPT, -ERR_NOMEM. */
MUST_CHECK int setting_set_decode(const void *data, uint32_t bytes, struct setting_set *ret);
void setting_set_free(struct setting_set *set);
/* The newer of each setting.  `cas` are the certificates that the site trusts.  -ERR_NOMEM. */
MUST_CHECK int setting_set_merge(const Adm__Settings *a, const Adm__Settings *b,
				 struct pem_text cas, struct setting_set *ret);

/* The size of the records of machines, or of the other settings.  Each part has its own limit. */
size_t setting_set_part_bytes(const struct setting_set *set, bool records);

/* Whether its name and those of its fields can be used as file names. */
bool setting_is_well_formed(const Adm__Setting *s);
/* 0 if both have the same fields. */
int setting_compare_fields(const Adm__Setting *a, const Adm__Setting *b);
struct pem_text setting_crl(const Adm__Setting *s);
/* Whether it is a revocation list that one of `cas` has signed, under the name of that issuer. */
bool setting_is_trusted_crl(const Adm__Setting *s, struct pem_text cas);

#endif
