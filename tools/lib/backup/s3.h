/* SPDX-License-Identifier: Apache-2.0 */
/* What the files of the S3 back end share. */
#ifndef TS_BACKUP_S3_H
#define TS_BACKUP_S3_H

#include <curl/curl.h>

#include "tools/lib/backup/bucket_probe.h"

#define S3_HEADERS_MAX 8
#define S3_HEADER_BYTES 320
#define S3_SECRET_BYTES 8192
#define S3_GENERATION \
	"generation " /* begins a version that is a generation of Google Cloud Storage */

struct s3 {
	struct bucket bucket;
	CURL *curl;
	char url[2 * PATH_BYTES]; /* of the bucket */
	char host[PATH_BYTES];
	size_t origin_bytes;		/* of the URL, before its path */
	char prefix[PATH_BYTES];	/* "", or ends in a slash */
	bool lacks_versions, lacks_crc; /* learned from the server's errors */
};

/* An error document, a lock, or one page of a listing. */
struct s3_reply {
	char root[32]; /* the document element; "" unless the document is well-formed */
	char code[64], message[256];
	struct bucket_entry *entries; /* the caller frees them */
	size_t entry_count;
	bool truncated;
	char next_token[2 * KEY_BYTES], next_key[KEY_BYTES], next_version[VERSION_BYTES];
	bool has_key_marker; /* next_key is a NextKeyMarker, not a NextMarker */
	char mode[16];	     /* of a lock */
	int64_t retain_until_s;
};

struct s3_request {
	const char *method;
	const char *verb; /* for errors */
	const char *key;  /* NULL: list the bucket */
	char query[10 * KEY_BYTES];
	char headers[S3_HEADERS_MAX][S3_HEADER_BYTES];
	size_t header_count;
	const struct blob *upload;
	struct blob *download;
	bool ranged; /* the download is the part that begins at `offset` */
	uint64_t offset;
	/* Results: */
	long status;
	struct s3_reply reply;
};

struct s3_credentials {
	char access_key[S3_SECRET_BYTES], secret_key[S3_SECRET_BYTES], token[S3_SECRET_BYTES];
	bool renewable; /* loading them again can give others */
};

static inline struct s3 *s3_of(struct bucket *b)
{
	return (struct s3 *)b;
}

/* --- s3_request.c and s3_reply.c --- */

/* A header whose name is in lowercase is signed. */
void s3_header_add(struct s3_request *r, const char *name, const char *value);
void s3_checksum_add(struct s3_request *r, bool md5);
void s3_query_add(struct s3 *s, struct s3_request *r, const char *name, const char *value);
/* Perform the request, and repeat it after transient failures. */
MUST_CHECK int s3_perform(struct s3 *s, struct s3_request *r, struct ts_error *error);
MUST_CHECK int s3_perform_on_version(struct s3 *s, struct s3_request *r, const char *version,
				     struct ts_error *error);
/* Replace the content of `reply`, which is zeroed or holds an earlier reply. */
void s3_reply_parse(const struct blob *body, struct s3_reply *reply);

/* --- s3_credentials.c and s3_sign.c --- */

/* The code "credentials" means that another attempt may succeed. */
MUST_CHECK int s3_credentials_load(const struct backup_target *t, struct s3_credentials *ret,
				   struct ts_error *error);
void s3_credentials_reject(const struct s3_credentials *used); /* as the server has */
/* All headers of the request, with its signature.  The caller frees them. */
struct curl_slist *s3_sign(const struct s3 *s, const struct s3_request *r, const char *path,
			   const struct s3_credentials *keys, int64_t now_s);

/* --- bucket_s3.c, s3_list.c and s3_retention.c; see struct bucket --- */

bool s3_path_is_plain(const char *path); /* it needs no URL encoding */
int s3_list(struct bucket *b, const char *prefix, bool versions, bucket_visit *visit, void *arg,
	    struct ts_error *error);
int s3_lock(struct bucket *b, const char *key, const char *version, int64_t until_s,
	    struct ts_error *error);
int s3_lock_guard(struct bucket *b, struct ts_error *error);
/* Fails unless the server reports a lock that lasts at least this long. */
MUST_CHECK int s3_lock_confirm(struct s3 *s, const char *key, const char *version, int64_t until_s,
			       struct ts_error *error);
const char *s3_lock_mode(const struct s3 *s);

#endif
