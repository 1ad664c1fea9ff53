/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/daemon/node/quorum_thread.c
 * Purpose.     Run one quorum member in a thread of its own.
 * Invariants.  T1 The state file is locked before it is read and stays locked.
 *              T2 The mailboxes outlive the member and the engine's authority.
 * States.      opening -> running -> stopping (a mail told so) -> ended.
 * Ownership.   The thread owns its loop, file and member; the mailboxes outlive the member.
 * Failure.     What fails at start is returned by quorum_thread_start.
 */
#include "engine/daemon/node/quorum_thread.h"

#include <semaphore.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "engine/daemon/admin/admin_server.h"
#include "engine/base/err.h"
#include "engine/base/log.h"
#include "engine/config/certs.h"
#include "engine/daemon/node/desk.h"
#include "engine/daemon/web/http_server.h"
#include "engine/daemon/node/seal.h"
#include "engine/config/member_list.h"
#include "engine/config/site_roster.h"
#include "engine/daemon/node/watchdog.h"
#include "engine/port/env.h"
#include "engine/quorum/member/member.h"
#include "engine/quorum/raft/raft_probe.h"
#include "engine/os/uring/disk.h"
#include "engine/os/posix/file.h"
#include "engine/os/uring/loop.h"
#include "engine/os/uring/mailbox.h"
#include "engine/os/uring/net.h"
#include "engine/os/uring/thread.h"

#define DISK_PROBE_MS 2000u

#define W_STOP 1u
#define W_METRICS 2u
#define W_SEAL 4u

_Static_assert(CONFIG_TIME_UNLIMITED == MEMBER_VOTES_STAY, "timers.vote_timeout is passed on");

/* A restart fault, new certificates, or else a new metrics section, on their way to the thread. */
struct renewal {
	struct mail mail;
	bool has_restart_fault;
	enum restart_fault restart_fault;
	struct identity *identity;
	struct config config;
};

struct quorum_thread {
	const struct config *config;
	const struct site_roster *roster; /* only while opening; NULL at a witness */
	struct log *log;
	struct mailbox *engine_inbox;
	struct mailbox *inbox;	 /* proposals, of the thread's loop */
	struct mailbox *control; /* mails: renewals, stop, end */
	struct mail stop_mail, end_mail;
	struct identity *identity; /* until the seal has it; NULL: links in clear */
	struct seal *seal;
	struct env link_env; /* the loop's, with sealed connections */
	struct uring_thread *thread;
	struct uring_loop *loop;
	struct op op;
	struct member *member;
	struct http_server *http;
	struct admin_server *metrics; /* of a witness; a site has its own in the engine */
	struct completion stopped, metrics_stopped, seal_stopped;
	struct config metrics_config; /* a witness's, as last reloaded */
	struct member_list saved_members;
	char detail[160], notice[200]; /* as logged last */
	bool stopping, parting, stop, end;
	int rc;
	sem_t opened;
};

static int quorum_run(struct uring_loop *loop, void *arg);
static void quorum_step(struct op *op);

/* What config_check accepted may have changed since. */
static int quorum_certs(struct quorum_thread *q)
{
	struct identity_fault fault;
	int rc;

	if (q->config->tls_ca[0] == '\0')
		return 0;
	rc = certs_load(q->config, IDENTITY_LINK, &q->identity, &fault);
	if (rc < 0)
		log_error(q->log, "node", "cannot load certificates: %s", fault.text);
	return rc;
}

int quorum_thread_start(const struct config *config, const struct site_roster *roster,
			struct log *log, struct mailbox *engine_inbox,
			struct quorum_thread **ret_thread, struct mailbox **ret_inbox)
{
	struct quorum_thread *q = calloc(1, sizeof(*q));
	struct uring_thread_options to = {.name = "quorum",
					  .run = quorum_run,
					  .arg = q,
					  .loop = {.entries = 64,
						   .log = log,
						   .io = (enum uring_io)config->io,
						   .mask = config->io_mask}};
	int rc;

	if (q == NULL)
		return -ERR_NOMEM;
	q->config = config;
	q->roster = roster;
	q->log = log;
	q->engine_inbox = engine_inbox;
	list_link_init(&q->stop_mail.link);
	list_link_init(&q->end_mail.link);
	if (sem_init(&q->opened, 0, 0) != 0) {
		free(q);
		return -ERR_IO;
	}
	rc = quorum_certs(q);
	if (rc == 0 && !raft_probe_is_compatible()) {
		log_error(log, "node",
			  "cannot use the installed raft library: its memory ownership differs "
			  "from the cowsql/raft 0.22.1 release; install that release");
		rc = -ERR_UNSUPPORTED;
	}
	if (rc == 0)
		rc = uring_thread_start(&to, &q->thread);
	if (rc < 0)
		goto err_after_sem;
	while (sem_wait(&q->opened) != 0)
		;
	if (q->rc < 0) {
		rc = q->rc;
		uring_thread_join(&q->thread);
		goto err_after_sem;
	}
	*ret_thread = q;
	*ret_inbox = engine_inbox != NULL ? q->inbox : NULL;
	return 0;

err_after_sem:
	assert(rc < 0);
	identity_close(&q->identity);
	sem_destroy(&q->opened);
	free(q);
	return rc;
}

/* The member's environment: its links are sealed, the files and metrics of the loop are not. */
static int quorum_open_seal(struct quorum_thread *q, struct uring_loop *loop)
{
	int rc;

	q->link_env = *uring_loop_env(loop);
	if (q->identity == NULL)
		return 0;
	rc = seal_open(uring_loop_env(loop), q->config, SEAL_QUORUM, &q->identity, &q->seal);
	if (rc == 0)
		q->link_env.net = tls_net(seal_tls(q->seal));
	return rc;
}

static int quorum_open_file(struct quorum_thread *q, struct uring_loop *loop,
			    struct disk **ret_disk, bool *ret_new)
{
	char path[CONFIG_PATH_BYTES + 16];
	struct uring_disk_options o = {.create = true,
				       .allocate = true,
				       .bytes = MEMBER_FILE_BYTES,
				       .lock_wait_ms = URING_LOCK_WAIT_MS};
	int rc = file_make_folder(q->config->state);

	if (rc < 0) {
		log_error(q->log, "node", "cannot create the quorum directory %s: %s",
			  q->config->state, err_text(rc));
		return rc;
	}
	snprintf(path, sizeof(path), "%s/quorum.log", q->config->state);
	*ret_new = file_is_blank(path);
	rc = uring_disk_open(loop, path, &o, ret_disk);
	if (rc < 0)
		log_error(q->log, "node", "cannot open the quorum file %s: %s", path, err_text(rc));
	return rc;
}

static int quorum_open_member(struct quorum_thread *q, struct uring_loop *loop, struct disk *disk,
			      bool is_new)
{
	struct member_peer peers[CONFIG_MEMBERS_MAX + 1];
	struct member_opts o = {.name = q->config->name,
				.members = peers,
				.member_count = q->config->member_count,
				.listen = q->config->quorum_listen,
				.heartbeat_ms = q->config->timers.heartbeat_ms,
				.election_ms = q->config->timers.election_ms,
				.vote_timeout_ms = q->config->timers.vote_timeout_ms,
				.probe_ms = DISK_PROBE_MS,
				.format = is_new,
				.join = q->config->join || !config_is_listed_member(q->config),
				.site = q->roster != NULL ? q->roster->self : 0,
				.seed = q->roster != NULL ? &q->roster->seed : NULL,
				.inbox = q->engine_inbox != NULL ? q->inbox : NULL,
				.engine = q->engine_inbox};

	for (uint32_t i = 0; i < q->config->member_count; i++) {
		const struct config_place *m = &q->config->members[i];
		bool has_data = false;

		peers[i] = (struct member_peer){m->name, m->address};
		for (uint32_t k = 0; k < q->config->site_count; k++)
			has_data = has_data || strcmp(q->config->sites[k].name, m->name) == 0;
		if (q->config->kind == CONFIG_WITNESS ? strcmp(m->name, q->config->name) == 0
						      : !has_data)
			o.preferred = m->name;
	}
	o.distant = q->config->contact_count != 0 || q->config->sites[q->config->site_self].async;
	for (uint32_t i = 0; i < q->config->contact_count; i++)
		o.contacts[i] = q->config->contacts[i];
	if (!config_is_listed_member(q->config))
		peers[o.member_count++] = (struct member_peer){q->config->name, ""};
	int rc = quorum_open_seal(q, loop);

	return rc < 0 ? rc : member_open(&q->link_env, disk, &o, &q->member);
}

/* A witness tells of itself here: its member lives in this loop. */
static void quorum_open_metrics(struct quorum_thread *q, struct uring_loop *loop)
{
	struct admin_server_opts o = {.program = "twinshore-witness",
				      .version = TWINSHORE_VERSION,
				      .site = q->config->name,
				      .member = q->member,
				      .certificate_end =
					      q->seal != NULL ? seal_end(q->seal) : NULL};
	const char *which;
	int rc;

	if (q->config->kind != CONFIG_WITNESS)
		return;
	q->loop = loop;
	q->metrics_config = *q->config;
	rc = admin_server_open(uring_loop_env(loop), &o, &q->metrics, &which);
	if (rc < 0)
		log_error(q->log, "node", "cannot serve metrics: %s", err_text(rc));
	else
		http_server_configure(&q->http, loop, q->config, q->metrics);
}

static int quorum_run(struct uring_loop *loop, void *arg)
{
	struct quorum_thread *q = arg;
	struct watchdog *watchdog = NULL;
	struct disk *disk = NULL;
	bool is_new;
	int rc;

	uring_net_retry_listeners(uring_loop_env(loop)->net, q->config->listener_retries);
	op_init(&q->op, uring_loop_env(loop)->ready, quorum_step);
	rc = uring_mailbox_open(loop, &q->control);
	if (rc < 0)
		goto out;
	q->control->receiver = &q->op;
	rc = uring_mailbox_open(loop, &q->inbox);
	if (rc < 0)
		goto out_control;
	rc = quorum_open_file(q, loop, &disk, &is_new);
	if (rc < 0)
		goto out_inbox;
	rc = quorum_open_member(q, loop, disk, is_new);
	if (rc < 0) {
		log_error(q->log, "node", "cannot start quorum member %s on %s: %s",
			  q->config->name, q->config->quorum_listen, err_text(rc));
		goto out_disk;
	}
	quorum_open_metrics(q, loop);
	member_watch(q->member, &q->op);
	sem_post(&q->opened);
	if (q->config->kind == CONFIG_WITNESS && /* a site's engine has one */
	    watchdog_start(loop, q->log, q->config->timers.hang_ms, &watchdog) < 0)
		log_error(q->log, "node",
			  "cannot start the watchdog: out of memory; continuing "
			  "without it");
	rc = uring_loop_run(loop, &q->stop);
	watchdog_stop(&watchdog);
	http_server_close(&q->http);
	if (q->metrics != NULL && rc == 0)
		admin_server_close(&q->metrics);
	member_close(&q->member);
	if (q->stop)
		seal_close(&q->seal);
	uring_disk_close(&disk);
	sem_post(&q->opened); /* T2: the engine closes its authority now, then lets us end */
	if (rc == 0)
		rc = uring_loop_run(loop, &q->end);
	uring_mailbox_close(&q->inbox);
	uring_mailbox_close(&q->control);
	return rc;

out_disk:
	seal_close(&q->seal);
	uring_disk_close(&disk);
out_inbox:
	uring_mailbox_close(&q->inbox);
out_control:
	uring_mailbox_close(&q->control);
out:
	q->rc = rc;
	sem_post(&q->opened);
	return rc;
}

static void quorum_renewed(struct quorum_thread *q, struct renewal *r)
{
	if (r->has_restart_fault) {
		if (q->member != NULL && !q->stopping)
			member_set_restart_fault(q->member, r->restart_fault);
	} else if (r->identity == NULL && q->metrics != NULL && !q->stopping) {
		q->metrics_config = r->config;
		http_server_configure(&q->http, q->loop, &r->config, q->metrics);
	} else if (r->identity != NULL && q->seal != NULL && !q->stopping) {
		seal_renew(q->seal, &r->identity);
	}
	identity_close(&r->identity);
	free(r);
}

/* Unless it is there, there is no room, or it is this one. */
static void quorum_seal_add(struct quorum_thread *q, struct tls_peer *peers, uint32_t *count,
			    const char *name, const char *address)
{
	if (name[0] == '\0' || *count == TLS_PEERS_MAX || strcmp(name, q->config->name) == 0)
		return;
	for (uint32_t i = 0; i < *count; i++)
		if (strcmp(peers[i].name, name) == 0 &&
		    (address[0] == '\0' || strcmp(peers[i].address, address) == 0))
			return;
	snprintf(peers[*count].name, sizeof(peers[0].name), "%s", name);
	snprintf(peers[*count].address, sizeof(peers[0].address), "%s", address);
	(*count)++;
}

static bool has_address(const struct tls_peer *peers, uint32_t count, const char *address)
{
	for (uint32_t i = 0; i < count; i++)
		if (strcmp(peers[i].address, address) == 0)
			return true;
	return false;
}

/* Links are sealed with whoever is expected, is a member, or is configured: the quorum's own handshake says who is one. */
static void quorum_seal_members(struct quorum_thread *q, const struct member_status *s)
{
	struct tls_peer peers[TLS_PEERS_MAX] = {{.name = ""}};
	struct member_peer contact;
	uint32_t count = 0;

	quorum_seal_add(q, peers, &count, s->expected.name, s->expected.address);
	for (uint32_t i = 0; member_contact(q->member, i, &contact); i++)
		quorum_seal_add(q, peers, &count, contact.name, contact.address);
	for (uint32_t i = 0; i < q->config->member_count; i++) {
		const struct config_place *listed = &q->config->members[i];

		/* The file may list a removed member, whose address another one has taken. */
		quorum_seal_add(q, peers, &count, listed->name,
				has_address(peers, count, listed->address) ? "" : listed->address);
	}
	/* A member that is new or was away cannot know who will call, and relies on the CA alone. */
	tls_peers_set(seal_tls(q->seal), peers, s->open_to_all ? 0 : count);
}

static void quorum_save_members(struct quorum_thread *q, const struct member_status *s)
{
	struct member_list list;

	memset(&list, 0, sizeof(list));
	for (; list.count < s->member_count; list.count++) {
		struct config_place *p = &list.members[list.count];

		snprintf(p->name, sizeof(p->name), "%s", s->member[list.count].name);
		snprintf(p->address, sizeof(p->address), "%s", s->member[list.count].address);
	}
	if (s->state != MEMBER_RUNNING || memcmp(&list, &q->saved_members, sizeof(list)) == 0)
		return;
	memcpy(&q->saved_members, &list, sizeof(list));
	if (member_list_save(q->config, &list) < 0)
		log_warn(q->log, "quorum", "cannot save the list of members in %s", q->config->state);
	if (q->http != NULL)
		http_server_configure(&q->http, q->loop, &q->metrics_config, q->metrics);
}

/* The member has news. */
static void quorum_tell(struct quorum_thread *q)
{
	struct member_status s;

	member_status(q->member, &s);
	quorum_save_members(q, &s);
	if (q->seal != NULL)
		quorum_seal_members(q, &s);
	if (strcmp(s.notice, q->notice) != 0 && s.notice[0] != '\0')
		log_warn(q->log, "quorum", "%s; the quorum's member list takes precedence",
			 s.notice);
	if (strcmp(s.detail, q->detail) != 0 && s.detail[0] != '\0')
		log_warn(q->log, "quorum", "%s", s.detail);
	memcpy(q->notice, s.notice, sizeof(q->notice));
	memcpy(q->detail, s.detail, sizeof(q->detail));
}

static void quorum_step(struct op *op)
{
	struct quorum_thread *q = container_of(op, struct quorum_thread, op);
	struct mail *mail;
	bool told = false;

	while ((mail = q->control->take(q->control)) != NULL) {
		if (mail == &q->end_mail)
			q->end = true;
		else if (mail == &q->stop_mail)
			told = true;
		else
			quorum_renewed(q, container_of(mail, struct renewal, mail));
	}
	if (q->member != NULL && !q->stopping)
		quorum_tell(q);
	if (told && !q->stopping) {
		q->stopping = true;
		member_watch(q->member, NULL);
		completion_arm(&q->stopped, op, W_STOP);
		member_stop(q->member, &q->stopped);
		http_server_stop(q->http);
		if (q->metrics != NULL) {
			completion_arm(&q->metrics_stopped, op, W_METRICS);
			admin_server_stop(q->metrics, &q->metrics_stopped);
		}
		return; /* wait: nothing in flight */
	}
	if (!q->stopping || op->waits != 0)
		return; /* wait: a mail, or what is in flight */
	if (q->seal != NULL && !q->parting) {
		q->parting = true;
		completion_arm(&q->seal_stopped, op, W_SEAL);
		seal_stop(q->seal, &q->seal_stopped);
		return; /* wait: the last goodbye */
	}
	q->stop = true;
}

void quorum_thread_renew(struct quorum_thread *q, struct identity **identity)
{
	struct renewal *r = calloc(1, sizeof(*r));

	if (r == NULL) {
		identity_close(identity);
		log_error(q->log, "node", "cannot reload the quorum's certificates: out of memory");
		return;
	}
	list_link_init(&r->mail.link);
	r->identity = *identity;
	*identity = NULL;
	q->control->post(q->control, &r->mail);
}

int quorum_thread_set_metrics(struct quorum_thread *q, const struct config *config)
{
	struct renewal *r = calloc(1, sizeof(*r));

	if (r == NULL)
		return -ERR_NOMEM;
	list_link_init(&r->mail.link);
	r->config = *config;
	q->control->post(q->control, &r->mail);
	return 0;
}

void quorum_thread_set_restart_fault(struct quorum_thread *q, enum restart_fault fault)
{
	struct renewal *r = calloc(1, sizeof(*r));

	if (r == NULL)
		return; /* it is in the log */
	list_link_init(&r->mail.link);
	r->has_restart_fault = true;
	r->restart_fault = fault;
	q->control->post(q->control, &r->mail);
}

void quorum_thread_stop_member(struct quorum_thread *q)
{
	q->control->post(q->control, &q->stop_mail);
	while (sem_wait(&q->opened) != 0)
		;
}

int quorum_thread_end(struct quorum_thread **qp)
{
	struct quorum_thread *q = *qp;
	int rc;

	*qp = NULL;
	q->control->post(q->control, &q->end_mail);
	rc = uring_thread_join(&q->thread);
	sem_destroy(&q->opened);
	free(q);
	return rc;
}
