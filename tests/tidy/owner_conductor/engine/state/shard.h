/* SPDX-License-Identifier: Apache-2.0 */
struct conductor {
	/* Written by engine/state. */
	int started, stopping;
};
