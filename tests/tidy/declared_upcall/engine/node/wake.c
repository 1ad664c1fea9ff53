/* SPDX-License-Identifier: Apache-2.0 */
void node_wake(void)
{
}
