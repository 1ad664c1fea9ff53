/* SPDX-License-Identifier: Apache-2.0 */
void other(struct copy *c)
{
	c->started = 1;
}

void bad(struct group *g)
{
	g->c->started = 1;
}
