/* SPDX-License-Identifier: Apache-2.0 */
struct group {
	/* Written by engine/shard/state. */
	int epoch;
};
