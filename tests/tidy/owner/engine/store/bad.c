/* SPDX-License-Identifier: Apache-2.0 */
void bad(struct group *g)
{
	g->epoch++;
}
