/* SPDX-License-Identifier: Apache-2.0 */
/* A move between two stores as text and as JSON. */
#ifndef TS_CTL_STORE_MOVE_SHOW_H
#define TS_CTL_STORE_MOVE_SHOW_H

#include <stdio.h>

#include "proto/admin.pb-c.h"

struct json;
void store_move_json(struct json *j, const Adm__StoreMoveState *m);
void store_move_print(FILE *out, const Adm__StoreMoveState *m); /* one line */

#endif
