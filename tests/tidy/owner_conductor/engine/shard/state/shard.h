/* SPDX-License-Identifier: Apache-2.0 */
struct conductor {
	/* Written by engine/shard/state. */
	int started, stopping;
};
