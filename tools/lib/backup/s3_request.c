/* SPDX-License-Identifier: Apache-2.0 */
/*
 * One S3 request: credentials, signature, transfer and retries.
 *
 * The payload is unsigned, but a signed checksum header covers it.  Every request that we make can be
 * repeated, so network errors, 5xx replies and error documents inside a 200 are retried with
 * exponential backoff.  So are rejected credentials that may be about to be renewed.  A server's
 * Retry-After lengthens the pause.  Repeated 503s get a new connection, which may reach another server.
 */
#include <endian.h>
#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <strings.h>
#include <sys/param.h>

#include "engine/base/assert.h"
#include "engine/base/crc.h"
#include "engine/os/posix/resolver_curl.h"
#include "tools/lib/backup/s3.h"
#include "tools/lib/client/host_names.h"
#include "tools/lib/common/http.h"

#define ATTEMPTS_MAX 10
#define FIRST_BACKOFF_NS (40 * MS_NS) /* doubles; about 30 s in all */
#define RETRY_NS_MAX (180 * SEC_NS)
#define RETRY_AFTER_NS_MAX (300 * SEC_NS) /* in all, for one request */
#define RECONNECT_AFTER 2		  /* replies with 503 */
#define CONNECT_TIMEOUT_S 10L
#define STALL_TIMEOUT_S 60L
#define BUFFER_BYTES (512L << 10)
#define PACED_BUFFER_BYTES (16L << 10)
#define DOCUMENT_BYTES_MAX (4u << 20)
#define BACKOFF_NS_MAX (10 * SEC_NS)
#define RENEWAL_BACKOFF_NS_MAX (2 * SEC_NS)
#define RENEWAL_NS (120 * SEC_NS)     /* for an operation that is under way */
#define FIRST_RENEWAL_NS (5 * SEC_NS) /* for one that has never had valid credentials */

static _Atomic bool was_authorized;

struct attempt {
	struct s3 *s;
	struct s3_request *r;
	struct blob *body; /* r->download, or `document` */
	struct blob document;
	size_t sent_bytes;
	uint64_t position;	 /* in the object, of the next byte that arrives */
	uint64_t retry_after_ns; /* that the last reply asks for */
	uint32_t unavailable;	 /* consecutive replies with 503 */
	struct s3_credentials keys;
	char problem[CURL_ERROR_SIZE];
};

static size_t on_upload(char *out, size_t size, size_t bytes, void *arg)
{
	struct attempt *a = arg;

	if (bytes > a->r->upload->bytes - a->sent_bytes)
		bytes = a->r->upload->bytes - a->sent_bytes;
	bucket_pace(&a->s->bucket, bytes);
	memcpy(out, a->r->upload->data + a->sent_bytes, bytes);
	a->sent_bytes += bytes;
	return bytes;
}

static size_t on_download(char *data, size_t size, size_t bytes, void *arg)
{
	struct attempt *a = arg;
	size_t skip = 0, take = bytes;

	curl_easy_getinfo(a->s->curl, CURLINFO_RESPONSE_CODE, &a->r->status);
	if (a->r->status >= 300)
		a->body = &a->document;
	if (a->body->data == NULL)
		a->body->data = malloc(a->body->capacity);
	if (a->r->ranged && a->r->status < 300) { /* the server may send more than the range */
		if (a->position < a->r->offset)
			skip = MIN(bytes, a->r->offset - a->position);
		take = MIN(bytes - skip, a->body->capacity - a->body->bytes);
	}
	if (a->body->data == NULL || take > a->body->capacity - a->body->bytes)
		return 0;
	bucket_pace(&a->s->bucket, bytes);
	memcpy(a->body->data + a->body->bytes, data + skip, take);
	a->body->bytes += take;
	a->position += bytes;
	return bytes;
}

/* A number of seconds, or a date by the server's clock. */
static uint64_t parse_retry_after(const char *text, int64_t now_s)
{
	char *end;
	int64_t seconds = strtoll(text, &end, 10);

	if (end[strspn(end, " \t")] != '\0')
		seconds = curl_getdate(text, NULL) - now_s;
	return (uint64_t)MIN(MAX(seconds, 0), (int64_t)(RETRY_AFTER_NS_MAX / SEC_NS)) * SEC_NS;
}

static size_t on_header(char *data, size_t size, size_t bytes, void *arg)
{
	static const char name[] = "x-amz-object-lock-retain-until-date:";
	static const char range[] = "content-range: bytes ";
	struct attempt *a = arg;
	char line[128];

	FORMAT(line, "%.*s", (int)bytes, data);
	if (strncasecmp(line, name, strlen(name)) == 0)
		a->body->locked_until_s = utc_parse(line + strlen(name));
	/* Either of these tells a part from the whole: rclone answers 200 to a range. */
	if (starts_with(line, "HTTP/") && strstr(line, " 206") != NULL)
		a->position = a->r->offset;
	if (strncasecmp(line, range, strlen(range)) == 0)
		a->position = strtoull(line + strlen(range), NULL, 10);
	line[strcspn(line, "\r\n")] = '\0';
	if (strncasecmp(line, "date:", 5) == 0 && curl_getdate(line + 5, NULL) > 0)
		a->s->bucket.clock_s = curl_getdate(line + 5, NULL);
	if (strncasecmp(line, "retry-after:", 12) == 0)
		a->retry_after_ns = parse_retry_after(line + 12, a->s->bucket.clock_s);
	return bytes;
}

static struct http_setup set_connection_options(struct attempt *a)
{
	const struct backup_target *t = a->s->bucket.target;
	long buffer_bytes = t->bandwidth_bytes_s != 0 ? PACED_BUFFER_BYTES : BUFFER_BYTES;
	struct http_setup setup = http_prepare(a->s->curl, CONNECT_TIMEOUT_S);

	HTTP_SET(&setup, CURLOPT_PATH_AS_IS, 1L);
	HTTP_SET(&setup, CURLOPT_FORBID_REUSE, (long)(a->unavailable + 1 >= RECONNECT_AFTER));
	HTTP_SET(&setup, CURLOPT_HTTP_VERSION, (long)CURL_HTTP_VERSION_1_1);
	HTTP_SET(&setup, CURLOPT_LOW_SPEED_LIMIT, 64L);
	HTTP_SET(&setup, CURLOPT_LOW_SPEED_TIME, STALL_TIMEOUT_S);
	HTTP_SET(&setup, CURLOPT_BUFFERSIZE, buffer_bytes);
	HTTP_SET(&setup, CURLOPT_UPLOAD_BUFFERSIZE, buffer_bytes);
	HTTP_SET(&setup, CURLOPT_ERRORBUFFER, a->problem);
	HTTP_SET(&setup, CURLOPT_WRITEFUNCTION, on_download);
	HTTP_SET(&setup, CURLOPT_WRITEDATA, a);
	HTTP_SET(&setup, CURLOPT_HEADERFUNCTION, on_header);
	HTTP_SET(&setup, CURLOPT_HEADERDATA, a);
	if (t->ca_file[0] != '\0')
		HTTP_SET(&setup, CURLOPT_CAINFO, t->ca_file);
	return setup;
}

static CURLcode transfer(struct attempt *a)
{
	struct s3_request *r = a->r;
	char text[sizeof(r->query) + 4 * PATH_BYTES];
	CURL *curl = a->s->curl;
	struct http_setup setup = set_connection_options(a);
	struct resolver_curl addresses;
	struct curl_slist *headers;
	CURLcode result;

	resolver_curl_supply(tsi_resolver(), curl, a->s->url, RESOLVER_GRACE_NS, &addresses);
	a->s->bucket.clock_s = wall_s();
	FORMAT(text, "%s/%s%s", a->s->url, r->key != NULL ? a->s->prefix : "",
	       r->key != NULL ? r->key : "");
	headers = s3_sign(a->s, r, text + a->s->origin_bytes, &a->keys, wall_s());
	format_into(text + strlen(text), sizeof(text) - strlen(text), "%s", r->query);
	HTTP_SET(&setup, CURLOPT_URL, text);
	HTTP_SET(&setup, CURLOPT_HTTPHEADER, headers);
	HTTP_SET(&setup, CURLOPT_CUSTOMREQUEST, r->method);
	if (r->upload != NULL) {
		HTTP_SET(&setup, CURLOPT_UPLOAD, 1L);
		HTTP_SET(&setup, CURLOPT_INFILESIZE_LARGE, (curl_off_t)r->upload->bytes);
		HTTP_SET(&setup, CURLOPT_READFUNCTION, on_upload);
		HTTP_SET(&setup, CURLOPT_READDATA, a);
	}
	a->body = r->download != NULL ? r->download : &a->document;
	a->retry_after_ns = 0;
	a->position = a->sent_bytes = a->body->bytes = a->document.bytes = 0;
	a->body->locked_until_s = 0;
	result = http_setup_failed(&setup, a->problem, sizeof(a->problem))
			 ? setup.result
			 : curl_easy_perform(curl);
	curl_easy_getinfo(curl, CURLINFO_RESPONSE_CODE, &r->status);
	a->unavailable = r->status == 503 ? a->unavailable + 1 : 0;
	curl_easy_setopt(curl, CURLOPT_ERRORBUFFER, NULL);
	curl_slist_free_all(headers);
	bucket_pace(&a->s->bucket, 0);
	return result;
}

static const char *code_of_reply(const struct s3_request *r)
{
	if (r->status == 404)
		return strcmp(r->reply.code, "NoSuchBucket") == 0 || r->key == NULL ? "config"
										    : "not_found";
	if (r->status == 401 || r->status == 403)
		return "permission";
	if (r->status == 412)
		return "exists";
	if (r->status == 501)
		return "unsupported";
	if (r->status < 300 || r->status >= 500 || r->status == 408 || r->status == 409 ||
	    r->status == 429 || strcmp(r->reply.code, "RequestTimeout") == 0 ||
	    strcmp(r->reply.code, "IncompleteBody") == 0 ||
	    strcmp(r->reply.code, "BadDigest") == 0 ||
	    strcmp(r->reply.code, "XAmzContentChecksumMismatch") == 0)
		return "unreachable";
	return "io";
}

/* A half-written file, or a key that was just replaced, looks like a wrong one. */
static bool needs_renewal(const struct s3_reply *reply)
{
	static const char *const expired[] = {"ExpiredToken", "ExpiredTokenException",
					      "TokenRefreshRequired"};
	static const char *const wrong[] = {"InvalidToken", "InvalidTokenId", "InvalidAccessKeyId",
					    "SignatureDoesNotMatch"};

	for (size_t i = 0; i < ARRAY_COUNT(expired); i++)
		if (strcmp(reply->code, expired[i]) == 0)
			return true;
	for (size_t i = 0; was_authorized && i < ARRAY_COUNT(wrong); i++)
		if (strcmp(reply->code, wrong[i]) == 0)
			return true;
	return false;
}

/* Errors in the settings, or in our use of the library, which no repetition cures. */
static bool is_permanent(CURLcode result)
{
	static const CURLcode permanent[] = {
		CURLE_PEER_FAILED_VERIFICATION,
		CURLE_SSL_CACERT_BADFILE,
		CURLE_URL_MALFORMAT,
		CURLE_UNSUPPORTED_PROTOCOL,
		CURLE_BAD_FUNCTION_ARGUMENT,
		CURLE_NOT_BUILT_IN,
		CURLE_UNKNOWN_OPTION,
#if LIBCURL_VERSION_NUM >= 0x074e00
		CURLE_SETOPT_OPTION_SYNTAX,
#endif
		CURLE_FAILED_INIT,
		CURLE_SSL_CERTPROBLEM,
		CURLE_SSL_CIPHER
	};

	for (size_t i = 0; i < ARRAY_COUNT(permanent); i++)
		if (result == permanent[i])
			return true;
	return false;
}

/* A transient failure has the code "unreachable" or "credentials". */
static int attempt_run(struct attempt *a, struct ts_error *error)
{
	struct s3_request *r = a->r;
	CURLcode result;

	if (s3_credentials_load(a->s->bucket.target, &a->keys, error) < 0)
		return -1;
	result = transfer(a);
	if (result == CURLE_WRITE_ERROR)
		return FAIL(error, "corrupt", "the reply is too large");
	if (result != CURLE_OK)
		return FAIL_HINT(
			error, is_permanent(result) ? "config" : "unreachable",
			result == CURLE_PEER_FAILED_VERIFICATION ||
					result == CURLE_SSL_CACERT_BADFILE
				? "Install ca-certificates, or add the target with --ca-file."
				: "",
			"%s", a->problem[0] != '\0' ? a->problem : curl_easy_strerror(result));
	s3_reply_parse(a->body, &r->reply);
	if (needs_renewal(&r->reply)) {
		s3_credentials_reject(&a->keys);
		return FAIL(error, a->keys.renewable ? "credentials" : "permission",
			    "HTTP %ld %s: %s", r->status, r->reply.code, r->reply.message);
	}
	was_authorized |= r->status < 300 || r->status == 404;
	if (r->status >= 300 || strcmp(r->reply.root, "Error") == 0)
		return FAIL(error, code_of_reply(r), "HTTP %ld %s: %s", r->status, r->reply.code,
			    r->reply.message);
	if (r->key == NULL ? !starts_with(r->reply.root, "List")
			   : a->document.bytes != 0 && (r->reply.root[0] == '\0' ||
							strcasecmp(r->reply.root, "html") == 0))
		return FAIL(error, "unreachable", "the reply is not an S3 document");
	return 0;
}

/* Watchdogs must not take a long pause for a hang. */
static void pause_for(const struct attempt *a, uint64_t ns)
{
	for (; ns > 0; ns -= MIN(ns, SEC_NS)) {
		sleep_ns(MIN(ns, SEC_NS));
		bucket_pace(&a->s->bucket, 0);
	}
}

static int attempt_until_final(struct attempt *a, struct ts_error *error)
{
	int rc = attempt_run(a, error), failures = 0;
	uint64_t begun = monotonic_ns(), backoff = FIRST_BACKOFF_NS, jitter, granted = 0;

	while (rc < 0) {
		uint64_t waited = monotonic_ns() - begun - granted;

		if (ts_error_is(error, "credentials")) {
			if (waited > (was_authorized ? RENEWAL_NS : FIRST_RENEWAL_NS)) {
				COPY(error->code, a->r->status != 0 ? "permission" : "config");
				break;
			}
			backoff = MIN(backoff, RENEWAL_BACKOFF_NS_MAX);
		} else if (!ts_error_is(error, "unreachable") || ++failures == ATTEMPTS_MAX ||
			   waited > RETRY_NS_MAX ||
			   granted + a->retry_after_ns > RETRY_AFTER_NS_MAX) {
			break;
		}
		random_fill(&jitter, sizeof(jitter));
		pause_for(a, MAX(backoff, a->retry_after_ns) + jitter % backoff);
		granted += a->retry_after_ns;
		backoff = MIN(2 * backoff, BACKOFF_NS_MAX);
		rc = attempt_run(a, error);
	}
	return rc;
}

int s3_perform(struct s3 *s, struct s3_request *r, struct ts_error *error)
{
	struct attempt a = {.s = s, .r = r, .document.capacity = DOCUMENT_BYTES_MAX};
	int rc = attempt_until_final(&a, error);

	free(a.document.data);
	OPENSSL_cleanse(&a.keys, sizeof(a.keys));
	if (r->key != NULL)
		free(r->reply.entries);
	if (rc == 0)
		return 0;
	return FAIL_HINT(error, error->code, error->hint, "cannot %s %s/%s: %s", r->verb,
			 s->bucket.target->location, r->key != NULL ? r->key : "", error->message);
}

int s3_perform_on_version(struct s3 *s, struct s3_request *r, const char *version,
			  struct ts_error *error)
{
	if (starts_with(version, S3_GENERATION))
		s3_query_add(s, r, "generation", version + strlen(S3_GENERATION));
	else if (version[0] != '\0')
		s3_query_add(s, r, "versionId", version);
	return s3_perform(s, r, error);
}

void s3_header_add(struct s3_request *r, const char *name, const char *value)
{
	assert(r->header_count < S3_HEADERS_MAX);
	format_into(r->headers[r->header_count++], S3_HEADER_BYTES, "%s: %s", name, value);
}

/* CRC32C is much cheaper, but Object Lock and some servers require MD5. */
void s3_checksum_add(struct s3_request *r, bool md5)
{
	uint32_t crc = htobe32(crc32c(r->upload->data, r->upload->bytes));
	uint8_t digest[EVP_MAX_MD_SIZE], encoded[32];
	unsigned bytes = sizeof(crc);

	memcpy(digest, &crc, sizeof(crc));
	md5 = md5 &&
	      EVP_Digest(r->upload->data, r->upload->bytes, digest, &bytes, EVP_md5(), NULL) == 1;
	EVP_EncodeBlock(encoded, digest, (int)bytes);
	s3_header_add(r, md5 ? "content-md5" : "x-amz-checksum-crc32c", (const char *)encoded);
}

void s3_query_add(struct s3 *s, struct s3_request *r, const char *name, const char *value)
{
	char *escaped = curl_easy_escape(s->curl, value, 0);
	size_t used = strlen(r->query);

	format_into(r->query + used, sizeof(r->query) - used, "%c%s=%s", used == 0 ? '?' : '&',
		    name, escaped != NULL ? escaped : "");
	curl_free(escaped);
}
