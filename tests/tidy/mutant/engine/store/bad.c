/* SPDX-License-Identifier: Apache-2.0 */
int bad(int mutant)
{
	return mutant == STORE_MUTANT_NO_FLOOR;
}
