/* SPDX-License-Identifier: Apache-2.0 */
/* AES-256-GCM with OpenSSL. */
#include "tools/lib/common/envelope.h"

#include <openssl/evp.h>
#include <string.h>

bool envelope_cipher(struct envelope e, bool encrypt)
{
	static const uint8_t nonce[12];
	EVP_CIPHER_CTX *c = EVP_CIPHER_CTX_new();
	int n;
	bool ok =
		c != NULL &&
		EVP_CipherInit_ex(c, EVP_aes_256_gcm(), NULL, e.key, nonce, encrypt) == 1 &&
		EVP_CipherUpdate(c, NULL, &n, e.header, (int)e.header_bytes) == 1 &&
		EVP_CipherUpdate(c, NULL, &n, (const uint8_t *)e.name, (int)strlen(e.name)) == 1 &&
		EVP_CipherUpdate(c, e.body, &n, e.body, (int)e.body_bytes) == 1 &&
		(encrypt ||
		 EVP_CIPHER_CTX_ctrl(c, EVP_CTRL_GCM_SET_TAG, ENVELOPE_TAG_BYTES, e.tag) == 1) &&
		EVP_CipherFinal_ex(c, e.body + n, &n) == 1 &&
		(!encrypt ||
		 EVP_CIPHER_CTX_ctrl(c, EVP_CTRL_GCM_GET_TAG, ENVELOPE_TAG_BYTES, e.tag) == 1);

	EVP_CIPHER_CTX_free(c);
	return ok;
}
