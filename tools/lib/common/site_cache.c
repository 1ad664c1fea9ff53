/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The sites that earlier commands and attachments have learned of.
 *
 * A client configuration outlives the sites that it names, and a site that has just restarted does not
 * know the addresses of those that it cannot reach.  If the directory is writable, we therefore keep the
 * names and addresses of the cluster's sites in a file beside the configuration.
 *
 * The file also has aliases: the configured addresses, and those that sites had before.  It applies only
 * to a caller who has one of its addresses, so editing the configuration for another cluster discards it.
 */
#include "tools/lib/common/site_cache.h"

#include <limits.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "engine/os/posix/file.h"
#include "tools/lib/common/util.h"

#define HEADING "twinshore sites 2\n"
#define FILE_BYTES (sizeof(struct site_cache) + 8192)
#define UPGRADE_TIMEOUT_MS 500U

/* Copies the first address of a list, without "tcp:".  Returns the rest, or NULL at the end. */
static const char *next_address(const char *list, char ret[ENDPOINT_BYTES])
{
	size_t bytes;

	if (list == NULL || list[0] == '\0')
		return NULL;
	list += starts_with(list, "tcp:") ? strlen("tcp:") : 0;
	bytes = strcspn(list, ",");
	format_into(ret, ENDPOINT_BYTES, "%.*s", (int)bytes, list);
	return list + bytes + (list[bytes] == ',');
}

static bool is_same_address(const char *a, const char *b, bool any_port)
{
	const char *port = strrchr(a, ':');

	return any_port && port != NULL ? strncmp(a, b, (size_t)(port + 1 - a)) == 0
					: strcmp(a, b) == 0;
}

static bool has_address(const struct site_cache *cache, const char *address, bool any_port)
{
	for (size_t i = 0; i < cache->alias_count; i++)
		if (is_same_address(address, cache->aliases[i], any_port))
			return true;
	for (size_t i = 0; i < cache->count; i++)
		if (is_same_address(address, cache->sites[i].admin, any_port) ||
		    is_same_address(address, cache->sites[i].nbd, any_port))
			return true;
	return false;
}

/* A full list loses its oldest entry. */
static void add_alias(struct site_cache *cache, const char *address)
{
	if (address[0] == '\0' || strpbrk(address, " \n") != NULL)
		return;
	for (size_t i = 0; i < cache->alias_count; i++)
		if (strcmp(cache->aliases[i], address) == 0)
			return;
	if (cache->alias_count == SITE_CACHE_ALIASES_MAX)
		memmove(cache->aliases, cache->aliases + 1, --cache->alias_count * ENDPOINT_BYTES);
	format_into(cache->aliases[cache->alias_count++], ENDPOINT_BYTES, "%s", address);
}

static void set_address(struct site_cache *cache, char to[ENDPOINT_BYTES], const char *text)
{
	char address[ENDPOINT_BYTES];

	if (next_address(text, address) == NULL || !endpoint_text_is_valid(address) ||
	    strchr(address, ':') == NULL || strcmp(to, address) == 0)
		return;
	add_alias(cache, to);
	memcpy(to, address, ENDPOINT_BYTES);
}

static void drop_site(struct site_cache *cache, size_t index)
{
	struct site_endpoints *s = &cache->sites[index];

	add_alias(cache, s->admin);
	add_alias(cache, s->nbd);
	memmove(s, s + 1, (--cache->count - index) * sizeof(*s));
}

void site_cache_add(struct site_cache *cache, const struct ts_known_site *site)
{
	struct site_endpoints *s = cache->sites;

	if (site->name[0] == '\0' || !endpoint_text_is_valid(site->name))
		return;
	while (s < cache->sites + cache->count && strcmp(s->name, site->name) != 0)
		s++;
	if (s == cache->sites + cache->count) {
		if (cache->count == CLUSTER_SITES_MAX)
			drop_site(cache, cache->count - 1);
		s = cache->sites;
		memmove(s + 1, s, cache->count++ * sizeof(*s));
		*s = (struct site_endpoints){0};
		COPY(s->name, site->name);
	}
	set_address(cache, s->admin, site->admin);
	set_address(cache, s->nbd, site->nbd);
}

void site_cache_add_cluster(struct site_cache *cache, struct ts_cluster *cluster)
{
	const struct ts_site *site;

	for (size_t i = cache->count; ts_cluster_entry_has_quorum(cluster) && i-- > 0;)
		if (ts_cluster_site_named(cluster, cache->sites[i].name) == NULL)
			drop_site(cache, i);
	for (size_t i = 0; (site = ts_cluster_site(cluster, i)) != NULL; i++)
		site_cache_add(cache, &(struct ts_known_site){site->name, site->admin, site->nbd});
}

size_t site_cache_list(const struct site_cache *cache, struct ts_known_site ret[CLUSTER_SITES_MAX])
{
	for (size_t i = 0; i < cache->count; i++)
		ret[i] = (struct ts_known_site){cache->sites[i].name, cache->sites[i].admin,
						cache->sites[i].nbd};
	return cache->count;
}

/* The caller frees the text, which is empty if there is no readable file. */
static char *read_file(const char *config_path, char ret_path[PATH_MAX])
{
	char *text = array_extend(NULL, 0, FILE_BYTES);

	format_into(ret_path, PATH_MAX, "%s.sites", config_path);
	if (config_path[0] == '\0' || file_read(ret_path, text, FILE_BYTES - 1) < 0)
		text[0] = '\0';
	return text;
}

static void parse_line(struct site_cache *cache, char *line)
{
	const char *words[4] = {"", "", "", ""};

	for (size_t i = 0; i < ARRAY_COUNT(words) && line != NULL; i++)
		words[i] = strsep(&line, " ");
	if (strcmp(words[0], "alias") == 0)
		add_alias(cache, words[1]);
	else if (strcmp(words[0], "site") == 0)
		site_cache_add(cache, &(struct ts_known_site){words[1], words[2], words[3]});
}

void site_cache_load(const char *config_path, const char *addresses, bool configured,
		     struct site_cache *ret)
{
	char path[PATH_MAX], address[ENDPOINT_BYTES], *text = read_file(config_path, path);
	char *rest = starts_with(text, HEADING) ? text : NULL;
	bool applies = false;

	ret->count = ret->alias_count = 0;
	while (rest != NULL)
		parse_line(ret, strsep(&rest, "\n"));
	free(text);
	/* The admin and NBD addresses of one configuration differ in their ports. */
	while ((addresses = next_address(addresses, address)) != NULL)
		applies |= address[0] != '\0' && has_address(ret, address, configured);
	if (!applies)
		ret->count = ret->alias_count = 0;
}

void site_cache_save(struct site_cache *cache, const char *config_path, const char *addresses)
{
	char path[PATH_MAX], address[ENDPOINT_BYTES], *old = read_file(config_path, path);
	struct ts_error ignored;
	char *text = NULL;
	size_t bytes = 0;
	FILE *out = open_memstream(&text, &bytes);

	while ((addresses = next_address(addresses, address)) != NULL)
		add_alias(cache, address);
	if (out != NULL) {
		fputs(HEADING, out);
		for (size_t i = 0; i < cache->alias_count; i++)
			fprintf(out, "alias %s\n", cache->aliases[i]);
		for (size_t i = cache->count; i-- > 0;)
			fprintf(out, "site %s %s %s\n", cache->sites[i].name, cache->sites[i].admin,
				cache->sites[i].nbd);
	}
	if (out != NULL && fclose(out) == 0 && config_path[0] != '\0' &&
	    (cache->count > 1 || old[0] != '\0') && strcmp(old, text) != 0 &&
	    file_publish(path, text, bytes, false, &ignored) == 0)
		(void)chmod(path, 0644); /* the machine's configuration serves all users */
	free(text);
	free(old);
}

void site_cache_upgrade(const char *config_path, const struct ts_options *options)
{
	char path[PATH_MAX], address[ENDPOINT_BYTES], *text = read_file(config_path, path);
	size_t prefix = strlen(options->addresses);
	const char *rest = starts_with(text, options->addresses) && text[prefix] == '\n'
				   ? text + prefix + 1
				   : NULL;
	struct site_cache cache = {0};

	while ((rest = next_address(rest, address)) != NULL) {
		struct ts_options one = *options;
		struct ts_client *client;
		struct ts_error ignored;

		one.addresses = address;
		one.timeout_ms = UPGRADE_TIMEOUT_MS;
		if (ts_open(&one, &client, &ignored) == 0 && ts_connect(client, &ignored) == 0)
			site_cache_add(&cache,
				       &(struct ts_known_site){ts_site_name(client), address, ""});
		ts_close(client);
	}
	if (cache.count != 0)
		site_cache_save(&cache, config_path, options->addresses);
	free(text);
}
