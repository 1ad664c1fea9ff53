/* SPDX-License-Identifier: Apache-2.0 */
/* Services as text and as JSON. */
#ifndef TS_CTL_SERVICE_SHOW_H
#define TS_CTL_SERVICE_SHOW_H

#include <stdio.h>

#include "proto/admin.pb-c.h"

struct json;

/* `key` is NULL in an array. */
void service_json(struct json *j, const char *key, const char *group, const Adm__Service *s);
void services_json(struct json *j, const Adm__Group *g);

/* The result of a command.  `s` is NULL after the removal of the last machine. */
void service_print_result(bool as_json, const char *group, const char *name, const Adm__Service *s);
void services_print(FILE *out, const Adm__Group *g); /* each as an indented line */

#define SERVICE_HEADINGS "SERVICE\tSTATE\tMACHINE\tSINCE\tSTANDBY\n"
void service_print_row(FILE *rows, const char *group, const Adm__Service *s);

#endif
