/* SPDX-License-Identifier: Apache-2.0 */
/* The encryption that backups and captured applications share. */
#ifndef TS_COMMON_ENVELOPE_H
#define TS_COMMON_ENVELOPE_H

#include <stddef.h>
#include <stdint.h>

#define ENVELOPE_TAG_BYTES 16

struct envelope {
	const uint8_t *key; /* 32 bytes that encrypt nothing else, because the nonce is zero */
	const void *header; /* authenticated, like the name, but not encrypted */
	size_t header_bytes;
	const char *name;
	uint8_t *body;
	size_t body_bytes;
	uint8_t *tag; /* written when encrypting, and checked when decrypting */
};

/* AES-256-GCM in place.  After a failure, the body must not be used. */
bool envelope_cipher(struct envelope e, bool encrypt);

#endif
