/* SPDX-License-Identifier: Apache-2.0 */
/* Events as JSON, for the event file and the dashboard. */
#ifndef TS_WEB_EVENT_JSON_H
#define TS_WEB_EVENT_JSON_H

#include <jansson.h>

struct event;

/* Both return NULL if memory runs out, and replace invalid UTF-8. */
json_t *text_to_json(const char *text);
json_t *event_to_json(const struct event *e);

/* False if `json` is NULL or not an event of a known kind. */
bool event_from_json(json_t *json, struct event *ret);

#endif
