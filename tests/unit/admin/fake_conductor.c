/* SPDX-License-Identifier: Apache-2.0 */
/* The stand-in of fake_rooms.h begins with room for the real structure, which only this file sees. */
#include "tests/unit/admin/fake_conductor.h"

#include "engine/base/log.h"
#include "engine/shard/state/shard.h"

static_assert(sizeof(struct conductor) <= FAKE_REAL_CONDUCTOR_BYTES, "the real one fits");

void fake_conductor_init(struct conductor *c, struct authority *authority)
{
	static struct log silent;
	static struct env env = {.log = &silent};

	c->env = &env;
	c->o.site = 1;
	c->o.site_count = 2;
	c->site.sites[0] = (struct conductor_site){.id = 1, .name = "east"};
	c->site.sites[1] = (struct conductor_site){.id = 2, .name = "west"};
	c->site.authority = authority;
}
