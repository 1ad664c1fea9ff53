/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The files in which a site keeps the cluster's settings.
 *
 * One file has the whole set: a magic number, a CRC32C and the encoding.  The others are derived from
 * it, for code that takes paths, and are written again after a crash.  A file whose content is right
 * is left alone, because the agent checks a target again when its files change.
 */
#include "engine/daemon/settings/setting_files.h"

#include <dirent.h>
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "engine/base/crc.h"
#include "engine/base/err.h"
#include "engine/os/posix/file.h"
#include "proto/cursor.h"

#define FILE_MAGIC 0x31535354U /* "TSS1" */
#define HEADER_BYTES 8U

int setting_files_load(const char *path, struct setting_set *ret)
{
	const uint32_t capacity = HEADER_BYTES + SETTINGS_TRANSFER_BYTES_MAX;
	uint8_t *data = malloc(capacity);
	int rc = data != NULL ? file_read(path, data, capacity) : -ERR_NOMEM;
	struct cursor in;

	if (rc >= 0) {
		uint32_t bytes = (uint32_t)rc - HEADER_BYTES;

		cursor_init_read(&in, data, (size_t)rc);
		rc = rc >= (int)HEADER_BYTES && get_u32(&in) == FILE_MAGIC &&
				     get_u32(&in) == crc32c(data + HEADER_BYTES, bytes)
			     ? setting_set_decode(data + HEADER_BYTES, bytes, ret)
			     : -ERR_CORRUPT;
	}
	free(data);
	return rc;
}

/* Returns 1 if the file has changed. */
static int update_file(const char *path, const void *data, size_t bytes)
{
	void *old = malloc(bytes + 1);
	bool same = old != NULL && file_read(path, old, (uint32_t)bytes + 1) == (int)bytes &&
		    memcmp(old, data, bytes) == 0;
	int rc = same ? 0 : file_replace(path, data, (uint32_t)bytes);

	free(old);
	return rc < 0 ? rc : !same;
}

int setting_files_save(const char *path, const struct setting_set *set)
{
	size_t bytes = HEADER_BYTES + set->image.bytes;
	uint8_t *data = malloc(bytes);
	struct cursor out;
	int rc;

	if (data == NULL)
		return -ERR_NOMEM;
	cursor_init(&out, data, bytes);
	put_u32(&out, FILE_MAGIC);
	put_u32(&out, crc32c(set->image.data, set->image.bytes));
	put_bytes(&out, set->image.data, set->image.bytes);
	rc = update_file(path, data, bytes);
	free(data);
	return rc < 0 ? rc : 0;
}

static int join(const char *directory, const char *name, char ret[PATH_MAX])
{
	return snprintf(ret, PATH_MAX, "%s/%s", directory, name) < PATH_MAX ? 0 : -ERR_INVALID;
}

static int remove_stale_fields(const char *directory, const Adm__Setting *s)
{
	DIR *listing = opendir(directory);
	int rc = 0;

	if (listing == NULL)
		return errno == ENOENT ? 0 : err_from_errno(errno);
	for (const struct dirent *d; (d = readdir(listing)) != NULL;)
		if (d->d_name[0] != '.' && setting_field(s, d->d_name).len == 0 &&
		    unlinkat(dirfd(listing), d->d_name, 0) < 0)
			rc = err_from_errno(errno);
	closedir(listing);
	return rc == 0 && s->n_fields == 0 && rmdir(directory) < 0 ? err_from_errno(errno) : rc;
}

static int export_setting(const char *parent, const Adm__Setting *s)
{
	char directory[PATH_MAX], path[PATH_MAX];
	int rc = join(parent, s->name, directory);

	if (rc == 0 && s->n_fields != 0)
		rc = file_make_folder(directory);
	for (size_t i = 0; rc >= 0 && i < s->n_fields; i++) {
		const Adm__SettingField *field = s->fields[i];

		rc = join(directory, field->name, path);
		if (rc == 0 && field->value.len != 0)
			rc = update_file(path, field->value.data, field->value.len);
	}
	return rc < 0 ? rc : remove_stale_fields(directory, s);
}

int setting_files_export(const char *state, const Adm__Settings *list)
{
	char directory[PATH_MAX];
	int rc = join(state, SETTINGS_DIRECTORY, directory);
	bool made = false;

	for (size_t i = 0; rc == 0 && i < list->n_settings; i++) {
		if (setting_is(list->settings[i], SETTING_CRL) ||
		    setting_is(list->settings[i], SETTING_ALLOW) ||
		    setting_is_record(list->settings[i]))
			continue;
		if (!made)
			rc = file_make_folder(state);
		if (!made && rc == 0)
			rc = file_make_folder(directory);
		made = true;
		if (rc == 0)
			rc = export_setting(directory, list->settings[i]);
	}
	return rc;
}

int setting_files_export_crls(const char *path, const Adm__Settings *list, struct pem_text cas)
{
	char *text = malloc(adm__settings__get_packed_size(list) + 1);
	bool withdrawn = false;
	size_t bytes = 0;
	int rc;

	if (text == NULL)
		return -ERR_NOMEM;
	for (size_t i = 0; i < list->n_settings; i++) {
		struct pem_text crl = setting_crl(list->settings[i]);

		if (!setting_is_trusted_crl(list->settings[i], cas))
			continue;
		if (setting_is_withdrawn(list->settings[i])) {
			withdrawn = true;
			continue;
		}
		memcpy(text + bytes, crl.data, crl.bytes);
		bytes += crl.bytes;
		if (text[bytes - 1] !=
		    '\n') /* a blank line would hide a list that has a byte order mark */
			text[bytes++] = '\n';
	}
	rc = bytes != 0 ? update_file(path, text, bytes) : 0; /* a lost set must not undo them */
	if (bytes == 0 && withdrawn)
		rc = unlink(path) == 0 ? 1 : errno == ENOENT ? 0 : err_from_errno(errno);
	free(text);
	return rc;
}
