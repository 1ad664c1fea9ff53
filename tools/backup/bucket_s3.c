/* SPDX-License-Identifier: Apache-2.0 */
/*
 * An S3 bucket as object storage.
 *
 * Requests use path-style URLs.  Objects are at most a few MiB, so there are no multipart uploads.
 * Our keys never need URL encoding; listings omit keys that would, because they are not ours.
 */
#include <endian.h>
#include <openssl/evp.h>

#include "engine/base/crc.h"
#include "tools/backup/s3.h"

#define KEY_CHARACTERS "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789._-/"
#define LOCATION_BYTES_MAX 512u

static struct s3 *s3_of(struct bucket *b)
{
	return (struct s3 *)b;
}

static bool is_plain_path(const char *path)
{
	return path[strspn(path, KEY_CHARACTERS)] == '\0' && strstr(path, "//") == NULL &&
	       strstr(path, "/.") == NULL;
}

static const char *lock_mode(const struct bucket *b)
{
	return b->target->lock_governance ? "GOVERNANCE" : "COMPLIANCE";
}

static int perform_on_version(struct bucket *b, struct s3_request *r, const char *version,
			      struct ts_error *error)
{
	if (version[0] != '\0')
		s3_query_add(s3_of(b), r, "versionId", version);
	return s3_perform(s3_of(b), r, error);
}

/* CRC32C is much cheaper, but Object Lock and some servers require MD5. */
static void add_checksum(struct s3_request *r, bool md5)
{
	uint32_t crc = htobe32(crc32c(r->upload->data, r->upload->bytes));
	uint8_t digest[EVP_MAX_MD_SIZE], encoded[32];
	unsigned bytes = sizeof(crc);

	memcpy(digest, &crc, sizeof(crc));
	md5 = md5 &&
	      EVP_Digest(r->upload->data, r->upload->bytes, digest, &bytes, EVP_md5(), NULL) == 1;
	EVP_EncodeBlock(encoded, digest, (int)bytes);
	FORMAT(r->headers[0], "%s: %s", md5 ? "Content-MD5" : "x-amz-checksum-crc32c", encoded);
}

static int s3_get_range(struct bucket *b, const char *key, const char *version, uint64_t offset,
			struct blob *ret, struct ts_error *error)
{
	struct s3_request r = {.method = "GET",
			       .verb = "read",
			       .key = key,
			       .download = ret,
			       .ranged = true,
			       .offset = offset};

	FORMAT(r.headers[0], "Range: bytes=%llu-%llu", (unsigned long long)offset,
	       (unsigned long long)(offset + ret->capacity - 1));
	if (perform_on_version(b, &r, version, error) == 0)
		return 0;
	ret->bytes = 0;
	return r.status == 416 ? 0 : -1; /* the range begins past the end */
}

static int s3_get(struct bucket *b, const char *key, const char *version, bool beginning,
		  struct blob *ret, struct ts_error *error)
{
	struct s3_request r = {.method = "GET", .verb = "read", .key = key, .download = ret};

	return beginning ? s3_get_range(b, key, version, 0, ret, error)
			 : perform_on_version(b, &r, version, error);
}

static int s3_put(struct bucket *b, const char *key, const struct blob *blob, bool exclusive,
		  struct ts_error *error)
{
	struct s3_request r = {.method = "PUT", .verb = "write", .key = key, .upload = blob};
	bool md5 = blob->locked_until_s != 0 || s3_of(b)->lacks_crc;
	char until[UTC_BYTES];

	add_checksum(&r, md5);
	if (exclusive)
		COPY(r.headers[1], "If-None-Match: *");
	if (blob->locked_until_s != 0) {
		FORMAT(r.headers[2], "x-amz-object-lock-mode: %s", lock_mode(b));
		FORMAT(r.headers[3], "x-amz-object-lock-retain-until-date: %s",
		       utc_format(blob->locked_until_s, false, until));
	}
	if (s3_perform(s3_of(b), &r, error) == 0)
		return 0;
	if (!md5 && (r.status == 400 || r.status == 501)) {
		s3_of(b)->lacks_crc = true;
		return s3_put(b, key, blob, exclusive, error);
	}
	return exclusive && r.status == 501 ? s3_put(b, key, blob, false, error) : -1;
}

/* Replace the request with that for the next page, or for the first if it is zeroed. */
static int list_page(struct s3 *s, struct s3_request *r, const char *prefix, bool versions,
		     struct ts_error *error)
{
	struct s3_reply previous = r->reply;

	free(previous.entries);
	*r = (struct s3_request){.method = "GET", .verb = "list"};
	if (previous.truncated)
		s3_query_add(s, r, versions ? "key-marker" : "continuation-token",
			     previous.next_key);
	if (!versions)
		s3_query_add(s, r, "list-type", "2");
	s3_query_add(s, r, "prefix", prefix);
	if (versions && previous.next_version[0] != '\0')
		s3_query_add(s, r, "version-id-marker", previous.next_version);
	if (versions)
		s3_query_add(s, r, "versions", "");
	if (s3_perform(s, r, error) < 0) {
		s->lacks_versions |= versions && r->status == 501 && !previous.truncated;
		return -1;
	}
	if (r->reply.truncated && (r->reply.next_key[0] == '\0' ||
				   (strcmp(r->reply.next_key, previous.next_key) == 0 &&
				    strcmp(r->reply.next_version, previous.next_version) == 0)))
		return FAIL(error, "protocol",
			    "cannot list %s: the server's listing does not advance",
			    s->bucket.target->location);
	return 0;
}

static int s3_list(struct bucket *b, const char *prefix, bool versions, bucket_visit *visit,
		   void *arg, struct ts_error *error)
{
	struct s3 *s = s3_of(b);
	size_t skip = strlen(s->prefix);
	struct s3_request r = {0};
	char full[KEY_BYTES];
	int rc;

	versions = versions && !s->lacks_versions;
	FORMAT(full, "%s%s", s->prefix, prefix);
	do {
		rc = list_page(s, &r, full, versions, error);
		for (size_t i = 0; rc == 0 && i < r.reply.entry_count; i++) {
			struct bucket_entry *entry = &r.reply.entries[i];

			if (!starts_with(entry->key, full) || !is_plain_path(entry->key))
				continue;
			memmove(entry->key, entry->key + skip, sizeof(entry->key) - skip);
			rc = visit(arg, entry, error);
		}
	} while (rc == 0 && r.reply.truncated);
	free(r.reply.entries);
	return versions && s->lacks_versions ? s3_list(b, prefix, false, visit, arg, error) : rc;
}

static int s3_remove(struct bucket *b, const char *key, const char *version, struct ts_error *error)
{
	struct s3_request r = {.method = "DELETE", .verb = "delete", .key = key};

	return perform_on_version(b, &r, version, error) == 0 || ts_error_is(error, "not_found")
		       ? 0
		       : -1;
}

static int s3_lock(struct bucket *b, const char *key, const char *version, int64_t until_s,
		   struct ts_error *error)
{
	char document[256], until[UTC_BYTES];
	struct blob body = {.data = (uint8_t *)document};
	struct s3_request r = {.method = "PUT", .verb = "lock", .key = key, .upload = &body};

	FORMAT(document,
	       "<Retention xmlns=\"http://s3.amazonaws.com/doc/2006-03-01/\">"
	       "<Mode>%s</Mode><RetainUntilDate>%s</RetainUntilDate></Retention>",
	       lock_mode(b), utc_format(until_s, false, until));
	body.bytes = strlen(document);
	add_checksum(&r, true);
	s3_query_add(s3_of(b), &r, "retention", "");
	return perform_on_version(b, &r, version, error);
}

static void s3_close(struct bucket *b)
{
	curl_easy_cleanup(s3_of(b)->curl);
	free(b);
}

static int set_address(struct s3 *s, const struct backup_target *t, struct ts_error *error)
{
	const char *name = t->location + strlen("s3://"), *prefix = name + strcspn(name, "/");
	size_t endpoint_bytes = strlen(t->endpoint);

	if (prefix == name || !is_plain_path(name - 1) || strlen(name) > LOCATION_BYTES_MAX)
		return FAIL(error, "usage",
			    "invalid location '%s': expected s3://BUCKET[/PREFIX] "
			    "with letters, digits, '.', '_' and '-'",
			    t->location);
	if ((!starts_with(t->endpoint, "https://") && !starts_with(t->endpoint, "http://")) ||
	    strpbrk(t->endpoint, "@?# ") != NULL)
		return FAIL(
			error, "usage",
			"an S3 target requires --endpoint http[s]://HOST[:PORT], without credentials");
	endpoint_bytes -= t->endpoint[endpoint_bytes - 1] == '/';
	FORMAT(s->url, "%.*s/%.*s", (int)endpoint_bytes, t->endpoint, (int)(prefix - name), name);
	if (strlen(prefix) > 1)
		FORMAT(s->prefix, "%s%s", prefix + 1, prefix[strlen(prefix) - 1] == '/' ? "" : "/");
	return 0;
}

struct bucket *bucket_open_s3(const struct backup_target *target, struct ts_error *error)
{
	struct s3 *s = allocate(sizeof(*s));

	s->bucket = (struct bucket){.get = s3_get,
				    .get_range = s3_get_range,
				    .put = s3_put,
				    .list = s3_list,
				    .remove = s3_remove,
				    .lock = s3_lock,
				    .close = s3_close};
	s->curl = curl_easy_init();
	if (s->curl == NULL)
		error_set(error, "io", "", "cannot initialize libcurl");
	else if (set_address(s, target, error) == 0)
		return &s->bucket;
	s3_close(&s->bucket);
	return NULL;
}
