/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/tls/tls_words.c
 * Purpose.     Say what is wrong and where to look, not which function noticed it.
 */
#include "engine/tls/tls_words.h"

#include <openssl/err.h>
#include <openssl/ssl.h>
#include <stdio.h>

#include "engine/base/err.h"

int tls_words(bool shaking, char *text, size_t bytes)
{
	unsigned long code = ERR_peek_error();
	int reason = ERR_GET_REASON(code);

	if (ERR_GET_LIB(code) == ERR_LIB_SSL && reason > SSL_AD_REASON_OFFSET) {
		int alert = reason - SSL_AD_REASON_OFFSET;
		bool cert =
			(alert >= SSL_AD_BAD_CERTIFICATE && alert <= SSL_AD_CERTIFICATE_UNKNOWN) ||
			alert == SSL_AD_UNKNOWN_CA || alert == SSL_AD_ACCESS_DENIED ||
			alert == SSL_AD_CERTIFICATE_REQUIRED;

		snprintf(text, bytes, "the peer rejected %s: %s (see its log)",
			 cert ? "our certificate" : "us", SSL_alert_desc_string_long(alert));
		return cert ? -ERR_PERMISSION : -ERR_PROTOCOL;
	}
	if (reason == SSL_R_PEER_DID_NOT_RETURN_A_CERTIFICATE) {
		snprintf(text, bytes, "the peer presented no certificate");
		return -ERR_PERMISSION;
	}
	if (reason == SSL_R_UNSUPPORTED_PROTOCOL || reason == SSL_R_VERSION_TOO_LOW)
		snprintf(text, bytes, "the peer's TLS version is too old");
	else if (shaking &&
		 (reason == SSL_R_WRONG_VERSION_NUMBER || reason == SSL_R_HTTP_REQUEST ||
		  reason == SSL_R_PACKET_LENGTH_TOO_LONG || reason == SSL_R_BAD_PACKET_LENGTH ||
		  reason == SSL_R_UNEXPECTED_MESSAGE))
		snprintf(text, bytes, "the peer is not using TLS; configure 'tls' at both ends");
	else
		snprintf(text, bytes, "TLS failed: %s",
			 code != 0 && ERR_reason_error_string(code) != NULL
				 ? ERR_reason_error_string(code)
				 : "unknown error");
	return -ERR_PROTOCOL;
}
