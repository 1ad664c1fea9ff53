/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What a site reports about its machine, so that `machine replace` can restore it.
 *
 * The report is a JSON document in the cluster's settings; ../settings/README.md lists its members.  The
 * configuration is read at the start and after a reload, so an edit counts once it is applied.  The stores and the
 * certificates change without a reload, and are read for each report.  A store that is not open keeps its last facts.
 */
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "engine/base/size.h"
#include "engine/base/version.h"
#include "engine/config/certs.h"
#include "engine/config/config_stores.h"
#include "engine/config/config_tree.h"
#include "engine/daemon/node/advertise.h"
#include "engine/daemon/node/daemon.h"
#include "engine/daemon/site/directory.h"
#include "engine/store/store.h"

#define CERT_BEGIN "-----BEGIN CERTIFICATE-----"
#define CERT_END "-----END CERTIFICATE-----"
#define CERT_BYTES_MAX 1536 /* a larger one is not from `twinshore pki` */

void daemon_report_free(struct daemon *d)
{
	json_decref(d->report);
	d->report = NULL;
}

/* The keys that the administrator has to set again at a successor. */
static json_t *omitted_keys(const json_t *tree)
{
	static const char *const keys[] = {"hooks",	  "webhook",
					   "admin_group", "nbd.socket_group",
					   "nbd.allow",	  "metrics.links"};
	json_t *found = json_array();

	for (size_t i = 0; i < ARRAY_COUNT(keys); i++)
		if (config_tree_get(tree, keys[i]) != NULL)
			json_array_append_new(found, json_string(keys[i]));
	return found;
}

void daemon_report_load(struct daemon *d)
{
	char host[CONFIG_PATH_BYTES] = "";
	struct pem_text file;
	json_t *tree;

	if (d->reload.errors[CONFIG_RELOAD_RESTART][0] != '\0')
		return;
	file = certs_read_text(d->reload.path);
	tree = config_tree_parse(file.data != NULL ? file.data : "", file.bytes);
	(void)gethostname(host, sizeof(host) - 1);
	host[strcspn(host, ".")] = '\0';
	if (json_object_size(tree) != 0) {
		daemon_report_free(d);
		d->report =
			json_pack("{ss so* so so sO*}", "version", TWINSHORE_VERSION, "hostname",
				  json_string(host), "config", config_tree_reported(tree),
				  "omitted", omitted_keys(tree), "members",
				  config_is_listed_member(&d->config)
					  ? config_tree_get(tree, "quorum.members")
					  : NULL);
	}
	json_decref(tree);
	free(file.data);
}

/* Only the first certificate, because the file can have its key too.  "" if it cannot be read. */
static json_t *certificate_in(const char *path)
{
	struct pem_text file = certs_read_text(path);
	char *text = file.data != NULL ? strndup(file.data, file.bytes) : NULL;
	const char *begin = text != NULL ? strstr(text, CERT_BEGIN) : NULL;
	const char *end = begin != NULL ? strstr(begin, CERT_END) : NULL;
	json_t *cert = end != NULL && end - begin < CERT_BYTES_MAX
			       ? json_sprintf("%.*s" CERT_END "\n", (int)(end - begin), begin)
			       : json_string("");

	free(text);
	free(file.data);
	return cert;
}

/* NULL unless the machine is a client too. */
static json_t *client_certificate(const struct daemon *d)
{
	const char *slash = strrchr(d->reload.path, '/');
	char path[2 * CONFIG_PATH_BYTES];

	snprintf(path, sizeof(path), "%.*sclient/client-cert.pem",
		 slash != NULL ? (int)(slash + 1 - d->reload.path) : 0, d->reload.path);
	return access(path, F_OK) == 0 ? certificate_in(path) : NULL;
}

/* NULL for a device, and for a file in the root filesystem. */
static json_t *mount_point_of(const char *store)
{
	char path[CONFIG_PATH_BYTES];
	struct stat own, above;

	snprintf(path, sizeof(path), "%s", store);
	if (config_store_is_device(store) || stat(store, &own) < 0)
		return NULL;
	for (char *slash; (slash = strrchr(path, '/')) != NULL;) {
		size_t bytes = strlen(path);

		*slash = '\0';
		if (stat(slash != path ? path : "/", &above) == 0 && above.st_dev != own.st_dev)
			return json_stringn(store, bytes);
	}
	return NULL;
}

static void status_here(struct shard_view *v, void *status)
{
	if (v->conductor != NULL)
		store_status_brief(v->store, status);
}

static json_t *last_facts(const json_t *stores, const char *path)
{
	for (size_t i = 0; i < json_array_size(stores); i++) {
		const char *other =
			json_string_value(json_object_get(json_array_get(stores, i), "path"));

		if (other != NULL && strcmp(other, path) == 0)
			return json_array_get(stores, i);
	}
	return NULL;
}

/* The filesystem is examined once after each reload, because a call on a failing disk can block. */
static json_t *describe_store(struct daemon *d, const char *path, const json_t *last)
{
	struct shard_directory *shards = shard_set_directory(shard_threads_set(d->shards));
	const json_t *known = last_facts(json_object_get(d->report, "stores"), path);
	struct store_status status = {0};
	struct shard_summary summary;
	char uuid[UUID_TEXT_BYTES];

	for (uint32_t i = 0; i < SHARDS_MAX; i++)
		if (shards->describe(shards, i, &summary) && summary.answers &&
		    strcmp(summary.path, path) == 0)
			(void)shards->call(shards, i, status_here, &status);
	if (status.bytes == 0)
		return last != NULL ? json_deep_copy(last) : json_pack("{ss}", "path", path);
	uuid_format(&status.uuid, uuid);
	return json_pack("{ss sI ss so*}", "path", path, "size", (json_int_t)status.bytes, "uuid",
			 uuid, "mount",
			 json_object_get(known, "size") != NULL
				 ? json_incref(json_object_get(known, "mount"))
				 : mount_point_of(path));
}

char *daemon_report_text(void *daemon, const void *last, size_t last_bytes)
{
	struct daemon *d = daemon;
	const struct config *config = &d->reload.running;
	struct site_endpoints endpoints;
	json_t *before, *stores;
	const char *path;

	if (d->report == NULL)
		return NULL;
	before = json_loadb(last, last_bytes, 0, NULL);
	stores = json_array();
	for (uint32_t i = 0; (path = config_store_at(config, i)) != NULL; i++)
		json_array_append_new(
			stores,
			describe_store(d, path,
				       last_facts(json_object_get(before, "stores"), path)));
	json_decref(before);
	advertised_endpoints(config, &endpoints);
	json_object_set_new(d->report, "stores", stores);
	json_object_set_new(d->report, "nbd", json_string(endpoints.nbd));
	json_object_set_new(d->report, "admin", json_string(endpoints.admin));
	json_object_set_new(d->report, "cert", certificate_in(config->tls_cert));
	json_object_del(d->report, "client");
	json_object_set_new(d->report, "client", client_certificate(d));
	return json_dumps(d->report, JSON_COMPACT | JSON_SORT_KEYS);
}
