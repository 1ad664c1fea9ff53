/* SPDX-License-Identifier: Apache-2.0 */
extern void node_wake(void);
