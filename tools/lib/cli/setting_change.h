/* SPDX-License-Identifier: Apache-2.0 */
/* Changing a setting of the cluster; see setting_change.c.  The functions return 0 or an exit code. */
#ifndef TS_CTL_SETTING_CHANGE_H
#define TS_CTL_SETTING_CHANGE_H

#include "proto/settings.h"
#include "tools/lib/cli/client.h"

/* Without fields, it deletes the setting. */
struct setting_draft {
	const char *kind, *name; /* the two parts of its name; `name` may be NULL */
	bool force;
	bool skips_down; /* it succeeds without the sites that are down */
	const char *
		crl; /* the text of a list that it publishes, which the receiving site must not be on */
	const struct name_list *revoked; /* sites that no member admits any more, or NULL */
	size_t count;
	struct {
		const char *name;
		const char *text, *path; /* the value, or a file with it */
	} fields[SETTING_FIELDS_MAX];
};

/* Both borrow their arguments, and ignore NULL and "". */
void setting_add_text(struct setting_draft *d, const char *field, const char *text);
void setting_add_file(struct setting_draft *d, const char *field, const char *path);
/* Stores the setting, and fails unless every site has applied it. */
int setting_store(const struct ctl *ctl, const struct setting_draft *d);
/* The same for several of one kind.  Those before a refused one stay stored. */
int setting_store_all(const struct ctl *ctl, const struct setting_draft *drafts, size_t count);
/* The settings whose names begin so, without secrets.  They live as long as other responses. */
int setting_list(const struct ctl *ctl, const char *prefix, bool with_sites, Adm__Settings **ret);

#endif
