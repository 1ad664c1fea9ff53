/* SPDX-License-Identifier: Apache-2.0 */
/* The syntax of a condition on a label: KEY, !KEY, KEY=VALUE or KEY!=VALUE. */
#ifndef TS_CTL_LABEL_CONDITION_H
#define TS_CTL_LABEL_CONDITION_H

#include <string.h>

#include "proto/admin.pb-c.h"

/* Sets the test and the value of `m`, and returns where the key is in `text`. */
static inline const char *label_condition_split(const char *text, Adm__LabelMatch *m,
						size_t *ret_key_bytes)
{
	const char *equals = strchr(text, '=');
	bool negated = equals == NULL ? text[0] == '!' : equals > text && equals[-1] == '!';

	if (equals == NULL) {
		m->test =
			negated ? ADM__LABEL_MATCH__TEST__ABSENT : ADM__LABEL_MATCH__TEST__PRESENT;
		*ret_key_bytes = strlen(text + negated);
		return text + negated;
	}
	m->test = negated ? ADM__LABEL_MATCH__TEST__NOT_EQUAL : ADM__LABEL_MATCH__TEST__EQUAL;
	m->value = (char *)equals + 1;
	*ret_key_bytes = (size_t)(equals - text) - negated;
	return text;
}

#endif
