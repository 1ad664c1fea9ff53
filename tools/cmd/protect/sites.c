/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The commands of twinshore-protect with --cluster or --on.
 *
 * A command works on one context, which we point at the site that the client library chooses.  The
 * command itself still runs on the caller's machine: its paths are the caller's, and volume data
 * travels over the admin or NBD connection.
 */
#include "tools/cmd/protect/sites.h"

#include <limits.h>
#include <unistd.h>

#include "tools/lib/cli/cluster_mode.h"

bool sites_are_routed(const struct invocation *v)
{
	return v->ctl.cluster || v->ctl.on != NULL;
}

static bool connect_to(struct invocation *v, const struct ts_site *site)
{
	struct context *c = &v->context;

	if (c->client != NULL && strcmp(c->site, site->name) == 0)
		return true;
	ts_close(c->client);
	*c = (struct context){.options = client_options(&v->ctl)};
	c->options.addresses = site->admin;
	COPY(c->nbd_address, site->nbd);
	return context_open(c, NULL, NULL, &v->error) == 0;
}

bool sites_connect(struct invocation *v, const char *group)
{
	struct ts_cluster *cluster = cluster_handle(&v->ctl, &v->error);
	const struct ts_site *site;

	if (cluster == NULL)
		return false;
	site = v->ctl.on != NULL
		       ? ts_cluster_select(cluster, v->ctl.on, &v->error)
		       : ts_cluster_route(cluster,
					  REQUEST_OF(STATUS, status, .group = (char *)group),
					  &v->error);
	if (site == NULL)
		return false;
	cluster_report_failures(&v->ctl);
	return connect_to(v, site);
}

bool sites_confirm(struct invocation *v)
{
	const char *site;

	return !sites_are_routed(v) || cluster_confirm(&v->ctl, NULL, &site, &v->error) == 0;
}

bool sites_prefer_group(struct invocation *v, const char *group)
{
	return !v->ctl.cluster || sites_connect(v, group) || sites_connect(v, NULL);
}

/* With a NULL group: for any. */
static bool answers_for(const struct ts_cluster_groups *groups, const char *site, const char *group)
{
	for (const struct ts_cluster_group *g = groups->items; g < groups->items + groups->count;
	     g++)
		if (g->status != NULL && strcmp(g->site->name, site) == 0 &&
		    (group == NULL || strcmp(g->name, group) == 0))
			return true;
	return false;
}

void sites_filter_views(struct invocation *v)
{
	size_t kept = 0;

	for (size_t i = 0; i < v->views.count; i++) {
		struct group_view g = v->views.items[i];

		if (v->listed == NULL || answers_for(v->listed, v->context.site, g.name)) {
			v->views.items[kept++] = g;
		} else {
			json_decref(g.labels);
			json_decref(g.replicated);
		}
	}
	v->views.count = kept;
}

int sites_each(struct invocation *v, int (*visit)(struct invocation *v, void *arg), void *arg)
{
	struct ts_cluster_groups groups;
	struct ts_cluster *cluster;
	const struct ts_site *site;
	bool ok = true;

	if (!v->ctl.cluster || v->group[0] != '\0')
		return command_load_views(v) ? visit(v, arg) : -1;
	if (!command_accept(v, cluster_list(&v->ctl, &cluster, &groups)))
		return -1;
	cluster_report_storeless(&v->ctl);
	v->listed = &groups;
	for (size_t i = 0; ok && (site = ts_cluster_site(cluster, i)) != NULL; i++)
		if (answers_for(&groups, site->name, NULL))
			ok = connect_to(v, site) && command_load_views(v) && visit(v, arg) == 0;
	v->listed = NULL;
	return ok && sites_connect(v, NULL) ? 0 : -1;
}

void sites_add_omissions(json_t *document)
{
	const struct ts_site *site;
	json_t *sites, *groups;
	const char *group;

	if (cluster_failed_site(0) == NULL && cluster_unread_group(0) == NULL)
		return;
	sites = json_array();
	groups = json_array();
	for (size_t i = 0; (site = cluster_failed_site(i)) != NULL; i++)
		json_array_append_new(sites,
				      json_pack("{ss ss ss}", "site", site->name, "code",
						site->error.code, "message", site->error.message));
	for (size_t i = 0; (group = cluster_unread_group(i)) != NULL; i++)
		json_array_append_new(groups, json_string(group));
	json_object_set_new(document, "omitted_sites", sites);
	json_object_set_new(document, "omitted_groups", groups);
}

/* libnbd reads fixed names from one directory during the handshake. */
static const char *const tls_names[] = {"ca-cert.pem", "client-cert.pem", "client-key.pem",
					"ca-crl.pem"};
enum { TLS_CRL = 3, TLS_FILES };

static int append_file(FILE *out, const char *path, struct ts_error *error)
{
	FILE *in = fopen(path, "re");
	char buffer[4096];
	int rc;

	if (in == NULL)
		return FAIL_ERRNO(error, "use", path);
	for (size_t bytes; (bytes = fread(buffer, 1, sizeof(buffer), in)) != 0;)
		fwrite(buffer, 1, bytes, out);
	fputc('\n', out);
	rc = ferror(in) ? FAIL_ERRNO(error, "read", path) : 0;
	fclose(in);
	return rc;
}

static int join_lists(const char *path, const char *own, const char *learned,
		      struct ts_error *error)
{
	FILE *out = fopen(path, "we");
	int rc;

	if (out == NULL)
		return FAIL_ERRNO(error, "create", path);
	rc = own != NULL ? append_file(out, own, error) : 0;
	if (rc == 0)
		rc = append_file(out, learned, error);
	return fclose(out) != 0 && rc == 0 ? FAIL_ERRNO(error, "write", path) : rc;
}

/* An element of `files` may be NULL, and so may `learned_crl`. */
static int open_with_files(const char *address, const char *export,
			   const char *const files[TLS_FILES], const char *learned_crl,
			   struct nbd_link *ret, struct ts_error *error)
{
	char directory[PATH_BYTES], link[PATH_MAX], real[PATH_MAX];
	int rc = 0;

	FORMAT(directory, "%s/twinshore-XXXXXX",
	       getenv("TMPDIR") != NULL ? getenv("TMPDIR") : "/tmp");
	if (mkdtemp(directory) == NULL)
		return FAIL_ERRNO(error, "create", directory);
	for (size_t i = 0; rc == 0 && i < TLS_FILES; i++) {
		FORMAT(link, "%s/%s", directory, tls_names[i]);
		if (i == TLS_CRL && learned_crl != NULL)
			rc = join_lists(link, files[i], learned_crl, error);
		else if (files[i] != NULL &&
			 (realpath(files[i], real) == NULL || symlink(real, link) < 0))
			rc = FAIL_ERRNO(error, "use", files[i]);
	}
	if (rc == 0)
		rc = nbd_link_open(ret, address, export, directory, error);
	for (size_t i = 0; i < TLS_FILES; i++) {
		FORMAT(link, "%s/%s", directory, tls_names[i]);
		unlink(link);
	}
	rmdir(directory);
	return rc;
}

int sites_open_address(const char *address, const char *export, const char *certs,
		       const char *learned_crl, struct nbd_link *ret, struct ts_error *error)
{
	char paths[TLS_FILES][PATH_MAX];
	const char *files[TLS_FILES];

	if (certs == NULL || access(learned_crl, R_OK) < 0)
		return nbd_link_open(ret, address, export, certs, error);
	for (size_t i = 0; i < TLS_FILES; i++) {
		FORMAT(paths[i], "%s/%s", certs, tls_names[i]);
		files[i] = access(paths[i], F_OK) == 0 ? paths[i] : NULL;
	}
	return open_with_files(address, export, files, learned_crl, ret, error);
}

/* The admin connection has already checked the site against the learned revocation lists. */
static int open_as_admin(const struct context *c, const char *export, struct nbd_link *ret,
			 struct ts_error *error)
{
	const char *const files[TLS_FILES] = {c->options.tls_ca, c->options.tls_cert,
					      c->options.tls_key, c->options.tls_crl};

	if (open_with_files(c->nbd_address, export, files, NULL, ret, error) == 0)
		return 0;
	return FAIL_HINT(
		error, error->code,
		ts_error_is(error, "not_found")
			? ""
			: "The site must offer NBD with TLS, and the allow list must admit your certificate, as after 'twinshore allow add admin'.",
		"site %s at %s: %s", c->site, c->nbd_address, error->message);
}

int sites_open_export(const struct context *c, const char *export, const char *certs,
		      struct nbd_link *ret, struct ts_error *error)
{
	char address[2 * PATH_BYTES];

	if (!c->is_local)
		return certs != NULL ? nbd_link_open(ret, c->nbd_address, export, certs, error)
				     : open_as_admin(c, export, ret, error);
	FORMAT(address, "unix:%s", c->nbd_socket);
	return nbd_link_open(ret, address, export, NULL, error);
}
