/* SPDX-License-Identifier: Apache-2.0 */
/* The codes of proto/admin_codes.proto, for the daemon and the client library. */
#ifndef TS_ADMIN_CODES_H
#define TS_ADMIN_CODES_H

#include "proto/admin.pb-c.h"

#define CODE_WORD_BYTES 32

/* 0 if the word is unknown. */
unsigned code_of_word(const ProtobufCEnumDescriptor *type, const char *word);
/* Returns `ret`, which is "unknown" for 0. */
const char *code_word(const ProtobufCEnumDescriptor *type, unsigned code,
		      char ret[CODE_WORD_BYTES]);
/* Set the codes of a status from its strings, except for the reasons. */
void codes_fill(Adm__StatusReply *reply);
void codes_fill_group(Adm__Group *g);

#endif
