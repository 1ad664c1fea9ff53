/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Writing Protection objects, and serving the metrics of both kinds of object.
 *
 * protection_view.c decides what to write.  The metrics page is rendered by the agent's loop and only
 * copied by the listener's thread, so a scrape causes no request to a site or to the API server.
 */
#include "tools/cmd/app/publish.h"

#include <pthread.h>

#include "tools/cmd/app/protection_view.h"
#include "tools/cmd/app/status.h"
#include "tools/lib/kube/metrics_listener.h"

static struct {
	pthread_mutex_t mutex;
	char *text;
} page = {PTHREAD_MUTEX_INITIALIZER};

static const char *silence_of(const struct cluster *c, const json_t *gaps)
{
	json_t *causes = PACK("[]");

	FOR_ITEMS(gap, gaps)
		if (json_is_true(at(gap, "unreadable")))
			append_text(causes, text_at(gap, "message"));
	for (size_t i = 0; i < c->site_count; i++)
		if (c->sites[i].skip_until_ns != 0)
			append_text(causes, c->sites[i].outage.message);
	return or_else(summarize(causes), NULL);
}

static int write_protection(struct kube *k, const char *name, json_t *status, const json_t *objects)
{
	SCOPE;
	const char *path = format(PROTECTIONS_PATH "/%s", url_escape(name));
	json_t *object = NULL;

	if (json_is_null(status))
		return kube_request(k, "DELETE", path, NULL) != NULL || failed_with("not_found")
			       ? 0
			       : -1;
	FOR_ITEMS(existing, objects)
		if (equal(text_at(existing, "metadata.name"), name))
			object = existing;
	if (object == NULL)
		object = kube_request(k, "POST", PROTECTIONS_PATH,
				      PACK("{ss ss s{ss}}", "apiVersion", RESOURCE_VERSION, "kind",
					   "Protection", "metadata", "name", name));
	if (object == NULL)
		return -1;
	json_object_set(object, "status", status);
	return kube_request(k, "PUT", format("%s/status", path), object) != NULL ? 0 : -1;
}

int publish_protections(struct cluster *c, int64_t round_s)
{
	json_t *gaps = PACK("[]"), *changes;
	struct protection_view view = {c->name, status_applications(c, NULL, gaps)};
	const json_t *list;
	int rc = 0;

	view.silence =
		view.applications != NULL ? silence_of(c, gaps) : format("%s", failure.message);
	view.round_s = round_s;
	view.now_s = wall_s();
	list = kube_request(c->kube, "GET", PROTECTIONS_PATH, NULL);
	if (list == NULL)
		return -1;
	changes = protection_view_changes(&view, at(list, "items"));
	FOR_KEYS(name, changes)
		rc |= write_protection(c->kube, name, json_object_get(changes, name),
				       at(list, "items"));
	return rc;
}

static void write_page(const void *unused, FILE *out)
{
	pthread_mutex_lock(&page.mutex);
	fputs(or_else(page.text, ""), out);
	pthread_mutex_unlock(&page.mutex);
}

int publish_metrics_listen(const char *address)
{
	static struct metrics_page listener = {write_page};

	return metrics_listen(address, &listener, &failure);
}

int publish_metrics(struct kube *k)
{
	SCOPE;
	const json_t *protections = kube_request(k, "GET", PROTECTIONS_PATH, NULL),
		     *recoveries = protections != NULL
					   ? kube_request(k, "GET", RECOVERIES_PATH, NULL)
					   : NULL;
	char *text = NULL;
	size_t bytes;
	FILE *out;

	/* The kind Recovery need not be installed. */
	if (protections == NULL || (recoveries == NULL && !failed_with("not_found")))
		return -1;
	out = open_memstream(&text, &bytes);
	if (out == NULL)
		return FAIL_ERRNO(&failure, "allocate", "the metrics");
	resource_metrics(out, at(protections, "items"), at(recoveries, "items"));
	fclose(out);
	pthread_mutex_lock(&page.mutex);
	free(page.text);
	page.text = text;
	pthread_mutex_unlock(&page.mutex);
	return 0;
}
