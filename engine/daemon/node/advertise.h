/* SPDX-License-Identifier: Apache-2.0 */
/* The addresses that a site announces to clients. */
#ifndef TS_NODE_ADVERTISE_H
#define TS_NODE_ADVERTISE_H

#include "engine/config/config.h"
#include "proto/endpoints.h"

void advertised_endpoints(const struct config *c, struct site_endpoints *ret);

#endif
