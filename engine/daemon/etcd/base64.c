/* SPDX-License-Identifier: Apache-2.0 */
/* engine/daemon/etcd/base64.c */
#include "engine/daemon/etcd/base64.h"

#include <limits.h>
#include <openssl/evp.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "engine/base/err.h"

char *base64_encode(const void *data, size_t bytes)
{
	uint8_t *text = bytes <= INT_MAX / 2 ? malloc((bytes + 2) / 3 * 4 + 1) : NULL;

	if (text != NULL)
		EVP_EncodeBlock(text, data, (int)bytes);
	return (char *)text;
}

/* OpenSSL tolerates spaces and stray bits, so the result must encode to the same text. */
int base64_decode(const char *text, size_t text_bytes, char **ret, size_t *ret_bytes)
{
	char *out = text_bytes <= INT_MAX / 2 ? calloc(1, text_bytes + 1) : NULL, *again;
	int n = out != NULL ? EVP_DecodeBlock((uint8_t *)out, (const uint8_t *)text, (int)text_bytes) : 0;
	int rc = 0;

	for (size_t i = 1; i <= 2 && n > 0 && text[text_bytes - i] == '='; i++)
		n--;
	again = out != NULL ? base64_encode(out, n > 0 ? (size_t)n : 0) : NULL;
	if (again == NULL)
		rc = -ERR_NOMEM;
	else if (strlen(again) != text_bytes || memcmp(again, text, text_bytes) != 0)
		rc = -ERR_CORRUPT;
	free(again);
	if (rc < 0) {
		free(out);
		return rc;
	}
	*ret = out;
	*ret_bytes = (size_t)n;
	return 0;
}
