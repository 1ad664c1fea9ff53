/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Verifying backups without a site.
 *
 * Each layer of the selected chains is read once, which authenticates and decompresses every object
 * and checks every block's CRC.
 */
#include "engine/base/size.h"
#include "tools/lib/backup/layer.h"

struct verification {
	const char *point;
	struct backup_result *result;
};

static int discard(void *arg, const struct extent *extent, struct ts_error *error)
{
	return 0;
}

int layer_verify(const struct catalog *c, const struct layer *l, struct ts_error *error)
{
	if (layers_read(c, l, 1, discard, NULL, error) < 0)
		return -1;
	if (index_verify(c, l, error) == 0)
		return 0;
	if (error_is_damage(error))
		catalog_mark(c, l, true);
	return -1;
}

static int verify_point(const struct catalog *c, const struct point *p,
			struct backup_result *result, struct ts_error *error)
{
	int rc = catalog_check_chain(c, p, error);

	for (struct layer *l = p->layer; rc == 0 && l != NULL && l->uses++ == 0; l = l->parent) {
		rc = layer_verify(c, l, error);
		if (rc == 0)
			catalog_mark(c, l, false);
	}
	if (rc < 0 && error_is_damage(error))
		return FAIL_HINT(error, error->code,
				 "Run 'twinshore backup create GROUP --full' to start a new chain.",
				 "backup %s@%s is damaged: %s", c->group, p->info.name,
				 error->message);
	if (rc == 0 && p->info.unreadable_bytes != 0)
		return FAIL_HINT(error, "corrupt", "Run 'twinshore status' at that site.",
				 BACKUP_UNREADABLE_FORMAT, c->group, p->info.name,
				 SIZE_SHORT(p->info.unreadable_bytes));
	result->verified_points += rc == 0;
	return rc;
}

static int verify_points(const struct verification *v, const struct catalog *c,
			 struct ts_error *error)
{
	const struct point *p = catalog_find(c, v->point, error);
	int rc = 0;

	if (p == NULL)
		return -1;
	if (v->point[0] != '\0')
		return verify_point(c, p, v->result, error);
	/* Continue after damage, so that later chains are checked and marked too. */
	for (size_t i = 0; i < c->point_count && (rc == 0 || error_is_damage(error)); i++) {
		struct ts_error failure;

		if (verify_point(c, &c->points[i], v->result, &failure) < 0) {
			*error = failure;
			rc = -1;
		}
	}
	return rc < 0 ? -1 : catalog_check_damage(c, error);
}

static int verify_group(void *arg, struct catalog *c, struct ts_error *error)
{
	struct lease *lease = lease_acquire(c->repo, c->group, LEASE_READ, error);
	int rc = catalog_load(c, error) < 0 ? -1 : verify_points(arg, c, error);

	lease_release(lease);
	return rc;
}

int backup_verify(struct backup_repo *repo, const char *group, const char *point,
		  struct backup_result *ret, struct ts_error *error)
{
	int rc;

	*ret = (struct backup_result){0};
	rc = catalog_each(repo, group, verify_group, &(struct verification){point, ret}, error);
	repo_take_counters(repo, ret);
	if (rc == 0 && ret->verified_points == 0)
		return FAIL(error, "not_found", "cannot verify %s: it contains no backups",
			    repo->target.location);
	return rc;
}
