/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The snapshot behind a mount, wherever its group goes.
 *
 * When a read fails, we find the group's site as the command did at first, open the export there and
 * repeat the read.  The name may mean another snapshot by then, whose blocks must never be mixed with
 * those in the page cache.  We therefore compare the snapshot's UUID.  With --site there is no admin
 * connection to tell it, and we compare the first ranges that were read, which hold the filesystem's
 * superblock and journal.  A thread keeps the list of sites current while the mount is idle.
 */
#include <pthread.h>
#include <unistd.h>

#include "engine/base/crc.h"
#include "engine/os/posix/address_input.h"
#include "tools/cmd/protect/mount.h"
#include "tools/cmd/protect/sites.h"
#include "tools/lib/cli/client.h"
#include "tools/lib/cli/client_config.h"
#include "tools/lib/cli/cluster_mode.h"
#include "tools/lib/common/site_cache.h"

#define SILENCE_MS 20000
#define OUTAGE_NS (60 * SEC_NS)
#define RETRY_NS (250 * MS_NS)
#define REFRESH_NS (30 * SEC_NS)
#define SAMPLES_MAX 256U

struct snapshot_source {
	struct invocation *v;
	const char *export, *certs;
	bool direct;		/* --site */
	const char *configs[2]; /* whose site caches it uses then; each may be NULL */
	char learned_crl[PATH_MAX];
	struct nbd_link link;
	uint64_t bytes;
	char uuid[UUID_TEXT_BYTES];
	struct sample {
		uint64_t offset;
		uint32_t bytes, checksum;
	} samples[SAMPLES_MAX];
	uint32_t sample_count;
	uint64_t outage_since_ns; /* 0: the last read has succeeded */
	pthread_mutex_t mutex;	  /* of `v` */
};

static int open_at(struct snapshot_source *s, const char *address, struct ts_error *error)
{
	return sites_open_address(address, s->export, s->certs, s->learned_crl, &s->link, error);
}

/* The failure at the caller's sites says more than one at these. */
static int open_at_cached_site(struct snapshot_source *s, const char *given)
{
	struct site_cache cache;
	struct ts_error ignored;

	for (size_t i = 0; i < ARRAY_COUNT(s->configs); i++) {
		site_cache_load(s->configs[i] != NULL ? s->configs[i] : "", given, false, &cache);
		for (const struct site_endpoints *site = cache.sites;
		     site < cache.sites + cache.count; site++)
			if (site->nbd[0] != '\0' && strstr(given, site->nbd) == NULL &&
			    open_at(s, site->nbd, &ignored) == 0)
				return 0;
	}
	return -1;
}

static int open_at_given_site(struct snapshot_source *s)
{
	struct invocation *v = s->v;
	char address[2 * PATH_BYTES], given[4 * PATH_BYTES] = "";
	const char *site;
	int at = 0;

	while ((site = ctl_next(&v->ctl, "--site", &at)) != NULL) {
		if (address_complete(site, PORT_NBD, false, address) < 0)
			return FAIL(
				&v->error, "usage",
				"invalid --site '%.80s': expected HOST, HOST:PORT or unix:/PATH",
				site);
		if (open_at(s, address, &v->error) == 0)
			return 0;
		format_into(given + strlen(given), sizeof(given) - strlen(given), "%s,", address);
	}
	return open_at_cached_site(s, given);
}

static bool find_site(struct invocation *v)
{
	if (v->context.client == NULL)
		return command_connect(v, NULL, v->group);
	if (!sites_are_routed(v))
		return context_find_group(&v->context, v->group, &v->error) == 0;
	client_forget();
	cluster_expire();
	return sites_connect(v, v->group);
}

static int note_uuid(void *arg, const Adm__Response *response, struct ts_error *error)
{
	if (response->objects->n_objects == 1)
		format_into(arg, UUID_TEXT_BYTES, "%s", response->objects->objects[0]->uuid);
	return 0;
}

static int fail_replaced(struct snapshot_source *s)
{
	nbd_link_close(&s->link);
	return FAIL(&s->v->error, "stale", "%s has been replaced by another snapshot", s->export);
}

/* The open export keeps the snapshot from being replaced before we have its UUID. */
static int open_at_group(struct snapshot_source *s)
{
	struct invocation *v = s->v;
	const struct context *c = &v->context;
	char uuid[UUID_TEXT_BYTES] = "";

	if (!find_site(v))
		return -1;
	if ((c->is_local ? c->nbd_socket : c->nbd_address)[0] == '\0')
		return FAIL_HINT(&v->error, "invalid", "Pass its NBD address with --site.",
				 "site %s has no NBD socket on this machine", c->site);
	if (sites_open_export(c, s->export, s->certs, &s->link, &v->error) < 0 ||
	    context_list(c,
			 OBJECT_QUERY(.kind = ADM__OBJECT_KIND__SNAPSHOT, .group = v->group,
				      .name = v->snapshot),
			 note_uuid, uuid, &v->error) < 0)
		return -1;
	ts_disconnect(c->client);
	if (s->bytes == 0)
		COPY(s->uuid, uuid);
	return strcmp(s->uuid, uuid) == 0 ? 0 : fail_replaced(s);
}

static int compare_samples(struct snapshot_source *s)
{
	int rc = s->link.bytes == s->bytes ? 0 : fail_replaced(s);

	for (const struct sample *p = s->samples; rc == 0 && p < s->samples + s->sample_count;
	     p++) {
		void *data = array_extend(NULL, 0, p->bytes);

		rc = nbd_link_read(&s->link, p->offset, p->bytes, data, &s->v->error);
		if (rc == 0 && crc32c(data, p->bytes) != p->checksum)
			rc = fail_replaced(s);
		free(data);
	}
	return rc;
}

static int reopen(struct snapshot_source *s, struct ts_error *error)
{
	int rc;

	pthread_mutex_lock(&s->mutex);
	rc = (s->direct ? open_at_given_site(s) : open_at_group(s)) < 0 ? -1 : compare_samples(s);
	if (rc < 0) {
		nbd_link_close(&s->link);
		*error = s->v->error;
	}
	pthread_mutex_unlock(&s->mutex);
	return rc;
}

/* Once an outage has lasted, each read makes one attempt instead of waiting again. */
static int read_snapshot(void *arg, uint64_t offset, size_t bytes, void *ret,
			 struct ts_error *error)
{
	struct snapshot_source *s = arg;

	for (unsigned attempt = 0;; attempt++) {
		bool fresh = s->link.handle == NULL;

		if ((!fresh || reopen(s, error) == 0) &&
		    nbd_link_read(&s->link, offset, bytes, ret, error) == 0)
			break;
		if (s->outage_since_ns == 0)
			s->outage_since_ns = monotonic_ns();
		if (fresh && (s->link.handle != NULL || ts_error_is(error, "stale") ||
			      monotonic_ns() >= s->outage_since_ns + OUTAGE_NS))
			return -1;
		nbd_link_close(&s->link);
		sleep_ns(attempt != 0 ? RETRY_NS : 0);
	}
	s->outage_since_ns = 0;
	if (s->direct && s->sample_count < SAMPLES_MAX)
		s->samples[s->sample_count++] =
			(struct sample){offset, (uint32_t)bytes, crc32c(ret, bytes)};
	return 0;
}

static void *refresh_sites(void *arg)
{
	struct snapshot_source *s = arg;

	for (;;) {
		sleep_ns(REFRESH_NS);
		pthread_mutex_lock(&s->mutex);
		if (find_site(s->v))
			ts_disconnect(s->v->context.client);
		pthread_mutex_unlock(&s->mutex);
	}
	return NULL;
}

/* The helper leaves the working directory before it needs these files again. */
static void make_absolute(const char **to, const char *path)
{
	static char paths[7][PATH_MAX];
	static size_t count;

	if (path == NULL || count == ARRAY_COUNT(paths) || access(path, F_OK) < 0)
		return;
	path_make_absolute(path, paths[count]);
	*to = paths[count++];
}

static struct snapshot_source source = {.link.silence_ms = SILENCE_MS,
					.mutex = PTHREAD_MUTEX_INITIALIZER};

int snapshot_source_open(struct invocation *v, const char *export, const char *certs,
			 struct disk_source *ret, uint32_t *ret_block_bytes)
{
	const struct ts_options options = client_options(&v->ctl);
	struct snapshot_source *s = &source;
	pthread_t thread;

	s->v = v;
	s->export = export;
	s->certs = certs;
	s->direct = ctl_next(&v->ctl, "--site", &(int){0}) != NULL;
	if (!v->ctl.no_follow) {
		make_absolute(&s->configs[0], v->ctl.config->path);
		if (!v->ctl.config->is_named &&
		    strcmp(v->ctl.config->path, CLIENT_CONFIG_SYSTEM) != 0)
			s->configs[1] = CLIENT_CONFIG_SYSTEM;
	}
	client_revocations_path(&v->ctl, certs, s->learned_crl);
	make_absolute(&s->certs, certs);
	make_absolute(&v->ctl.admin, v->ctl.admin);
	make_absolute(&v->ctl.admin_ca, options.tls_ca);
	make_absolute(&v->ctl.admin_cert, options.tls_cert);
	make_absolute(&v->ctl.admin_key, options.tls_key);
	make_absolute(&v->ctl.admin_crl, options.tls_crl);
	if ((s->direct ? open_at_given_site(s) : open_at_group(s)) < 0)
		return -1;
	s->bytes = s->link.bytes;
	*ret = (struct disk_source){read_snapshot, s, s->bytes};
	*ret_block_bytes = s->link.block_bytes;
	if (!s->direct && pthread_create(&thread, NULL, refresh_sites, s) == 0)
		pthread_detach(thread);
	return 0;
}

void snapshot_source_close(void)
{
	pthread_mutex_lock(&source.mutex); /* for good, which stops the thread */
	nbd_link_close(&source.link);
}
