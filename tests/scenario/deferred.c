/* SPDX-License-Identifier: Apache-2.0 */
/* A deferred deletion that has to wait for the journal. */
#include "tests/scenario/deferred.h"

#include "engine/base/err.h"
#include "tests/scenario/words.h"

static void ignore(struct op *op)
{
}

/* Saturating writes have the same effect: no record is left for the request. */
static void take_all_records(struct sim_site *x, struct list *taken)
{
	struct record *record;

	list_init(taken);
	while ((record = record_take(replica_records(sim_site_replica(x)), x->engine->env.bufs)))
		list_push_back(taken, &record->link_user);
}

static void return_records(struct list *taken)
{
	struct list_link *link;

	while ((link = list_pop_front(taken)) != NULL) {
		struct record *record = container_of(link, struct record, link_user);

		record_unref(&record);
	}
}

void deferred_deletion_waits_for_a_record(struct sim *s)
{
	struct sim_site *a = &s->sites[0];
	struct conductor_request q = {
		.kind = REQUEST_SNAPSHOT_CREATE, .group = "g", .name = "held"};
	struct list taken;
	struct op op;

	expect_quiet(s);
	sim_request(s, &q, "snapshot create");
	request_reuse(&q, REQUEST_HOLD)->object = OBJECT_SNAPSHOT;
	label_args(&q)->hold_until.v = clock_wall(a->engine->env.clock).v + FOREVER;
	if (!sim_request(s, &q, "snapshot hold"))
		return;
	request_reuse(&q, REQUEST_SNAPSHOT_DELETE);
	snapshot_args(&q)->defer = true;
	take_all_records(a, &taken);
	op_init(&op, a->engine->env.ready, ignore);
	completion_arm(&q.done, &op, 1);
	conductor_submit(site_conductor(a->site), &q);
	sim_run(s, 300 * MS_NS, NULL);
	if (op.waits == 0)
		sim_fail(s, "it does not wait: %s: %s", err_name(q.done.rc), q.text);
	return_records(&taken);
	sim_run(s, 3 * SEC_NS, NULL);
	if (q.done.rc != 0)
		sim_fail(s, "snapshot delete: %s: %s", err_name(q.done.rc), q.text);
}
