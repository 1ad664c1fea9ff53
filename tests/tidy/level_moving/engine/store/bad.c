/* SPDX-License-Identifier: Apache-2.0 */
bool accepts(const struct site *s)
{
	return level_at_least(peer_of(s, 1)->level, LEVEL_NEW_FEATURE) &&
	       level_at_least(s->level, LEVEL_CURRENT);
}
