/* SPDX-License-Identifier: Apache-2.0 */
/* tests/scenario/clients.c: limits of a volume, a volume for one client, a client that only reads from a disk that stands still. */
#include "tests/scenario/clients.h"

#include <stdio.h>
#include <stdlib.h>

#include "engine/base/err.h"
#include "engine/port/bdev.h"
#include "engine/shard/ops/handler.h"
#include "tests/scenario/force.h"
#include "tests/scenario/words.h"

#define IOPS 50u

/* By the command of an operator. */
static void volume_set(struct sim *s, const struct volume_args *spec)
{
	struct conductor_request *q = calloc(1, sizeof(*q));

	assert(q != NULL);
	q->kind = REQUEST_VOLUME_SET;
	snprintf(q->group, sizeof(q->group), "g");
	snprintf(q->name, sizeof(q->name), "v");
	*volume_args(q) = *spec;
	(void)sim_request(s, q, "setting the volume");
	free(q);
}

/* A second client, which reads what the first one writes. */
static const struct client_stats *add_reader(struct sim *s)
{
	const struct client_opts o = {.name = "c2",
				      .export = "g/v",
				      .address = {"tcp:a:10809", "tcp:b:10809"},
				      .address_count = 2,
				      .bytes = SCENARIO_VOLUME_BYTES,
				      .depth = 4,
				      .think_ns = 3 * MS_NS,
				      .timeout_ns = 600 * SEC_NS,
				      .seed = s->w->seed,
				      .read_percent = 100,
				      .align = 512,
				      .max_bytes = 1u << 15,
				      .content_of = s->clients[0]};
	struct client *c = client_new(s->w, &o);

	s->clients[s->client_count++] = c;
	client_start(c);
	return client_stats(c);
}

void limited_volume_keeps_its_limit(struct sim *s)
{
	const struct client_stats *c = client_stats(s->clients[0]);
	uint64_t before, done;

	volume_set(s, &(struct volume_args){.options = {.iops = IOPS},
					    .given = VOLUME_OPTION_BIT(IOPS)});
	sim_run(s, SEC_NS, NULL);
	before = c->acked + c->reads;
	sim_run(s, 4 * SEC_NS, NULL);
	done = c->acked + c->reads - before;
	if (done > 5 * IOPS || done < 2 * IOPS)
		sim_fail(s, "%llu requests in 4 s, allowed are %u a second",
			 (unsigned long long)done, IOPS);
	volume_set(s, &(struct volume_args){.given = VOLUME_OPTION_BIT(IOPS)});
	expect_acks(s, 200 * MS_NS, "without a limit");
}

void exclusive_volume_has_one_client(struct sim *s)
{
	const struct client_stats *second;

	volume_set(s, &(struct volume_args){.options = {.exclusive = true},
					    .given = VOLUME_OPTION_BIT(EXCLUSIVE)});
	second = add_reader(s);
	sim_run(s, 2 * SEC_NS, NULL);
	if (second->connects > 0 || second->refused == 0)
		sim_fail(s, "a second client was let in %llu times, and refused %llu times",
			 (unsigned long long)second->connects, (unsigned long long)second->refused);
	client_quiesce(s->clients[1]);
	expect_acks(s, SEC_NS, "of the only client");
}

static struct client *add_session(struct sim *s, const char *name, uint32_t read_percent)
{
	struct client_opts o = {.export = "g/x",
				.address = {"tcp:a:10809", "tcp:b:10809"},
				.address_count = 2,
				.bytes = 1u << 20,
				.depth = 2,
				.think_ns = 20 * MS_NS,
				.timeout_ns = 600 * SEC_NS,
				.seed = s->w->seed,
				.read_percent = read_percent,
				.align = 4096,
				.max_bytes = 4096,
				.names_session = true};
	struct client *c;

	snprintf(o.name, sizeof(o.name), "%s", name);
	c = client_new(s->w, &o);
	client_start(c);
	sim_run(s, 2 * SEC_NS, NULL);
	if (client_stats(c)->connects == 0) /* it may be reserved for an earlier one */
		sim_run(s, BDEV_RESERVATION_NS, NULL);
	if (client_stats(c)->connects != 1)
		sim_fail(s, "%s was not admitted to a volume without a client", name);
	return c;
}

/* The switchover ends the client's connection, and it finds no site afterwards. */
static void lose_session(struct sim *s, struct client *c)
{
	client_set_addresses(c, (const char *const[]){"tcp:a:1"}, 1);
	expect(s, 20 * SEC_NS, sim_is_in_sync, "the pair is in sync");
	if (ask_role(s, is_open_at(s, 0) ? 0 : 1, REQUEST_SWITCHOVER) != 0)
		sim_fail(s, "the switchover failed");
}

static uint64_t connects_on_return(struct sim *s, struct client *c, uint64_t within_ns)
{
	uint64_t before = client_stats(c)->connects;

	client_set_addresses(c, (const char *const[]){"tcp:a:10809", "tcp:b:10809"}, 2);
	sim_run(s, within_ns, NULL);
	return client_stats(c)->connects - before;
}

static void create_volume(struct sim *s, bool exclusive)
{
	struct conductor_request *q = calloc(1, sizeof(*q));

	assert(q != NULL);
	q->kind = REQUEST_VOLUME_CREATE;
	snprintf(q->group, sizeof(q->group), "g");
	snprintf(q->name, sizeof(q->name), "x");
	*volume_args(q) = (struct volume_args){.bytes = 1u << 20,
					       .block_bytes = 4096,
					       .options = {.exclusive = exclusive ? EXCLUSIVE_ON : EXCLUSIVE_OFF},
					       .given = VOLUME_OPTION_BIT(EXCLUSIVE)};
	(void)sim_request(s, q, "creating the volume");
	free(q);
}

static void change_deny_list(struct sim *s, const char *address, bool add)
{
	struct conductor_request *q = calloc(1, sizeof(*q));
	char key[LABEL_KEY_BYTES_MAX + 1];

	assert(q != NULL);
	expect(s, 20 * SEC_NS, sim_is_in_sync, "the pair is in sync");
	if (!is_open_at(s, 0) && ask_role(s, 1, REQUEST_SWITCHOVER) != 0)
		sim_fail(s, "the switchover to a failed");
	q->kind = REQUEST_LABEL;
	snprintf(q->group, sizeof(q->group), "g");
	snprintf(key, sizeof(key), LABEL_DENY "%s", address);
	(void)label_terms_add(&q->terms, add ? TERM_SET : TERM_REMOVE, key, "");
	(void)sim_request(s, q, "changing the deny list");
	free(q);
}

/* A client's name is its address.  The seed decides which sites lose power during the fence. */
void fenced_writer_stays_out(struct sim *s)
{
	struct client *fenced, *other;

	create_volume(s, false);
	fenced = add_session(s, "192.0.2.1", 0);
	change_deny_list(s, "192.0.2.1", true);
	lose_session(s, fenced);
	change_deny_list(s, "192.0.2.1", false);
	if (connects_on_return(s, fenced, 3 * SEC_NS) != 1)
		sim_fail(s, "R27: a fence under which nobody wrote was more than a pause");
	lose_session(s, fenced);
	change_deny_list(s, "192.0.2.1", true);
	other = add_session(s, "192.0.2.2", 0);
	client_set_addresses(other, (const char *const[]){"tcp:a:1"}, 1);
	for (uint32_t i = 0; i <= s->w->seed % 2; i++)
		sim_site_crash(&s->sites[i], WORLD_CRASH_POWER, FOREVER);
	sim_run(s, 3 * SEC_NS, NULL);
	for (uint32_t i = 0; i <= s->w->seed % 2; i++)
		sim_site_boot(&s->sites[i]);
	sim_run(s, 10 * SEC_NS, NULL);
	change_deny_list(s, "192.0.2.1", false);
	if (connects_on_return(s, fenced, 3 * SEC_NS) != 0)
		sim_fail(s, "R27: a fenced writer has resumed after another one's writes");
	else if (connects_on_return(s, other, 3 * SEC_NS) != 1)
		sim_fail(s, "R27: a writer that was not fenced could not reconnect");
	world_crash(client_node(fenced), WORLD_CRASH_KILL);
	world_crash(client_node(other), WORLD_CRASH_KILL);
	client_free(&fenced);
	client_free(&other);
}

void replaced_writer_stays_out(struct sim *s)
{
	struct client *first, *second;

	create_volume(s, true);
	first = add_session(s, "first", 100);
	lose_session(s, first);
	if (connects_on_return(s, first, 3 * SEC_NS) != 1)
		sim_fail(s, "the only writer could not reconnect");
	lose_session(s, first);
	second = add_session(s, "second", 100);
	lose_session(s, second);
	if (connects_on_return(s, first, BDEV_RESERVATION_NS + 3 * SEC_NS) != 0)
		sim_fail(s, "a replaced writer was admitted at the next primary");
	else if (connects_on_return(s, second, 3 * SEC_NS) != 1)
		sim_fail(s, "the last writer could not reconnect");
	world_crash(client_node(first), WORLD_CRASH_KILL);
	world_crash(client_node(second), WORLD_CRASH_KILL);
	client_free(&first);
	client_free(&second);
}

static void ignore_completion(struct op *op)
{
}

/* A client finds its volume by name when it reconnects, so neither that name nor the group's may change. */
void rename_leaves_clients_alone(struct sim *s)
{
	for (int of_volume = 0; of_volume < 2 && !s->failed; of_volume++) {
		struct conductor_request *q = calloc(1, sizeof(*q));
		Adm__Rename m = ADM__RENAME__INIT;
		struct op op;

		assert(q != NULL);
		snprintf(q->group, sizeof(q->group), "g");
		m.group = q->group;
		m.volume = of_volume ? (char[]){"v"} : m.volume;
		m.to = (char[]){"other"};
		if (!command_rename(q, &m))
			sim_fail(s, "the rename is invalid: %s", q->text);
		op_init(&op, s->sites[0].engine->env.ready, ignore_completion);
		completion_arm(&q->done, &op, 1);
		q->deadline_ms = 2000;
		conductor_submit(site_conductor(s->sites[0].site), q);
		while (op.waits != 0 && world_step(s->w))
			;
		world_settle(s->w);
		if (q->done.rc != -ERR_IN_USE)
			sim_fail(s, "a rename with a client attached gave %s",
				 err_name(q->done.rc));
		free(q);
	}
	expect_acks(s, SEC_NS, "after the refusals");
}

static bool b_is_open(struct sim *s)
{
	return is_open_at(s, 1);
}

/* Nobody writes, so no write tells that the disk is gone: reads have four times as long (store/stall.c SW3). */
void only_reads_wait_for_a_stuck_disk(struct sim *s)
{
	expect_quiet(s);
	sim_run(s, 3 * SEC_NS, NULL); /* all of it is folded: reads need the disk */
	(void)add_reader(s);
	sim_run(s, 500 * MS_NS, NULL);
	s->sites[0].disk->faults.stuck = true;
	expect(s, 50 * SEC_NS, b_is_open, "b takes over");
	client_quiesce(s->clients[1]);
	client_resume(s->clients[0]);
	expect_acks(s, 12 * SEC_NS, "at b");
	sim_disk_unstick(s->sites[0].disk);
}
