/* SPDX-License-Identifier: Apache-2.0 */
/* A move between two stores as text and as JSON, for `status`, `group move` and `store drain`. */
#include <string.h>

#include "engine/base/size.h"
#include "tools/lib/cli/json.h"
#include "tools/lib/cli/store_move_show.h"

void store_move_json(struct json *j, const Adm__StoreMoveState *m)
{
	json_object(j, NULL);
	json_text(j, "name", m->group);
	json_text_or_null(j, "from", m->from);
	json_text_or_null(j, "to", m->to);
	json_text(j, "state", m->state);
	json_bool(j, "blocked", m->blocked);
	json_text_or_null(j, "note", m->note);
	json_fields(j, &m->base, "bytes left_bytes shared_bytes");
	json_close_object(j);
}

void store_move_print(FILE *out, const Adm__StoreMoveState *m)
{
	fprintf(out, "%s: ", m->group);
	if (m->blocked && m->to[0] == '\0')
		fputs("cannot move", out);
	else if (m->state_code == ADM__STORE_MOVE_STAGE__CODE__PLANNED)
		fprintf(out, "would move %s to store %s", SIZE_SHORT(m->bytes), m->to);
	else
		fprintf(out, "moving to store %s (%s)", m->to, m->blocked ? "blocked" : m->state);
	fprintf(out, "%s%s\n", m->note[0] != '\0' ? "; " : "", m->note);
}
