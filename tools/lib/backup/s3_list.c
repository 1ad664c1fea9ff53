/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Listing a bucket, in the dialect that the server answers in.
 *
 * S3 continues a listing with a token, or with a key and a version.  Servers that ignore "versions"
 * or "list-type" expect the marker of the original API.  Google Cloud Storage adds a generation to
 * that marker, and lists the versions of a key oldest first, so we collect and reverse them.
 */
#include "tools/lib/backup/s3.h"

struct listing {
	struct s3 *s;
	char prefix[KEY_BYTES];
	bool versions;
	struct s3_request request;
	bucket_visit *visit;
	void *arg;
	struct bucket_entry *generations; /* of one key */
	size_t generation_count;
};

static void add_position(struct listing *l, const struct s3_reply *page)
{
	const struct bucket_entry *last =
		page->entry_count > 0 ? &page->entries[page->entry_count - 1] : NULL;
	const char *key = page->next_key[0] != '\0' || last == NULL ? page->next_key : last->key;
	const char *version =
		page->next_key[0] != '\0' || last == NULL ? page->next_version : last->version;

	if (page->next_token[0] != '\0') {
		s3_query_add(l->s, &l->request, "continuation-token", page->next_token);
	} else if (starts_with(version, S3_GENERATION)) {
		s3_query_add(l->s, &l->request, "generation-marker",
			     version + strlen(S3_GENERATION));
		s3_query_add(l->s, &l->request, "marker", key);
	} else if (page->has_key_marker || strcmp(page->root, "ListVersionsResult") == 0) {
		s3_query_add(l->s, &l->request, "key-marker", key);
		if (version[0] != '\0')
			s3_query_add(l->s, &l->request, "version-id-marker", version);
	} else {
		s3_query_add(l->s, &l->request, "marker", key);
		if (!l->versions)
			s3_query_add(l->s, &l->request, "start-after", key);
	}
}

/* Replace the request with that for the next page, or for the first if it is zeroed. */
static int fetch_page(struct listing *l, struct ts_error *error)
{
	struct s3_request *r = &l->request;
	struct s3_reply previous = r->reply;
	char previous_query[sizeof(r->query)];

	COPY(previous_query, r->query);
	*r = (struct s3_request){.method = "GET", .verb = "list"};
	if (previous.truncated)
		add_position(l, &previous);
	free(previous.entries);
	s3_query_add(l->s, r, "prefix", l->prefix);
	s3_query_add(l->s, r, l->versions ? "versions" : "list-type", l->versions ? "" : "2");
	if (strcmp(r->query, previous_query) == 0)
		return FAIL(error, "protocol",
			    "cannot list %s: the server's listing does not advance",
			    l->s->bucket.target->location);
	if (s3_perform(l->s, r, error) == 0)
		return 0;
	l->s->lacks_versions |= l->versions && r->status == 501 && !previous.truncated;
	return -1;
}

static int compare_generations(const void *a, const void *b)
{
	const struct bucket_entry *x = a, *y = b;
	size_t m = strlen(x->version), n = strlen(y->version);

	return m != n ? (m < n ? 1 : -1) : strcmp(y->version, x->version);
}

static int flush_generations(struct listing *l, struct ts_error *error)
{
	int rc = 0;

	if (l->generation_count > 1)
		qsort(l->generations, l->generation_count, sizeof(*l->generations),
		      compare_generations);
	for (size_t i = 0; rc == 0 && i < l->generation_count; i++)
		rc = l->visit(l->arg, &l->generations[i], error);
	l->generation_count = 0;
	return rc;
}

static int take_entry(struct listing *l, struct bucket_entry entry, struct ts_error *error)
{
	size_t skip = strlen(l->s->prefix);
	int rc = 0;

	if (!starts_with(entry.key, l->prefix) || !s3_path_is_plain(entry.key))
		return 0;
	memmove(entry.key, entry.key + skip, sizeof(entry.key) - skip);
	if (!l->versions) /* the caller means whichever version is current */
		entry.version[0] = '\0';
	if (!starts_with(entry.version, S3_GENERATION))
		return l->visit(l->arg, &entry, error);
	if (l->generation_count > 0 && strcmp(entry.key, l->generations[0].key) != 0)
		rc = flush_generations(l, error);
	*APPEND(l->generations, l->generation_count) = entry;
	return rc;
}

int s3_list(struct bucket *b, const char *prefix, bool versions, bucket_visit *visit, void *arg,
	    struct ts_error *error)
{
	struct listing l = {.s = s3_of(b), .visit = visit, .arg = arg};
	const struct s3_reply *page = &l.request.reply;
	int rc;

	l.versions = versions && !l.s->lacks_versions;
	FORMAT(l.prefix, "%s%s", l.s->prefix, prefix);
	do {
		rc = fetch_page(&l, error);
		for (size_t i = 0; rc == 0 && i < page->entry_count; i++)
			rc = take_entry(&l, page->entries[i], error);
	} while (rc == 0 && page->truncated);
	if (rc == 0)
		rc = flush_generations(&l, error);
	free(page->entries);
	free(l.generations);
	return l.versions && l.s->lacks_versions ? s3_list(b, prefix, false, visit, arg, error)
						 : rc;
}
