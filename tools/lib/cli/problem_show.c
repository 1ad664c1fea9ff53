/* SPDX-License-Identifier: Apache-2.0 */
/* Problems have the same keys in the output of every command. */
#include "tools/lib/cli/problem_show.h"

#include <string.h>

#include "proto/admin/codes.h"

void problems_json(struct json *j, size_t count, Adm__Problem *const *list)
{
	char word[CODE_WORD_BYTES];

	json_array(j, "problems");
	for (size_t i = 0; i < count; i++) {
		json_object(j, NULL);
		json_fields(j, &list[i]->base, "cause text advice");
		json_text(j, "severity",
			  code_word(&adm__problem__severity__descriptor, list[i]->severity, word));
		json_text_or_null(j, "site", list[i]->site);
		json_text_or_null(j, "evidence", list[i]->evidence);
		json_words(j, "remedies", list[i]->remedies);
		json_text_or_null(j, "remedy_site", list[i]->remedy_site);
		json_fields(j, &list[i]->base, "remedy_bytes");
		json_close_object(j);
	}
	json_close_array(j);
}

bool problem_is_of_disk(const Adm__Problem *p)
{
	return strcmp(p->cause, "peer-store-down") == 0 || strcmp(p->cause, "store-failed") == 0 ||
	       strcmp(p->cause, "store-unavailable") == 0 ||
	       strcmp(p->cause, "store-timed-out") == 0;
}

size_t problem_count_alike(const Adm__Group *const *groups, size_t count, size_t index,
			   const Adm__Problem *p)
{
	size_t alike = 0;

	if (!problem_is_of_disk(p))
		return 1;
	for (size_t i = 0; i < count; i++) {
		for (size_t k = 0; k < groups[i]->n_problems; k++) {
			const Adm__Problem *other = groups[i]->problems[k];

			if (strcmp(other->text, p->text) != 0 ||
			    strcmp(other->evidence, p->evidence) != 0)
				continue;
			if (i < index)
				return 0;
			alike++;
		}
	}
	return alike;
}
