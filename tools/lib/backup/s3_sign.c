/* SPDX-License-Identifier: Apache-2.0 */
/*
 * AWS Signature Version 4.
 *
 * libcurl can sign requests, but its versions disagree about what they sign: 7.88 takes the query as
 * it is written, and 8.14 turns an encoded plus sign, which continuation tokens contain, into a
 * space.  We build every URL in its canonical form, so signing is only sorting and hashing.
 */
#include <ctype.h>
#include <openssl/crypto.h>
#include <openssl/hmac.h>
#include <openssl/sha.h>

#include "tools/lib/backup/s3.h"

#define LINES_MAX (S3_HEADERS_MAX + 4)
#define PARAMETERS_MAX 8
#define PAYLOAD "UNSIGNED-PAYLOAD"
#define HEX_BYTES (2 * SHA256_DIGEST_LENGTH + 1)

/* Compares the names in "name:value" or "name=value". */
static int compare_names(const void *a, const void *b)
{
	const char *x = *(char *const *)a, *y = *(char *const *)b;
	size_t m = strcspn(x, ":="), n = strcspn(y, ":=");
	int order = strncmp(x, y, m < n ? m : n);

	return order != 0 ? order : (m > n) - (m < n);
}

static void print_query(FILE *out, const struct s3_request *r)
{
	char copy[sizeof(r->query)], *parameters[PARAMETERS_MAX], *rest;
	size_t count = 0;

	COPY(copy, r->query);
	for (char *p = strtok_r(copy, "?&", &rest); p != NULL && count < PARAMETERS_MAX;
	     p = strtok_r(NULL, "&", &rest))
		parameters[count++] = p;
	qsort(parameters, count, sizeof(*parameters), compare_names);
	for (size_t i = 0; i < count; i++)
		fprintf(out, "%s%s", i > 0 ? "&" : "", parameters[i]);
}

static void hash_request(const struct s3_request *r, const char *path, char **lines, size_t count,
			 const char *names, char ret[HEX_BYTES])
{
	char text[sizeof(r->query) + 3 * S3_SECRET_BYTES] = "";
	FILE *out = fmemopen(text, sizeof(text) - 1, "w");
	uint8_t digest[SHA256_DIGEST_LENGTH];

	if (out != NULL) {
		fprintf(out, "%s\n%s\n", r->method, path);
		print_query(out, r);
		for (size_t i = 0; i < count; i++) {
			int name_bytes = (int)strcspn(lines[i], ":");

			fprintf(out, "\n%.*s:%s", name_bytes, lines[i], lines[i] + name_bytes + 2);
		}
		fprintf(out, "\n\n%s\n" PAYLOAD, names);
		fclose(out);
	}
	SHA256((const uint8_t *)text, strlen(text), digest);
	hex_format(digest, sizeof(digest), ret);
	OPENSSL_cleanse(text, sizeof(text));
}

static void sign(const char *secret, const char *const *parts, size_t count, char ret[HEX_BYTES])
{
	uint8_t digest[SHA256_DIGEST_LENGTH] = {0};
	char key[S3_SECRET_BYTES + 4];
	size_t key_bytes;

	FORMAT(key, "AWS4%s", secret);
	key_bytes = strlen(key);
	for (size_t i = 0; i < count; i++) {
		HMAC(EVP_sha256(), key, (int)key_bytes, (const uint8_t *)parts[i], strlen(parts[i]),
		     digest, NULL);
		key_bytes = sizeof(digest);
		memcpy(key, digest, key_bytes);
	}
	hex_format(digest, sizeof(digest), ret);
	OPENSSL_cleanse(key, sizeof(key));
}

struct curl_slist *s3_sign(const struct s3 *s, const struct s3_request *r, const char *path,
			   const struct s3_credentials *keys, int64_t now_s)
{
	const char *region =
		s->bucket.target->region[0] != '\0' ? s->bucket.target->region : "us-east-1";
	char line[S3_SECRET_BYTES + PATH_BYTES], names[PATH_BYTES] = "", scope[2 * NAME_BYTES];
	char time[UTC_BYTES], day[UTC_BYTES], hex[HEX_BYTES], *lines[LINES_MAX];
	struct curl_slist *headers = curl_slist_append(NULL, "x-amz-content-sha256: " PAYLOAD);
	size_t count = 0;

	FORMAT(day, "%.8s", utc_format(now_s, true, time));
	FORMAT(line, "host: %s", s->host);
	headers = curl_slist_append(headers, line);
	FORMAT(line, "x-amz-date: %s", time);
	headers = curl_slist_append(headers, line);
	FORMAT(line, "x-amz-security-token: %s", keys->token);
	if (keys->token[0] != '\0')
		headers = curl_slist_append(headers, line);
	for (size_t i = 0; i < r->header_count; i++)
		headers = curl_slist_append(headers, r->headers[i]);
	for (struct curl_slist *h = headers; h != NULL; h = h->next)
		if (islower((unsigned char)h->data[0]))
			lines[count++] = h->data;
	qsort(lines, count, sizeof(*lines), compare_names);
	for (size_t i = 0; i < count; i++)
		format_into(names + strlen(names), sizeof(names) - strlen(names), "%s%.*s",
			    i > 0 ? ";" : "", (int)strcspn(lines[i], ":"), lines[i]);
	hash_request(r, path, lines, count, names, hex);
	FORMAT(scope, "%s/%s/s3/aws4_request", day, region);
	FORMAT(line, "AWS4-HMAC-SHA256\n%s\n%s\n%s", time, scope, hex);
	sign(keys->secret_key, (const char *[]){day, region, "s3", "aws4_request", line}, 5, hex);
	FORMAT(line,
	       "Authorization: AWS4-HMAC-SHA256 Credential=%s/%s, SignedHeaders=%s, Signature=%s",
	       keys->access_key, scope, names, hex);
	return curl_slist_append(headers, line);
}
