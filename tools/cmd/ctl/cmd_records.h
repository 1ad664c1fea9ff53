/* SPDX-License-Identifier: Apache-2.0 */
/* The output of `settings list --records`. */
#ifndef TS_CTL_CMD_RECORDS_H
#define TS_CTL_CMD_RECORDS_H

#include "proto/settings.h"

void records_print(const Adm__Settings *r);

#endif
