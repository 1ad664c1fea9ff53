/* SPDX-License-Identifier: Apache-2.0 */
/* The holders in a daemon's description of a volume. */
#ifndef TS_CLIENT_HOLDER_LIST_H
#define TS_CLIENT_HOLDER_LIST_H

#include <string.h>

#include "proto/admin.pb-c.h"

/* NULL after the last. */
static inline Adm__Holder *object_holder(const Adm__Object *volume, size_t index)
{
	return index < volume->n_holders ? volume->holders[index] : NULL;
}

/* NULL if the node does not hold the volume. */
static inline Adm__Holder *object_holder_named(const Adm__Object *volume, const char *node)
{
	Adm__Holder *holder;

	for (size_t i = 0; (holder = object_holder(volume, i)) != NULL; i++)
		if (strcmp(holder->node, node) == 0)
			break;
	return holder;
}

#endif
