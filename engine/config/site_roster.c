/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The daemon's list of sites.
 *
 * Until the quorum records a roster, the list is that of the configuration file.  Afterwards it is
 * the roster, plus sites that were added to the file.  The file's address for a site still takes
 * precedence here, because each machine may have its own route to it.  The newest roster is saved
 * next to the store with this site's id and the etcd prefix, so a restart needs no quorum.
 */
#include "engine/config/site_roster.h"

#include <stdio.h>
#include <string.h>

#include "engine/base/crc.h"
#include "engine/base/err.h"
#include "engine/config/config_stores.h"
#include "engine/os/posix/address.h"
#include "engine/os/posix/file.h"
#include "proto/cursor.h"

#define FILE_MAGIC 0x46525354U /* "TSRF" */
#define CHECKED_OFFSET 8U
#define HEADER_BYTES (CHECKED_OFFSET + 4U + CONFIG_PREFIX_BYTES)

static bool is_wildcard(const char *text)
{
	struct address a;

	return address_parse(text, &a) == 0 && !a.is_unix && a.host[strspn(a.host, ":.0")] == '\0';
}

static struct roster_site site_of(const struct config *c, uint32_t index)
{
	const struct config_place *p = &c->sites[index];
	struct roster_site s = {.id = (uint16_t)config_site_id(c, index),
				.async = p->async,
				.distant = config_site_is_distant(c, index)};

	memcpy(s.name, p->name, sizeof(s.name));
	memcpy(s.address, p->address, sizeof(s.address));
	if (!s.distant)
		config_quorum_address(c, index, s.quorum_address);
	if (index == c->site_self)
		memcpy(s.zone, c->zone, sizeof(s.zone));
	return s;
}

static void apply_move(const struct roster_seed *seed, const char *name, char *address,
		       char *quorum_address)
{
	const struct roster_site *moved = roster_named(&seed->moved, name);

	if (moved == NULL)
		return;
	memcpy(address, moved->address, sizeof(moved->address));
	if (moved->quorum_address[0] != '\0')
		memcpy(quorum_address, moved->quorum_address, sizeof(moved->quorum_address));
}

static void configure_moves(struct roster_seed *seed, const struct config *file)
{
	memset(&seed->moved, 0, sizeof(seed->moved));
	seed->moved.count = file->moved_site_count;
	for (uint32_t i = 0; i < file->moved_site_count; i++) {
		const struct config_place *p = &file->moved_sites[i];
		struct roster_site *s = &seed->moved.sites[i];

		memcpy(s->name, p->name, sizeof(s->name));
		memcpy(s->address, p->address, sizeof(s->address));
		memcpy(s->quorum_address, p->quorum_address, sizeof(s->quorum_address));
	}
	for (struct roster_site *s = seed->file.sites; s < seed->file.sites + seed->file.count; s++)
		apply_move(seed, s->name, s->address, s->quorum_address);
	apply_move(seed, seed->self.name, seed->self.address, seed->self.quorum_address);
}

void site_roster_configure(struct site_roster *r, const struct config *file)
{
	struct roster_seed *seed = &r->seed;
	struct roster *list = &seed->file;

	memset(list, 0, sizeof(*list));
	list->next_id = ROSTER_FIRST_ID;
	seed->required = false;
	seed->self = (struct roster_site){0};
	for (uint32_t i = 0; i < file->site_count; i++) {
		struct roster_site s = site_of(file, i);

		if (i == file->site_self)
			seed->self = s;
		if (file->join)
			continue; /* its positions mean nothing */
		seed->required |= s.id >= ROSTER_FIRST_ID;
		if (file->sites[i].retired)
			roster_remove(list, s.id, s.name);
		else if (roster_add(list, &s) < 0)
			continue; /* config_check has found names unique, and ids follow from positions */
	}
	if (file->join || is_wildcard(seed->self.address))
		memset(seed->self.address, 0, sizeof(seed->self.address));
	/* A default is only a guess, which must not replace what `site add` was told. */
	if (file->join || is_wildcard(seed->self.quorum_address) ||
	    (!config_is_listed_member(file) &&
	     file->sites[file->site_self].quorum_address[0] == '\0'))
		memset(seed->self.quorum_address, 0, sizeof(seed->self.quorum_address));
	configure_moves(seed, file);
	if (seed->saved.version != 0)
		return;
	r->self = file->join ? 0 : file->site_count != 0 ? seed->self.id : 1;
}

int site_roster_load(struct site_roster *r, const char *path, const struct config *file)
{
	uint8_t data[HEADER_BYTES + ROSTER_BYTES_MAX];
	int bytes = file->site_count != 0 ? file_read(path, data, sizeof(data)) : -ERR_NOT_FOUND;
	struct cursor c;

	snprintf(r->path, sizeof(r->path), "%s", path);
	memcpy(r->etcd_prefix, file->etcd_prefix, sizeof(r->etcd_prefix));
	site_roster_configure(r, file);
	if (bytes < 0)
		return bytes == -ERR_NOT_FOUND ? 0 : bytes;
	cursor_init_read(&c, data, (size_t)bytes);
	if (bytes < (int)HEADER_BYTES || get_u32(&c) != FILE_MAGIC ||
	    get_u32(&c) != crc32c(data + CHECKED_OFFSET, (size_t)bytes - CHECKED_OFFSET))
		return -ERR_CORRUPT;
	r->self = get_u32(&c);
	if (file->etcd_prefix_is_default && *c.at != '\0')
		snprintf(r->etcd_prefix, sizeof(r->etcd_prefix), "%.*s", CONFIG_PREFIX_BYTES - 1,
			 c.at);
	return roster_decode(data + HEADER_BYTES, (uint32_t)bytes - HEADER_BYTES, &r->seed.saved);
}

int site_roster_save(struct site_roster *r, const struct roster *roster)
{
	uint8_t data[HEADER_BYTES + ROSTER_BYTES_MAX];
	uint32_t bytes = HEADER_BYTES + roster_encode(roster, data + HEADER_BYTES);
	struct cursor c;

	r->seed.saved = *roster;
	cursor_init(&c, data + CHECKED_OFFSET, HEADER_BYTES - CHECKED_OFFSET);
	put_u32(&c, r->self);
	put_bytes(&c, r->etcd_prefix, sizeof(r->etcd_prefix));
	cursor_init(&c, data, CHECKED_OFFSET);
	put_u32(&c, FILE_MAGIC);
	put_u32(&c, crc32c(data + CHECKED_OFFSET, bytes - CHECKED_OFFSET));
	return file_replace(r->path, data, bytes);
}

void site_roster_keep_prefix(const struct site_roster *r, struct config *config)
{
	if (r->seed.saved.version == 0 || !config->etcd_prefix_is_default)
		return;
	memcpy(config->etcd_prefix, r->etcd_prefix, sizeof(config->etcd_prefix));
	config->etcd_prefix_is_default = false;
}

static void overlay_saved(const struct site_roster *r, struct config *config)
{
	struct roster all;

	(void)roster_merge(&r->seed.saved, &r->seed, r->self, &all);
	memset(config->sites, 0, sizeof(config->sites));
	config->site_count = all.count;
	for (uint32_t i = 0; i < all.count; i++) {
		const struct roster_site *s = &all.sites[i];
		bool reused = roster_removed_named(&all, s->name) != NULL;
		const struct roster_site *listed =
			reused ? NULL : roster_named(&r->seed.file, s->name);
		struct config_place *p = &config->sites[i];

		*p = (struct config_place){.id = s->id, .async = s->async, .distant = s->distant};
		p->retired = !reused && roster_removed_named(&r->seed.file, s->name) != NULL;
		memcpy(p->name, s->name, sizeof(p->name));
		memcpy(p->address, listed != NULL ? listed->address : s->address,
		       sizeof(p->address));
		memcpy(p->quorum_address, s->quorum_address, sizeof(p->quorum_address));
		if (s->id == r->self)
			config->site_self = i;
	}
}

void site_roster_overlay(const struct site_roster *r, struct config *config)
{
	if (r->seed.saved.version != 0)
		overlay_saved(r, config);
	for (struct config_place *p = config->sites; p < config->sites + config->site_count; p++)
		apply_move(&r->seed, p->name, p->address, p->quorum_address);
}

const char *site_roster_unplaced(const struct site_roster *r)
{
	const struct roster *file = &r->seed.file;
	struct roster all;

	(void)roster_merge(&r->seed.saved, &r->seed, r->self, &all);
	for (uint32_t i = 0; r->seed.saved.version != 0 && i < file->count; i++)
		if (roster_named(&all, file->sites[i].name) == NULL &&
		    roster_removed_named(&all, file->sites[i].name) == NULL)
			return file->sites[i].name;
	return NULL;
}

void site_roster_retire_removed(struct config *file)
{
	struct site_roster r = {0};
	char path[sizeof(r.path)];

	site_file_path(file, "sites", path, sizeof(path));
	if (site_roster_load(&r, path, file) < 0)
		return;
	for (uint32_t i = 0; i < file->site_count; i++)
		if (roster_removed_named(&r.seed.saved, file->sites[i].name) != NULL)
			file->sites[i].retired = true;
}
