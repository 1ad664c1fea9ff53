/* SPDX-License-Identifier: Apache-2.0 */
/* The findings of engine/shard/diagnosis for this site, and their messages. */
#ifndef TS_ADMIN_PROBLEMS_H
#define TS_ADMIN_PROBLEMS_H

#include "engine/daemon/admin/status.h"
#include "engine/daemon/admin/text.h"
#include "engine/shard/diagnosis/group.h"
#include "engine/shard/diagnosis/site.h"

/* The result borrows both arguments. */
struct group_facts admin_group_facts(const struct admin_server *s, const struct group_status *g);
/* Append to a repeated field.  A full arena is marked as failed. */
void problems_append(struct arena *a, const struct diagnosis *d, size_t *count,
		     Adm__Problem ***list);
/* Set the tasks of a group that has its name, UUID and primary, and append their problems. */
bool problems_of_tasks(struct arena *a, const struct admin_server *s, Adm__Group *m);
/* Add those problems to `d` instead. */
void problems_diagnose_tasks(struct arena *a, const struct admin_server *s,
			     const struct group_status *g, struct diagnosis *d);

/* problem_metrics.c.  The samples of one metric, with its name. */
struct metric_samples {
	struct text *text;
	const char *name;
};
/* Each problem also adds its dedicated alerts to `alerts`. */
void problem_samples_of_site(struct metric_samples problems, struct metric_samples alerts,
			     const struct admin_server *s);
void problem_samples_of_group(struct metric_samples problems, struct metric_samples alerts,
			      const struct admin_server *s, const struct group_status *g);
/* Returns the number of groups that are not served, or -1 if this site does not know the cluster. */
int problem_samples_of_cluster(struct metric_samples groups, struct metric_samples sites,
			       struct metric_samples alerts, const struct admin_server *s);

/* Adds the tasks to `m`, and their findings to `d`.  False: out of memory. */
bool diagnose_reported_tasks(struct arena *a, const struct admin_server *s, Adm__Group *m,
			     struct diagnosis *d);

#endif
