/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finding a cluster's sites.
 *
 * With --config, the driver's file names them.  Otherwise we reproduce the /etc/twinshore of the
 * chart's pods from the ConfigMap and Secrets that they mount, so a kubeconfig is all that a user
 * needs.  The TLS libraries want paths, but private keys should not reach a disk: the temporary
 * directory holds only links to memory files of this process.
 */
#include "tools/cmd/app/cluster.h"

#include <ftw.h>
#include <libgen.h>
#include <sys/mman.h>
#include <unistd.h>

#include "tools/cmd/app/archive.h"

#define MOUNT_POINT "/etc/twinshore"
#define HOSTED_POOL "hosted-pool" /* a file beside csi.yaml */
#define KEY_SECRET "twinshore-app-key"
#define WAIT_DEFAULT_MS 600000u
#define CONNECT_MS 2500u /* short, because a failover waits this long for the lost site */
#define CONNECT_LOCAL_MS 10000u
#define REQUEST_MS 30000u
#define SKIP_FACTOR \
	10 /* a site is left alone for this many times the duration of a failed attempt */
#define SKIP_MAX_NS (20 * SEC_NS)

static json_t *driver_object(const struct cluster *c, const char *resource, const char *name)
{
	return kube_request(c->kube, "GET",
			    format("/api/v1/namespaces/%s/%s/%s",
				   url_escape(c->options.driver_namespace), resource, name),
			    NULL);
}

static int remove_entry(const char *path, const struct stat *st, int type, struct FTW *walk)
{
	return remove(path);
}

static void remove_tree(void *path)
{
	nftw(path, remove_entry, 4, FTW_DEPTH | FTW_PHYS);
}

static int link_content(const char *root, const char *name, const json_t *content)
{
	const char *path = format("%s/%s", root, name);
	size_t bytes = json_string_length(content);
	int fd;

	if (strstr(name, "..") != NULL || access(path, F_OK) == 0)
		return 0;
	if (content == NULL || directory_create(dirname(format("%s", path)), &failure) < 0)
		return -1;
	fd = memfd_create("twinshore", MFD_CLOEXEC);
	if (fd < 0 || write(fd, text_of(content), bytes) != (ssize_t)bytes ||
	    symlink(format("/proc/self/fd/%d", fd), path) < 0)
		return FAIL_ERRNO(&failure, "create", path);
	return 0;
}

static int project_source(const struct cluster *c, const char *root, const json_t *source)
{
	const char *secret = text_at(source, "secret.name");
	json_t *object =
		is_set(secret) ? driver_object(c, "secrets", secret)
			       : driver_object(c, "configmaps", text_at(source, "configMap.name"));
	json_t *data = at(object, "data");

	if (object == NULL)
		return json_is_true(at(source, "secret.optional")) ? 0 : -1;
	if (has_key(data, HOSTED_POOL) &&
	    link_content(root, HOSTED_POOL, at(data, HOSTED_POOL)) < 0)
		return -1;
	if (has_key(data, "csi.yaml"))
		return link_content(root, "csi.yaml", json_object_get(data, "csi.yaml"));
	FOR_ITEMS(item, at(source, "secret.items"))
		if (link_content(root, text_at(item, "path"),
				 base64_content(member_text(data, text_at(item, "key")), secret)) <
		    0)
			return -1;
	return 0;
}

static int find_sources(const struct cluster *c, const char *resource, json_t *sources)
{
	json_t *list = kube_request(c->kube, "GET",
				    format("/apis/apps/v1/namespaces/%s/%s?labelSelector=%s",
					   url_escape(c->options.driver_namespace), resource,
					   url_escape("app.kubernetes.io/name=twinshore")),
				    NULL);

	FOR_ITEMS(workload, at(list, "items"))
		FOR_ITEMS(volume, at(workload, "spec.template.spec.volumes"))
			FOR_ITEMS(source, at(volume, "projected.sources"))
				if (equal(text_at(volume, "name"), "config") &&
				    !has_item(sources, source))
					json_array_append(sources, source);
	return list != NULL ? 0 : -1;
}

/* Returns the directory that stands for MOUNT_POINT. */
static const char *project_chart(const struct cluster *c)
{
	char *root = format("%s/twinshore-XXXXXX", or_else(getenv("TMPDIR"), "/tmp"));
	json_t *sources = PACK("[]");

	if (find_sources(c, "deployments", sources) < 0 ||
	    find_sources(c, "daemonsets", sources) < 0)
		return NULL;
	if (json_array_size(sources) == 0)
		return fail_null("config",
				 "Pass --driver-namespace, or the driver's csi.yaml with --config.",
				 "cannot find the Twinshore chart in namespace %s at %s",
				 c->options.driver_namespace, c->kube->url);
	if (mkdtemp(root) == NULL)
		return fail_null("io", "", "cannot create %s: %m", root);
	scope_own(root, remove_tree);
	FOR_ITEMS(source, sources)
		if (project_source(c, root, source) < 0)
			return NULL;
	return root;
}

static const char *rebase(const char *path, const char *root)
{
	return starts_with(path, MOUNT_POINT) ? format("%s%s", root, path + strlen(MOUNT_POINT))
					      : path;
}

static void close_clients(void *cluster)
{
	struct cluster *c = cluster;

	for (size_t i = 0; i < c->site_count; i++) {
		ts_close(c->sites[i].client);
		ts_close(c->sites[i].bulk);
	}
	for (size_t i = 0; i < c->pool_count; i++)
		ts_close(c->pools[i].router);
}

/* A certificate from the command line may suit only one pool, so a failure just disables the site. */
static struct ts_client *open_client(struct storage_site *site, struct ts_options options,
				     const char *addresses, uint32_t timeout_ms)
{
	struct ts_client *client;

	options.addresses = addresses;
	options.timeout_ms = timeout_ms;
	if (ts_open(&options, &client, &site->outage) < 0)
		site->skip_until_ns = UINT64_MAX;
	return client;
}

static const char *pem_path(const char *option, const char *variable, const char *directory,
			    const char *file)
{
	return or_else(option,
		       or_else(getenv(variable),
			       is_set(directory) ? format("%s/%s", directory, file) : NULL));
}

static struct storage_site *add_site(struct cluster *c, const struct storage_pool *pool,
				     const struct site *entry)
{
	struct storage_site *site = &c->sites[c->site_count++];

	*site = pool->template;
	COPY(site->name, entry->name);
	COPY(site->nbd, or_else(entry->nbd, ""));
	site->local = entry->local;
	site->client = open_client(site, pool->options, entry->admin,
				   site->local ? CONNECT_LOCAL_MS : CONNECT_MS);
	site->bulk = open_client(site, pool->options, entry->admin, REQUEST_MS);
	return site;
}

static void add_pool(struct cluster *c, const struct pool *pool, const char *root)
{
	const char *certs = rebase(or_else(pool->admin_certs, ""), root), *addresses = "";
	struct storage_pool *added = &c->pools[c->pool_count++];
	struct storage_site unused;

	added->options = (struct ts_options){
		.tls_ca = pem_path(c->ctl->admin_ca, "TWINSHORE_ADMIN_CA", certs, "ca-cert.pem"),
		.tls_cert = pem_path(c->ctl->admin_cert, "TWINSHORE_ADMIN_CERT", certs,
				     "client-cert.pem"),
		.tls_key =
			pem_path(c->ctl->admin_key, "TWINSHORE_ADMIN_KEY", certs, "client-key.pem"),
		.tls_crl = pem_path(c->ctl->admin_crl, "TWINSHORE_ADMIN_CRL", "", ""),
		.program = "twinshore-app",
	};
	added->template =
		(struct storage_site){.pool = pool->name,
				      .tag = pool->tag,
				      .config = pool,
				      .nbd_certs = rebase(or_else(pool->nbd_certs, ""), root)};
	for (size_t i = 0; i < pool->n_sites; i++) {
		add_site(c, added, pool->sites[i]);
		if (i < TS_ADDRESSES_MAX)
			addresses = format("%s%s%s", addresses, i != 0 ? "," : "",
					   pool->sites[i]->admin);
	}
	added->router = open_client(&unused, added->options, addresses, 2 * CONNECT_MS);
	if (added->router != NULL)
		ts_follow(added->router);
}

struct storage_site *cluster_site(struct cluster *c, const struct storage_pool *pool,
				  const char *wanted)
{
	const char *name, *admin;

	for (struct storage_site *s = c->sites; s < c->sites + c->site_count; s++)
		if (s->pool == pool->template.pool && equal(s->name, wanted))
			return s;
	for (uint32_t i = 0; pool->router != NULL && ts_listed_site(pool->router, i, &name, &admin);
	     i++)
		if (equal(name, wanted) && c->site_count < c->site_capacity)
			return add_site(c, pool,
					&(struct site){(char *)name, (char *)admin,
						       (char *)ts_listed_nbd(pool->router, name)});
	return fail_null("config", "Correct the sites in the driver's configuration.",
			 "cannot use site %s: pool %s does not list it", wanted,
			 pool->template.pool);
}

struct storage_site *cluster_locate(struct cluster *c, const char *group)
{
	bool absent = false, incomplete = false;
	struct ts_error unreadable = {0};

	for (const struct storage_pool *pool = c->pools; pool < c->pools + c->pool_count; pool++) {
		struct storage_site *site;
		ts_status *status;

		if (pool->router == NULL)
			continue;
		if (ts_status_lookup(pool->router, group, &status, &failure) < 0) {
			absent |= failed_with("not_found") || failure.incomplete;
			incomplete |= !failed_with("not_found");
			if (failed_with("unavailable"))
				unreadable = failure;
			continue;
		}
		site = cluster_site(c, pool, ts_status_site(status));
		ts_status_free(status);
		return site;
	}
	if (is_set(unreadable.code))
		return fail_null(unreadable.code, unreadable.hint, "%s", unreadable.message);
	if (absent) {
		error_set(&failure, "not_found", "", "cannot find group %s at any reachable site",
			  group);
		failure.incomplete = incomplete;
		return NULL;
	}
	return fail_null("unreachable", failure.hint, "cannot reach any site: %s",
			 or_else(cluster_outage(c), failure.message));
}

static const char *read_hosted_pool(const char *config_path)
{
	const char *path = format("%s/" HOSTED_POOL, dirname(format("%s", config_path)));

	return access(path, F_OK) == 0 ? text_of(file_content(path)) : "";
}

struct cluster *cluster_open(const struct ctl *ctl, const struct cluster_options *options)
{
	struct cluster *c = scope_allocate(sizeof(*c));
	bool site_known = options->site == NULL;
	const char *root = MOUNT_POINT, *path;
	struct csi_config config = {0};

	*c = (struct cluster){ctl, *options,
			      .wait_ms = ctl->timeout_given ? ctl->timeout_ms : WAIT_DEFAULT_MS};
	c->options.driver_namespace = or_else(options->driver_namespace, "twinshore");
	c->kube = kube_open(options->kubeconfig, options->context);
	if (c->kube != NULL && !is_set(options->config))
		root = project_chart(c);
	if (c->kube == NULL || root == NULL)
		return NULL;
	path = or_else(options->config, format("%s/csi.yaml", root));
	if (csi_config_load(&scope_region, path, &config, &failure) < 0)
		return NULL;
	c->hosted_pool = read_hosted_pool(path);
	c->name = config.cluster;
	c->driver = config.driver;
	c->site_capacity = config.n_pools * POOL_SITES_MAX;
	c->sites = scope_allocate(c->site_capacity * sizeof(*c->sites));
	c->pools = scope_allocate(config.n_pools * sizeof(*c->pools));
	scope_own(c, close_clients);
	for (struct pool **pool = config.pools; pool < config.pools + config.n_pools; pool++) {
		add_pool(c, *pool, root);
		site_known = site_known || site_named(*pool, options->site) != NULL;
	}
	if (!site_known)
		return fail_null("not_found", "",
				 "cannot use site %s: the driver of cluster %s does not list it",
				 options->site, c->name);
	return kube_discover(c->kube) == 0 ? c : NULL;
}

json_t *cluster_keys(const struct cluster *c)
{
	const char *name = c->options.key_file;
	json_t *content, *secret;

	if (name != NULL) {
		content = file_content(name);
	} else {
		name = "item 'key' of Secret " KEY_SECRET;
		secret = driver_object(c, "secrets", KEY_SECRET);
		if (secret == NULL && failed_with("not_found"))
			return fail_null(
				"config",
				format("Create one key with 'openssl rand -hex 32 >app.key'. In each cluster, run 'kubectl -n %s create secret generic " KEY_SECRET
				       " --from-file=key=app.key'.",
				       c->options.driver_namespace),
				"cannot find the encryption key: cluster %s has no Secret " KEY_SECRET,
				c->name);
		content = secret != NULL ? base64_content(text_at(secret, "data.key"), name) : NULL;
	}
	return content != NULL ? keys_parse(content, name) : NULL;
}

json_t *cluster_namespace(const struct cluster *c, const char *name)
{
	json_t *namespace = kube_request(c->kube, "GET",
					 format("/api/v1/namespaces/%s", url_escape(name)), NULL);

	return namespace == NULL && failed_with("not_found") ? PACK("{}") : namespace;
}

const char *cluster_outage(const struct cluster *c)
{
	json_t *answered = PACK("{}"), *causes = PACK("[]");

	for (size_t i = 0; i < c->site_count; i++)
		if (c->sites[i].skip_until_ns == 0)
			json_object_set(answered, c->sites[i].pool, json_true());
	for (size_t i = 0; i < c->site_count; i++)
		if (!has_key(answered, c->sites[i].pool))
			append_text(causes, format("pool %s: %s", c->sites[i].pool,
						   c->sites[i].outage.message));
	return or_else(summarize(causes), NULL);
}

void cluster_progress(const struct cluster *c, const char *step)
{
	if (c->ctl->progress)
		fprintf(stderr, "%s: %s\n", c->name, step);
}

static void free_response(void *response)
{
	ts_response_free(response);
}

Adm__Response *site_ask(struct storage_site *site, Adm__Request *request)
{
	uint64_t begun_ns = monotonic_ns();
	Adm__Response *response = NULL;

	if (begun_ns < site->skip_until_ns) {
		failure = site->outage;
		return NULL;
	}
	if (ts_connect(site->client, &failure) < 0) {
		error_set(&failure, failed_with("timeout") ? "unreachable" : failure.code,
			  failure.hint, "site %s: %s", site->name, failure.message);
		site->skip_until_ns = monotonic_ns() +
				      MIN(SKIP_MAX_NS, SKIP_FACTOR * (monotonic_ns() - begun_ns));
		site->outage = failure;
		return NULL;
	}
	site->skip_until_ns = 0;
	if (request->timeout_ms == 0)
		request->timeout_ms = REQUEST_MS;
	ts_call(site->client, request, 0, &response, &failure);
	return scope_own(response, free_response);
}
