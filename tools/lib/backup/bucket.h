/* SPDX-License-Identifier: Apache-2.0 */
/* Object storage: a callback table with an S3 and a directory back end.  One thread uses a handle. */
#ifndef TS_BACKUP_BUCKET_H
#define TS_BACKUP_BUCKET_H

#include <stdatomic.h>

#include "tools/lib/backup/backup.h"

#define KEY_BYTES 1025
#define VERSION_BYTES 1025

struct blob {
	uint8_t *data;
	size_t bytes, capacity;
	int64_t locked_until_s; /* 0: no Object Lock */
};

/* A version of an object.  Keys are relative to the target's location. */
struct bucket_entry {
	char key[KEY_BYTES];
	char version[VERSION_BYTES]; /* "": the current one */
	uint64_t bytes;
	int64_t modified_s; /* by the storage's clock */
	bool is_debris;	    /* a delete marker or an unfinished file */
};

/* Paces all handles of a repository together. */
struct pacer {
	uint64_t bytes_s; /* 0: unlimited */
	_Atomic uint64_t next_ns;
};

/* Returns 0 to continue, or a value that ends the listing and becomes its result. */
typedef int bucket_visit(void *arg, const struct bucket_entry *entry, struct ts_error *error);

struct bucket {
	/* An object that exceeds the blob is "corrupt", unless only its `beginning` is wanted. */
	int (*get)(struct bucket *b, const char *key, const char *version, bool beginning,
		   struct blob *ret, struct ts_error *error);
	/* Read `ret->capacity` bytes from `offset` on, or fewer at the end of the object. */
	int (*get_range)(struct bucket *b, const char *key, const char *version, uint64_t offset,
			 struct blob *ret, struct ts_error *error);
	/* Atomic and durable.  With `exclusive`, an existing object gives "exists". */
	int (*put)(struct bucket *b, const char *key, const struct blob *blob, bool exclusive,
		   struct ts_error *error);
	/* The versions of a key are adjacent, newest first.  `visit` may use the handle. */
	int (*list)(struct bucket *b, const char *prefix, bool versions, bucket_visit *visit,
		    void *arg, struct ts_error *error);
	int (*remove)(struct bucket *b, const char *key, const char *version,
		      struct ts_error *error);
	/* Set a version's Object Lock, and read it back.  NULL if the back end has none. */
	int (*lock)(struct bucket *b, const char *key, const char *version, int64_t until_s,
		    struct ts_error *error);
	/* Fails if a request to lock an object would damage it.  `put` and `lock` call it themselves. */
	int (*lock_guard)(struct bucket *b, struct ts_error *error);
	void (*close)(struct bucket *b);

	const struct backup_target *target;
	struct pacer *pacer; /* may be NULL */
	int64_t clock_s;     /* S3: the server's time at its last reply */
};

/* These return NULL on failure.  The handle borrows the target and the pacer. */
struct bucket *bucket_open(const struct backup_target *target, struct pacer *pacer,
			   struct ts_error *error);
struct bucket *bucket_open_directory(const struct backup_target *target, struct ts_error *error);
struct bucket *bucket_open_s3(const struct backup_target *target, struct ts_error *error);

/* Count activity, and wait until the bandwidth limit admits this many bytes, which may be 0. */
void bucket_pace(const struct bucket *b, size_t bytes);

#endif
