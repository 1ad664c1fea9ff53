/* SPDX-License-Identifier: Apache-2.0 */
/*
 * One S3 request: credentials, signature, transfer and retries.
 *
 * libcurl signs the request.  The payload is unsigned, but a signed checksum header covers it.
 * Credentials are read for each attempt, so that a long backup survives their rotation.  Every
 * request that we make can be repeated, so network errors, 5xx replies and error documents inside a
 * 200 are retried with exponential backoff.
 */
#include <openssl/crypto.h>
#include <strings.h>
#include <sys/param.h>

#include "tools/backup/s3.h"

#define ATTEMPTS_MAX 10
#define FIRST_BACKOFF_NS (40 * MS_NS) /* doubles; about 30 s in all */
#define RETRY_NS_MAX (180 * SEC_NS)
#define CONNECT_TIMEOUT_S 10L
#define STALL_TIMEOUT_S 60L
#define BUFFER_BYTES (512L << 10)
#define PACED_BUFFER_BYTES (16L << 10)
#define DOCUMENT_BYTES_MAX (4u << 20)
#define SECRET_BYTES 4096

enum { ACCESS_KEY, SECRET_KEY, SESSION_TOKEN, SECRET_COUNT };

static const char *const secret_names[SECRET_COUNT] = {"AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY",
						       "AWS_SESSION_TOKEN"};

struct attempt {
	struct s3 *s;
	struct s3_request *r;
	struct blob *body; /* r->download, or `document` */
	struct blob document;
	size_t sent_bytes;
	uint64_t received_bytes;
	char secrets[SECRET_COUNT][SECRET_BYTES];
	char problem[CURL_ERROR_SIZE];
};

/* NAME=VALUE lines: an environment file, or the default profile of an AWS credentials file. */
static int credentials_read(struct attempt *a, const char *path, struct ts_error *error)
{
	FILE *file = fopen(path, "re");
	char line[SECRET_BYTES];
	bool selected = true;

	if (file == NULL)
		return FAIL(error, "config", "cannot read the credentials in %s: %m", path);
	while (fgets(line, sizeof(line), file) != NULL) {
		char *rest, *name = strtok_r(line + (starts_with(line, "export ") ? 7 : 0),
					     " \t=\r\n", &rest);

		if (name == NULL)
			continue;
		if (name[0] == '[')
			selected = strcmp(name, "[default]") == 0;
		rest += strspn(rest, " \t=\"'");
		for (int i = 0; selected && i < SECRET_COUNT; i++)
			if (strcasecmp(name, secret_names[i]) == 0)
				FORMAT(a->secrets[i], "%.*s", (int)strcspn(rest, " \t\r\n\"'"),
				       rest);
	}
	OPENSSL_cleanse(line, sizeof(line));
	fclose(file);
	return 0;
}

static int credentials_load(struct attempt *a, struct ts_error *error)
{
	const char *path = a->s->bucket.target->credentials_file;

	for (int i = 0; i < SECRET_COUNT; i++) {
		const char *value = path[0] == '\0' ? getenv(secret_names[i]) : NULL;

		COPY(a->secrets[i], value != NULL ? value : "");
	}
	if (path[0] != '\0' && credentials_read(a, path, error) < 0)
		return -1;
	for (int i = ACCESS_KEY; i <= SECRET_KEY; i++)
		if (a->secrets[i][0] == '\0')
			return FAIL_HINT(
				error, "config",
				"See --credentials in 'twinshore backup target add --help'.",
				"cannot find S3 credentials: %s is not set in %s", secret_names[i],
				path[0] != '\0' ? path : "the environment");
	return 0;
}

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
	if (a->r->ranged && a->r->status == 200) { /* the server has ignored the range */
		if (a->received_bytes < a->r->offset)
			skip = MIN(bytes, a->r->offset - a->received_bytes);
		take = MIN(bytes - skip, a->body->capacity - a->body->bytes);
	}
	if (a->body->data == NULL || take > a->body->capacity - a->body->bytes)
		return 0;
	bucket_pace(&a->s->bucket, bytes);
	memcpy(a->body->data + a->body->bytes, data + skip, take);
	a->body->bytes += take;
	a->received_bytes += bytes;
	return bytes;
}

static size_t on_header(char *data, size_t size, size_t bytes, void *arg)
{
	static const char name[] = "x-amz-object-lock-retain-until-date:";
	struct attempt *a = arg;
	char line[128];

	FORMAT(line, "%.*s", (int)bytes, data);
	if (strncasecmp(line, name, strlen(name)) == 0)
		a->body->locked_until_s = utc_parse(line + strlen(name));
	return bytes;
}

static void set_connection_options(struct attempt *a)
{
	const struct backup_target *t = a->s->bucket.target;
	long buffer_bytes = t->bandwidth_bytes_s != 0 ? PACED_BUFFER_BYTES : BUFFER_BYTES;
	CURL *curl = a->s->curl;
	char scope[2 * NAME_BYTES];

	FORMAT(scope, "aws:amz:%s:s3", t->region[0] != '\0' ? t->region : "us-east-1");
	curl_easy_reset(curl);
	curl_easy_setopt(curl, CURLOPT_AWS_SIGV4, scope);
	curl_easy_setopt(curl, CURLOPT_USERNAME, a->secrets[ACCESS_KEY]);
	curl_easy_setopt(curl, CURLOPT_PASSWORD, a->secrets[SECRET_KEY]);
	curl_easy_setopt(curl, CURLOPT_NOSIGNAL, 1L);
	curl_easy_setopt(curl, CURLOPT_PATH_AS_IS, 1L);
	curl_easy_setopt(curl, CURLOPT_HTTP_VERSION, (long)CURL_HTTP_VERSION_1_1);
	curl_easy_setopt(curl, CURLOPT_CONNECTTIMEOUT, CONNECT_TIMEOUT_S);
	curl_easy_setopt(curl, CURLOPT_LOW_SPEED_LIMIT, 64L);
	curl_easy_setopt(curl, CURLOPT_LOW_SPEED_TIME, STALL_TIMEOUT_S);
	curl_easy_setopt(curl, CURLOPT_BUFFERSIZE, buffer_bytes);
	curl_easy_setopt(curl, CURLOPT_UPLOAD_BUFFERSIZE, buffer_bytes);
	curl_easy_setopt(curl, CURLOPT_ERRORBUFFER, a->problem);
	curl_easy_setopt(curl, CURLOPT_WRITEFUNCTION, on_download);
	curl_easy_setopt(curl, CURLOPT_WRITEDATA, a);
	curl_easy_setopt(curl, CURLOPT_HEADERFUNCTION, on_header);
	curl_easy_setopt(curl, CURLOPT_HEADERDATA, a);
	if (t->ca_file[0] != '\0')
		curl_easy_setopt(curl, CURLOPT_CAINFO, t->ca_file);
}

static CURLcode transfer(struct attempt *a)
{
	struct curl_slist *headers =
		curl_slist_append(NULL, "x-amz-content-sha256: UNSIGNED-PAYLOAD");
	struct s3_request *r = a->r;
	char text[sizeof(r->query) + 4 * PATH_BYTES];
	CURL *curl = a->s->curl;
	CURLcode result;

	set_connection_options(a);
	FORMAT(text, "x-amz-security-token: %s", a->secrets[SESSION_TOKEN]);
	if (a->secrets[SESSION_TOKEN][0] != '\0')
		headers = curl_slist_append(headers, text);
	for (int i = 0; i < S3_HEADERS_MAX; i++)
		if (r->headers[i][0] != '\0')
			headers = curl_slist_append(headers, r->headers[i]);
	FORMAT(text, "%s/%s%s%s", a->s->url, r->key != NULL ? a->s->prefix : "",
	       r->key != NULL ? r->key : "", r->query);
	curl_easy_setopt(curl, CURLOPT_URL, text);
	curl_easy_setopt(curl, CURLOPT_HTTPHEADER, headers);
	curl_easy_setopt(curl, CURLOPT_CUSTOMREQUEST, r->method);
	if (r->upload != NULL) {
		curl_easy_setopt(curl, CURLOPT_UPLOAD, 1L);
		curl_easy_setopt(curl, CURLOPT_INFILESIZE_LARGE, (curl_off_t)r->upload->bytes);
		curl_easy_setopt(curl, CURLOPT_READFUNCTION, on_upload);
		curl_easy_setopt(curl, CURLOPT_READDATA, a);
	}
	a->body = r->download != NULL ? r->download : &a->document;
	a->received_bytes = a->sent_bytes = a->body->bytes = a->document.bytes = 0;
	a->body->locked_until_s = 0;
	result = curl_easy_perform(curl);
	curl_easy_getinfo(curl, CURLINFO_RESPONSE_CODE, &r->status);
	curl_easy_setopt(curl, CURLOPT_ERRORBUFFER, NULL);
	curl_slist_free_all(headers);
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

/* A transient failure has the code "unreachable". */
static int attempt_run(struct attempt *a, struct ts_error *error)
{
	struct s3_request *r = a->r;
	CURLcode result;

	if (credentials_load(a, error) < 0)
		return -1;
	result = transfer(a);
	if (result == CURLE_WRITE_ERROR)
		return FAIL(error, "corrupt", "the reply is too large");
	if (result != CURLE_OK) {
		bool permanent = result == CURLE_PEER_FAILED_VERIFICATION ||
				 result == CURLE_SSL_CACERT_BADFILE ||
				 result == CURLE_URL_MALFORMAT;

		return FAIL(error, permanent ? "config" : "unreachable", "%s",
			    a->problem[0] != '\0' ? a->problem : curl_easy_strerror(result));
	}
	s3_reply_parse(a->body, &r->reply);
	if (r->status >= 300 || strcmp(r->reply.root, "Error") == 0)
		return FAIL(error, code_of_reply(r), "HTTP %ld %s: %s", r->status, r->reply.code,
			    r->reply.message);
	if (r->key == NULL ? !starts_with(r->reply.root, "List")
			   : a->document.bytes != 0 && r->reply.root[0] == '\0')
		return FAIL(error, "unreachable", "the reply is not an S3 document");
	return 0;
}

int s3_perform(struct s3 *s, struct s3_request *r, struct ts_error *error)
{
	struct attempt a = {.s = s, .r = r, .document.capacity = DOCUMENT_BYTES_MAX};
	int rc = attempt_run(&a, error);
	uint64_t deadline = monotonic_ns() + RETRY_NS_MAX, backoff = FIRST_BACKOFF_NS;

	for (int n = 1; rc < 0 && ts_error_is(error, "unreachable") && n < ATTEMPTS_MAX &&
			monotonic_ns() < deadline;
	     n++, backoff *= 2) {
		uint64_t jitter;

		random_fill(&jitter, sizeof(jitter));
		sleep_ns(backoff + jitter % backoff);
		rc = attempt_run(&a, error);
	}
	free(a.document.data);
	OPENSSL_cleanse(a.secrets, sizeof(a.secrets));
	if (r->key != NULL)
		free(r->reply.entries);
	if (rc == 0)
		return 0;
	return FAIL_HINT(error, error->code, error->hint, "cannot %s %s/%s: %s", r->verb,
			 s->bucket.target->location, r->key != NULL ? r->key : "", error->message);
}

void s3_query_add(struct s3 *s, struct s3_request *r, const char *name, const char *value)
{
	char *escaped = curl_easy_escape(s->curl, value, 0);
	size_t used = strlen(r->query);

	format_into(r->query + used, sizeof(r->query) - used, "%c%s=%s", used == 0 ? '?' : '&',
		    name, escaped != NULL ? escaped : "");
	curl_free(escaped);
}
