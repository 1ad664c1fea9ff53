/* SPDX-License-Identifier: Apache-2.0 */
struct group {
	/* Written by engine/state. */
	int epoch;
};
