/* SPDX-License-Identifier: Apache-2.0 */
/* Problems have the same keys in the output of every command. */
#include "tools/lib/cli/problem_show.h"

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
		json_close_object(j);
	}
	json_close_array(j);
}
