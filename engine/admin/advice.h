/* SPDX-License-Identifier: Apache-2.0 */
/* Advice for causes that a group's state alone does not identify; see advice.c. */
#ifndef TS_ADMIN_ADVICE_H
#define TS_ADMIN_ADVICE_H

#include "engine/admin/outlook.h"

#define ADVICE_BYTES 512u

/* False: the general advice for the state applies (outlook_advice). */
bool advice_specific(const struct outlook *o, const struct conductor *c, char ret[ADVICE_BYTES]);

#endif
