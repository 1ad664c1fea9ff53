/* SPDX-License-Identifier: Apache-2.0 */
/* The members of the real conductor that commands read while they validate a message. */
#ifndef TS_TESTS_FAKE_CONDUCTOR_H
#define TS_TESTS_FAKE_CONDUCTOR_H

#define FAKE_REAL_CONDUCTOR_BYTES (8u << 20) /* mostly untouched */

struct authority;
struct conductor;

void fake_conductor_init(struct conductor *c, struct authority *authority);

#endif
