/* SPDX-License-Identifier: Apache-2.0 */
/*
 * An S3 bucket as object storage.
 *
 * Requests use path-style URLs.  Objects are at most a few MiB, so there are no multipart uploads.
 * Our keys never need URL encoding; listings omit keys that would, because they are not ours.
 */
#include "tools/lib/backup/ownership.h"
#include "tools/lib/backup/s3.h"

#define KEY_CHARACTERS "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789._-/"
#define LOCATION_BYTES_MAX 512u

bool s3_path_is_plain(const char *path)
{
	return path[strspn(path, KEY_CHARACTERS)] == '\0' && strstr(path, "//") == NULL &&
	       strstr(path, "/.") == NULL;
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
	char range[64];

	FORMAT(range, "bytes=%llu-%llu", (unsigned long long)offset,
	       (unsigned long long)(offset + ret->capacity - 1));
	s3_header_add(&r, "Range", range);
	if (s3_perform_on_version(s3_of(b), &r, version, error) == 0)
		return 0;
	ret->bytes = 0;
	return r.status == 416 ? 0 : -1; /* the range begins past the end */
}

static int s3_get(struct bucket *b, const char *key, const char *version, bool beginning,
		  struct blob *ret, struct ts_error *error)
{
	struct s3_request r = {.method = "GET", .verb = "read", .key = key, .download = ret};

	return beginning ? s3_get_range(b, key, version, 0, ret, error)
			 : s3_perform_on_version(s3_of(b), &r, version, error);
}

static void add_storage_headers(const struct backup_target *t, struct s3_request *r)
{
	/* Classes for infrequent access charge for a month, and a lease is rewritten every minute. */
	bool is_lease =
		starts_with(r->key, "leases/") && strchr(r->key + strlen("leases/"), '/') != NULL;

	if (t->sse[0] != '\0')
		s3_header_add(r, "x-amz-server-side-encryption", t->sse);
	if (t->sse_key[0] != '\0')
		s3_header_add(r, "x-amz-server-side-encryption-aws-kms-key-id", t->sse_key);
	if (t->storage_class[0] != '\0' && !is_lease)
		s3_header_add(r, "x-amz-storage-class", t->storage_class);
}

static int s3_put(struct bucket *b, const char *key, const struct blob *blob, bool exclusive,
		  struct ts_error *error)
{
	struct s3_request r = {.method = "PUT", .verb = "write", .key = key, .upload = blob};
	struct s3 *s = s3_of(b);
	bool locked = blob->locked_until_s != 0, md5 = locked || s->lacks_crc;
	char until[UTC_BYTES];

	if (locked && s3_lock_guard(b, error) < 0)
		return -1;
	s3_checksum_add(&r, md5);
	add_storage_headers(b->target, &r);
	if (exclusive)
		s3_header_add(&r, "If-None-Match", "*");
	if (locked) {
		s3_header_add(&r, "x-amz-object-lock-mode", s3_lock_mode(s));
		s3_header_add(&r, "x-amz-object-lock-retain-until-date",
			      utc_format(blob->locked_until_s, false, until));
	}
	if (s3_perform(s, &r, error) == 0)
		return locked ? s3_lock_confirm(s, key, "", blob->locked_until_s, error) : 0;
	if (locked && (r.status == 400 || r.status == 501) && !exclusive &&
	    !ts_error_is(error, "permission"))
		return FAIL_HINT(error, error->code,
				 "Check that the bucket was created with Object Lock enabled.",
				 "%s (the upload asked for Object Lock)", error->message);
	if ((r.status != 400 && r.status != 501) || ts_error_is(error, "permission"))
		return -1;
	if (!md5) {
		s->lacks_crc = true;
		return s3_put(b, key, blob, exclusive, error);
	}
	/* Some servers have no conditional writes.  ownership.c refuses those, so a record always has its condition. */
	return exclusive && !starts_with(key, OWNERS) &&
			       (r.status == 501 || strcmp(r.reply.code, "NotImplemented") == 0)
		       ? s3_put(b, key, blob, false, error)
		       : -1;
}

static int s3_remove(struct bucket *b, const char *key, const char *version, struct ts_error *error)
{
	struct s3_request r = {.method = "DELETE", .verb = "delete", .key = key};

	return s3_perform_on_version(s3_of(b), &r, version, error) == 0 ||
			       ts_error_is(error, "not_found")
		       ? 0
		       : -1;
}

static void s3_close(struct bucket *b)
{
	curl_easy_cleanup(s3_of(b)->curl);
	free(b);
}

/* The signature covers the Host header, in which proxies and servers omit a default port. */
static void set_host(struct s3 *s)
{
	const char *host = strstr(s->url, "://") + 3,
		   *port = starts_with(s->url, "https") ? ":443" : ":80";
	size_t bytes = strcspn(host, "/");

	s->origin_bytes = (size_t)(host - s->url) + bytes;
	if (bytes > strlen(port) && starts_with(host + bytes - strlen(port), port))
		bytes -= strlen(port);
	FORMAT(s->host, "%.*s", (int)bytes, host);
}

static int set_address(struct s3 *s, const struct backup_target *t, struct ts_error *error)
{
	const char *name = t->location + strlen("s3://"), *prefix = name + strcspn(name, "/");
	size_t endpoint_bytes = strlen(t->endpoint);

	if (prefix == name || !s3_path_is_plain(name - 1) || strlen(name) > LOCATION_BYTES_MAX)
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
	set_host(s);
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
				    .lock_guard = s3_lock_guard,
				    .close = s3_close};
	s->curl = curl_easy_init();
	if (s->curl == NULL)
		error_set(error, "io", "", "cannot initialize libcurl");
	else if (set_address(s, target, error) == 0)
		return &s->bucket;
	s3_close(&s->bucket);
	return NULL;
}
