/* SPDX-License-Identifier: Apache-2.0 */
/* The parts of the S3 back end: signed requests (s3_request.c) and XML replies (s3_reply.c). */
#ifndef TS_BACKUP_S3_H
#define TS_BACKUP_S3_H

#include <curl/curl.h>

#include "tools/backup/bucket.h"

#define S3_HEADERS_MAX 4

struct s3 {
	struct bucket bucket;
	CURL *curl;
	char url[2 * PATH_BYTES];	/* of the bucket */
	char prefix[PATH_BYTES];	/* "", or ends in a slash */
	bool lacks_versions, lacks_crc; /* learned from the server's errors */
};

/* An error document or one page of a listing. */
struct s3_reply {
	char root[32]; /* the document element; "" unless the document is well-formed */
	char code[64], message[256];
	struct bucket_entry *entries; /* the caller frees them */
	size_t entry_count;
	bool truncated;
	char next_key[KEY_BYTES],
		next_version[VERSION_BYTES]; /* next_key may be a continuation token */
};

struct s3_request {
	const char *method;
	const char *verb; /* for errors */
	const char *key;  /* NULL: list the bucket */
	char query[10 * KEY_BYTES];
	char headers[S3_HEADERS_MAX][96];
	const struct blob *upload;
	struct blob *download;
	bool ranged; /* the download is the part that begins at `offset` */
	uint64_t offset;
	/* Results: */
	long status;
	struct s3_reply reply;
};

/* Add parameters in alphabetical order, because libcurl 7.88 signs the query as it is written. */
void s3_query_add(struct s3 *s, struct s3_request *r, const char *name, const char *value);
/* Perform the request, and repeat it after transient failures. */
MUST_CHECK int s3_perform(struct s3 *s, struct s3_request *r, struct ts_error *error);
/* Replace the content of `reply`, which is zeroed or holds an earlier reply. */
void s3_reply_parse(const struct blob *body, struct s3_reply *reply);

#endif
