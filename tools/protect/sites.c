/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The commands of twinshore-protect with --cluster or --on.
 *
 * A command works on one context, which we point at the site that the client library chooses.  The
 * command itself still runs on the caller's machine: its paths are the caller's, and volume data
 * travels over the admin or NBD connection.
 */
#include "tools/protect/sites.h"

#include <limits.h>
#include <unistd.h>

#include "tools/ctl/cluster_mode.h"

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

	if (cluster_failed_site(0) == NULL)
		return;
	sites = json_array();
	groups = json_array();
	for (size_t i = 0; (site = cluster_failed_site(i)) != NULL; i++)
		json_array_append_new(sites,
				      json_pack("{ss ss ss}", "site", site->name, "code",
						site->error.code, "message", site->error.message));
	for (size_t i = 0; (group = cluster_omitted_group(i)) != NULL; i++)
		json_array_append_new(groups, json_string(group));
	json_object_set_new(document, "omitted_sites", sites);
	json_object_set_new(document, "omitted_groups", groups);
}

/* libnbd reads fixed names from one directory during the handshake. */
static int open_as_admin(const struct context *c, const char *export, struct nbd_link *ret,
			 struct ts_error *error)
{
	const char *const files[][2] = {{"ca-cert.pem", c->options.tls_ca},
					{"client-cert.pem", c->options.tls_cert},
					{"client-key.pem", c->options.tls_key},
					{"ca-crl.pem", c->options.tls_crl}};
	char directory[PATH_BYTES], link[PATH_MAX], real[PATH_MAX];
	int rc = 0;

	FORMAT(directory, "%s/twinshore-XXXXXX",
	       getenv("TMPDIR") != NULL ? getenv("TMPDIR") : "/tmp");
	if (mkdtemp(directory) == NULL)
		return FAIL_ERRNO(error, "create", directory);
	for (size_t i = 0; rc == 0 && i < ARRAY_COUNT(files); i++) {
		FORMAT(link, "%s/%s", directory, files[i][0]);
		if (files[i][1] != NULL &&
		    (realpath(files[i][1], real) == NULL || symlink(real, link) < 0))
			rc = FAIL_ERRNO(error, "use", files[i][1]);
	}
	if (rc == 0 && nbd_link_open(ret, c->nbd_address, export, directory, error) < 0)
		rc = FAIL_HINT(
			error, error->code,
			ts_error_is(error, "not_found")
				? ""
				: "The site must offer NBD with TLS, and the allow list must admit your certificate.",
			"site %s at %s: %s", c->site, c->nbd_address, error->message);
	for (size_t i = 0; i < ARRAY_COUNT(files); i++) {
		FORMAT(link, "%s/%s", directory, files[i][0]);
		unlink(link);
	}
	rmdir(directory);
	return rc;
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
