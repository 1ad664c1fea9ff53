/* SPDX-License-Identifier: Apache-2.0 */
/* What the commands for labeled objects share: arguments, requests and output. */
#ifndef TS_CTL_OBJECTS_H
#define TS_CTL_OBJECTS_H

#include "proto/label_terms.h"
#include "tools/lib/cli/client.h"
#include "tools/lib/cli/json.h"

/* Functions that return an int give 0, or an exit code after reporting the error. */

/* GROUP, GROUP/VOLUME, GROUP@SNAPSHOT or GROUP/VOLUME@SNAPSHOT; absent parts are "". */
struct object_name {
	char group[NAME_BYTES_MAX + 1], volume[NAME_BYTES_MAX + 1], snapshot[NAME_BYTES_MAX + 1];
};
int object_name_parse(const struct ctl *ctl, const char *text, struct object_name *ret);

/* cmd_clients.c: ": " and the first client of a live volume, or "" if none is known. */
void clients_describe_volume(const struct ctl *ctl, const struct object_name *volume, char *ret,
			     size_t bytes);

/* cmd_clients.c: names the plain clients that cannot write any more.  `volume` "": of all volumes. */
void clients_note_displaced(const struct ctl *ctl, const char *group, const char *volume);

/* These lists start zeroed and point into the command line. */
struct label_args {
	Adm__Label items[CTL_VALUES_MAX], *list[CTL_VALUES_MAX];
	char keys[CTL_VALUES_MAX][LABEL_KEY_BYTES_MAX + 1];
	size_t count;
};
int label_args_add(const struct ctl *ctl, struct label_args *labels, const char *text);
int label_args_take(const struct ctl *ctl, struct label_args *labels); /* every --label */

struct condition_args {
	Adm__LabelMatch items[LABEL_TESTS_MAX], *list[LABEL_TESTS_MAX];
	char keys[LABEL_TESTS_MAX][LABEL_KEY_BYTES_MAX + 1];
	size_t count;
};
int condition_args_take(const struct ctl *ctl, const char *option,
			struct condition_args *conditions);

/* The objects of one or more answers.  It starts zeroed. */
struct objects {
	Adm__Object **list;
	size_t count;
};
int objects_list(const struct ctl *ctl, Adm__ObjectList *query, struct objects *o); /* all pages */
int objects_change(const struct ctl *ctl, Adm__Request *request, struct objects *o);

typedef void object_printer(const Adm__Object *m);
/* Send a change.  Print its object as JSON, or with `print`, or just "done" if that is NULL. */
int object_change(const struct ctl *ctl, Adm__Request *request, object_printer *print);
void objects_print(const struct ctl *ctl, const struct objects *o, object_printer *print);
void object_print_name(const Adm__Object *m);
void object_json(struct json *j, const Adm__Object *m); /* the members of an open JSON object */

#endif
