/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The requests of S3 Object Lock, for servers that may only pretend to have it.
 *
 * A server that does not know "PUT ?retention" takes it for an upload, replaces the object with the
 * XML document and answers 200.  Before a process locks anything, it therefore sends that request
 * for a throwaway object, with a date in the past that a real implementation refuses, and checks
 * that the object is unchanged.  Every lock that we set is also read back.
 */
#include <pthread.h>

#include "tools/lib/backup/s3.h"

#define PAST_S 1000000000
#define DOCUMENT_BYTES 1024

static pthread_mutex_t checked_mutex = PTHREAD_MUTEX_INITIALIZER;
static char checked_url[2 * PATH_BYTES]; /* of the last bucket that has passed */

const char *s3_lock_mode(const struct s3 *s)
{
	return s->bucket.target->lock_governance ? "GOVERNANCE" : "COMPLIANCE";
}

static int put_retention(struct s3 *s, const char *key, const char *version, int64_t until_s,
			 long *ret_status, struct ts_error *error)
{
	char document[256], until[UTC_BYTES];
	struct blob body = {.data = (uint8_t *)document};
	struct s3_request r = {.method = "PUT", .verb = "lock", .key = key, .upload = &body};
	int rc;

	FORMAT(document,
	       "<Retention xmlns=\"http://s3.amazonaws.com/doc/2006-03-01/\">"
	       "<Mode>%s</Mode><RetainUntilDate>%s</RetainUntilDate></Retention>",
	       s3_lock_mode(s), utc_format(until_s, false, until));
	body.bytes = strlen(document);
	s3_checksum_add(&r, true);
	s3_query_add(s, &r, "retention", "");
	rc = s3_perform_on_version(s, &r, version, error);
	*ret_status = r.status;
	return rc;
}

static int check_with_throwaway(struct s3 *s, struct ts_error *error)
{
	struct probe_object o;
	long status;
	int rc = probe_object_create(&s->bucket, 0, &o, error);

	if (rc < 0)
		return -1;
	if (put_retention(s, o.key, "", PAST_S, &status, error) < 0 &&
	    (status / 100 != 4 || ts_error_is(error, "unreachable")))
		rc = status == 501 ? probe_refuse_lock(&s->bucket,
						       "it does not implement retention", error)
				   : -1;
	else if (probe_object_check(&s->bucket, &o, error) < 0)
		rc = ts_error_is(error, "unsupported")
			     ? probe_refuse_lock(&s->bucket,
						 "a request to lock an object overwrites it", error)
			     : -1;
	probe_object_delete(&s->bucket, &o);
	return rc;
}

int s3_lock_guard(struct bucket *b, struct ts_error *error)
{
	struct s3 *s = s3_of(b);
	int rc;

	pthread_mutex_lock(&checked_mutex);
	rc = strcmp(checked_url, s->url) == 0 ? 0 : check_with_throwaway(s, error);
	if (rc == 0)
		COPY(checked_url, s->url);
	pthread_mutex_unlock(&checked_mutex);
	return rc;
}

int s3_lock_confirm(struct s3 *s, const char *key, const char *version, int64_t until_s,
		    struct ts_error *error)
{
	uint8_t document[DOCUMENT_BYTES];
	struct blob body = {.data = document, .capacity = sizeof(document)};
	struct s3_request r = {
		.method = "GET", .verb = "read the lock of", .key = key, .download = &body};

	s3_query_add(s, &r, "retention", "");
	if (s3_perform_on_version(s, &r, version, error) < 0 &&
	    (ts_error_is(error, "unreachable") || ts_error_is(error, "permission") ||
	     ts_error_is(error, "config")))
		return -1;
	/* A lock that is already in compliance mode cannot become a weaker one. */
	if (r.reply.retain_until_s >= until_s &&
	    (strcmp(r.reply.mode, s3_lock_mode(s)) == 0 || strcmp(r.reply.mode, "COMPLIANCE") == 0))
		return 0;
	return probe_refuse_lock(&s->bucket, "it accepts a lock but does not report it afterwards",
				 error);
}

int s3_lock(struct bucket *b, const char *key, const char *version, int64_t until_s,
	    struct ts_error *error)
{
	long status;

	if (s3_lock_guard(b, error) < 0 ||
	    put_retention(s3_of(b), key, version, until_s, &status, error) < 0)
		return -1;
	return s3_lock_confirm(s3_of(b), key, version, until_s, error);
}
