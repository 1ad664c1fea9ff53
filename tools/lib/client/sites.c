/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The sites that a handle knows, and queries to them.
 *
 * The table begins with the caller's addresses, whose names are learned on contact.  Each site lists
 * the others in its Hello, and a handle that follows groups adds those to the table.  A listed site
 * must present a certificate from the same CA, like any other.  Each entry has one connection.
 *
 * A query to several sites runs in one thread per site, so dead sites are waited for together.  A site
 * that has cost a wait is then skipped for a few times as long.  Once the caller has the answer that it
 * needs, a cutoff ends the waits for silent sites, however long its timeout is.
 */
#include "tools/lib/client/sites.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "engine/base/err.h"
#include "proto/admin/command_table.h"
#include "proto/admin/frame.h"
#include "tools/lib/client/host_names.h"

#define TIMEOUT_DEFAULT_MS 30000U
#define TIMEOUT_PER_PATIENCE 15U
#define SKIP_FACTOR 5U
#define SKIP_MAX_MS 10000U
#define RESPONSES_MAX (1U << 20) /* of one site */

static bool copy_text(const char **to, const char *from)
{
	*to = from != NULL ? strdup(from) : NULL;
	return from == NULL || *to != NULL;
}

static struct tsi_site *add_site(struct tsi_sites *t)
{
	struct tsi_site *s = &t->sites[t->count++];

	s->table = t;
	s->link.fd = -1;
	s->link.revocations = &t->revocations;
	s->link.cutoff_ms = &t->cutoff_ms;
	s->info =
		(struct ts_site){s->listed.name, s->listed.admin, s->listed.nbd, s->listed.version};
	return s;
}

static int parse_addresses(struct tsi_sites *t, const char *list, struct ts_error *error)
{
	struct identity *identity = NULL;
	bool uses_tls = false;

	do {
		struct tsi_site *s;
		size_t bytes;

		list += strspn(list, " ");
		bytes = strcspn(list, ",");
		/* A comma inside an absolute path is part of it unless another address follows. */
		while (list[0] == '/' && list[bytes] == ',' &&
		       strchr("/. ", list[bytes + 1]) == NULL &&
		       list[bytes + 1 + strcspn(list + bytes + 1, ",:")] != ':')
			bytes += 1 + strcspn(list + bytes + 1, ",");
		if (t->count == TS_ADDRESSES_MAX)
			return tsi_fail(error, "usage", "",
					"at most %d admin addresses are allowed", TS_ADDRESSES_MAX);
		s = add_site(t);
		s->info.admin = s->link.text;
		t->given++;
		if (tsi_parse(&s->link, list, bytes, error) < 0)
			return -1;
		uses_tls |= !s->link.address.is_unix;
		if (!s->link.address.is_unix)
			tsi_prefetch(s->link.text);
		list += bytes;
	} while (*list++ == ',');
	if (uses_tls && tsi_identity(&t->options, &identity, error) < 0)
		return -1;
	identity_close(&identity);
	return 0;
}

int tsi_sites_open(struct tsi_sites *t, const struct ts_options *options, struct ts_error *error)
{
	if (!copy_text(&t->options.tls_ca, options->tls_ca) ||
	    !copy_text(&t->options.tls_cert, options->tls_cert) ||
	    !copy_text(&t->options.tls_key, options->tls_key) ||
	    !copy_text(&t->options.tls_crl, options->tls_crl) ||
	    !copy_text(&t->options.program, options->program))
		return tsi_fail(error, "no_memory", "", "cannot create a client: out of memory");
	t->options.timeout_ms = options->timeout_ms != 0 ? options->timeout_ms : TIMEOUT_DEFAULT_MS;
	t->patience_ms = t->options.timeout_ms / TIMEOUT_PER_PATIENCE;
	if (t->patience_ms < TSI_PATIENCE_MS)
		t->patience_ms = TSI_PATIENCE_MS;
	t->cutoff_ms = TSI_NEVER;
	tsi_revocations_load(&t->revocations, options->tls_ca);
	t->connect_ms = t->patience_ms;
	t->answer_ms = t->options.timeout_ms;
	return parse_addresses(t, options->addresses != NULL ? options->addresses : "", error);
}

void tsi_sites_forget(struct tsi_sites *t)
{
	FOR_EACH_SITE(s, t) {
		while (s->count > 0)
			ts_response_free(s->all[--s->count]);
		free((void *)s->all);
		s->all = s->info.responses = NULL;
		s->info.response_count = 0;
		s->refusal = NULL;
	}
}

void tsi_sites_close(struct tsi_sites *t)
{
	tsi_sites_forget(t);
	FOR_EACH_SITE(s, t)
		tsi_disconnect(&s->link);
	tsi_revocations_free(&t->revocations);
	free((void *)t->options.tls_ca);
	free((void *)t->options.tls_cert);
	free((void *)t->options.tls_key);
	free((void *)t->options.tls_crl);
	free((void *)t->options.program);
}

/* --- names --- */

bool tsi_site_is_given(const struct tsi_site *s)
{
	return s < s->table->sites + s->table->given;
}

static struct tsi_site *find_listed(struct tsi_sites *t, const char *name)
{
	for (uint32_t i = t->given; i < t->count; i++)
		if (strcmp(t->sites[i].listed.name, name) == 0)
			return &t->sites[i];
	return NULL;
}

/* The caller's address is preferred to the announced one, unless it has failed. */
struct tsi_site *tsi_site_named(struct tsi_sites *t, const char *name)
{
	struct tsi_site *given = NULL, *listed = find_listed(t, name);

	if (name[0] == '\0')
		return NULL;
	for (struct tsi_site *s = t->sites; s < t->sites + t->given; s++)
		if (strcmp(s->listed.name, name) == 0 && (given == NULL || given->info.failed))
			given = s;
	if (given == NULL || (given->info.failed && !t->whole_cluster && listed != NULL &&
			      listed->listed.admin[0] != '\0' &&
			      strcmp(listed->listed.admin, given->link.text) != 0))
		return listed;
	return given;
}

bool tsi_site_is_distinct(struct tsi_site *s)
{
	return tsi_site_is_given(s) || tsi_site_named(s->table, s->listed.name) == s;
}

static struct tsi_site *list_site(struct tsi_sites *t, const char *name)
{
	struct tsi_site *s = find_listed(t, name);

	if (s == NULL)
		s = find_listed(t, "");
	if (s == NULL && t->count < TSI_SITES_MAX)
		s = add_site(t);
	if (s != NULL)
		snprintf(s->listed.name, sizeof(s->listed.name), "%s", name);
	return s;
}

bool tsi_hello_lists(const Adm__Hello *hello, const char *name)
{
	for (size_t i = 0; i < hello->n_sites; i++)
		if (strcmp(hello->sites[i]->name, name) == 0)
			return true;
	return false;
}

/* An address or version that the sender does not know leaves the remembered one in place. */
static void learn_site(struct tsi_sites *t, const Adm__SiteAddress *site, const char *version)
{
	struct tsi_site *s = site->name[0] != '\0' ? list_site(t, site->name) : NULL;

	if (s == NULL)
		return;
	if (endpoint_text_is_valid(site->admin) && strchr(site->admin, ':') != NULL &&
	    strcmp(site->admin, s->listed.admin) != 0 && !(t->whole_cluster && s->link.fd >= 0)) {
		snprintf(s->listed.admin, sizeof(s->listed.admin), "%s", site->admin);
		s->retry_ms = 0;
		tsi_prefetch(s->listed.admin);
	}
	if (site->nbd[0] != '\0' && endpoint_text_is_valid(site->nbd))
		snprintf(s->listed.nbd, sizeof(s->listed.nbd), "%s", site->nbd);
	if (version[0] != '\0' && endpoint_text_is_valid(version))
		snprintf(s->listed.version, sizeof(s->listed.version), "%s", version);
	for (struct tsi_site *given = t->sites; given < t->sites + t->given; given++)
		if (strcmp(given->listed.name, site->name) == 0 ||
		    (given->link.fd < 0 && strcmp(given->link.text, s->listed.admin) == 0))
			given->listed = s->listed;
}

void tsi_sites_learn(struct tsi_site *s, bool prune)
{
	struct tsi_sites *t = s->table;
	const Adm__Hello *hello = s->link.hello_is_learned ? NULL : s->link.hello;

	s->link.hello_is_learned = s->link.hello != NULL;
	if (hello != NULL && hello->n_sites != 0) {
		const char *own = strchr(hello->program, ' ');

		for (struct tsi_site *o = t->sites + t->given; prune && o < t->sites + t->count;
		     o++) {
			if (o == s || tsi_hello_lists(hello, o->listed.name))
				continue;
			tsi_disconnect(&o->link);
			o->listed = (struct site_endpoints){0};
			o->info.failed = o->surveyed = false;
		}
		for (size_t i = 0; i < hello->n_sites; i++)
			learn_site(t, hello->sites[i],
				   i == 0 && own != NULL ? own + 1 : hello->sites[i]->version);
		t->learned_ms = tsi_now_ms();
	}
}

void tsi_sites_recall(struct tsi_sites *t, const struct ts_known_site *sites, size_t count)
{
	for (size_t i = 0; i < count && i < CLUSTER_SITES_MAX; i++) {
		Adm__SiteAddress site = ADM__SITE_ADDRESS__INIT;

		site.name = (char *)sites[i].name;
		site.admin = (char *)sites[i].admin;
		site.nbd = (char *)sites[i].nbd;
		learn_site(t, &site, "");
	}
}

void tsi_sites_inherit(struct tsi_sites *t, const struct tsi_sites *from)
{
	tsi_revocations_copy(&t->revocations, &from->revocations);
	for (const struct tsi_site *old = from->sites; old < from->sites + from->count; old++) {
		struct tsi_site *s =
			old->listed.admin[0] != '\0' ? list_site(t, old->listed.name) : NULL;

		if (s == NULL)
			continue;
		s->listed = old->listed;
		if (!old->info.failed)
			continue;
		tsi_site_fail(s, &old->info.error, tsi_now_ms() - t->patience_ms);
		s->hurried = old->hurried;
	}
}

/* --- connections --- */

bool tsi_site_is_skipped(const struct tsi_site *s)
{
	return s->info.failed && (s->table->whole_cluster || tsi_now_ms() < s->retry_ms);
}

void tsi_site_fail(struct tsi_site *s, const struct ts_error *error, uint64_t began_ms)
{
	uint64_t now_ms = tsi_now_ms(), skip_ms = SKIP_FACTOR * (now_ms - began_ms);

	tsi_disconnect(&s->link);
	s->hurried = s->table->cutoff_ms <= now_ms && now_ms < s->link.deadline_ms;
	s->surveyed = false;
	s->info.failed = true;
	s->info.error = *error;
	s->info.error.detail = NULL;
	s->retry_ms = now_ms + (skip_ms < SKIP_MAX_MS ? skip_ms : SKIP_MAX_MS);
}

static int dial(struct tsi_site *s, struct ts_error *error)
{
	const struct tsi_sites *t = s->table;
	bool given = tsi_site_is_given(s);

	tsi_disconnect(&s->link);
	if (!given && s->listed.admin[0] == '\0')
		return tsi_fail(
			error, "unreachable", "",
			"it has announced no admin address; it is down, or lacks 'admin_listen'");
	if (!given && t->options.tls_cert == NULL)
		return tsi_fail(
			error, "config",
			"Issue one with 'twinshore pki admin', and name it in client.yaml, or run the command on that site.",
			"an administrator's certificate is required to contact it");
	if (!given && tsi_parse(&s->link, s->listed.admin, strlen(s->listed.admin), error) < 0)
		return -1;
	s->link.wants_sites = t->follow && (t->from_sockets || !s->link.address.is_unix);
	if (tsi_connect(&s->link, &t->options, error) < 0)
		return -1;
	if (!given && strcmp(s->link.site, s->listed.name) != 0)
		return tsi_fail(error, "unreachable", "", "its address %s belongs to site %s",
				s->link.text, s->link.site);
	memcpy(s->listed.name, s->link.site, sizeof(s->listed.name));
	return 0;
}

int tsi_site_connect(struct tsi_site *s, uint64_t deadline_ms, struct ts_error *error)
{
	uint64_t began_ms = tsi_now_ms();

	s->link.heard = false;
	/* An idle connection is readable only if the daemon has closed it. */
	if (s->link.fd >= 0 && !tsi_readable(&s->link, 0))
		return 0;
	s->link.deadline_ms = deadline_ms;
	s->info.failed = dial(s, error) < 0;
	if (s->info.failed)
		tsi_site_fail(s, error, began_ms);
	return s->info.failed ? -1 : 0;
}

bool tsi_site_reach(struct tsi_site *s)
{
	struct ts_error error;

	if (tsi_site_is_skipped(s) && (!s->hurried || s->table->cutoff_ms != TSI_NEVER))
		return false;
	if (tsi_site_connect(s, tsi_now_ms() + s->table->connect_ms, &error) == 0)
		return true;
	if (ts_error_is(&error, "timeout"))
		tsi_fail(&s->info.error, "unreachable", "", "the daemon at %s does not answer",
			 s->link.text);
	return false;
}

/* --- queries --- */

static int send_query(struct tsi_site *s, Adm__Request request, struct ts_error *error)
{
	uint8_t *frame;
	size_t bytes;
	int rc;

	request.id = 1;
	if (request.timeout_ms == 0)
		request.timeout_ms = s->table->answer_ms;
	rc = frame_encode(&request.base, &frame, &bytes);
	if (rc < 0)
		return tsi_fail(error, err_admin_code(rc), "", "cannot send the request: %s",
				err_text(rc));
	s->link.deadline_ms = tsi_now_ms() + request.timeout_ms;
	rc = tsi_write(&s->link, frame, bytes, error);
	free(frame);
	return rc;
}

/* Appends the parts of one answer. */
static int collect(struct tsi_site *s, const Adm__Request *request, struct ts_error *error)
{
	uint32_t wait_ms = request->timeout_ms != 0 ? request->timeout_ms : s->table->answer_ms;
	const struct admin_command *command = admin_command_find(request);
	Adm__Response *response;

	if (send_query(s, *request, error) < 0)
		return -1;
	do {
		Adm__Response **all = s->count < RESPONSES_MAX
					      ? reallocarray(s->all, s->count + 1, sizeof(void *))
					      : NULL;
		ProtobufCMessage *message;

		if (all == NULL)
			return tsi_fail(error, "no_memory", "", "its response is too large");
		s->all = all;
		s->link.deadline_ms =
			tsi_now_ms() + wait_ms + (s->table->whole_cluster ? TSI_GRACE_MS : 0);
		if (tsi_read(&s->link, &adm__response__descriptor, NULL, &message, error) < 0)
			return -1;
		response = all[s->count++] = (Adm__Response *)message;
	} while (response->more && response->body_case != ADM__RESPONSE__BODY_ERROR);
	tsi_note_response(command != NULL && command->audited, response);
	if (response->body_case != ADM__RESPONSE__BODY_ERROR)
		return 0;
	s->refusal = response->error;
	return tsi_fail_remote(error, response->error);
}

static int collect_pages(struct tsi_site *s, Adm__Request request, struct ts_error *error)
{
	Adm__ObjectList objects;
	Adm__ClientList clients;

	while (collect(s, &request, error) == 0) {
		const Adm__Response *last = s->all[s->count - 1];

		if (request.command_case == ADM__REQUEST__COMMAND_OBJECT_LIST &&
		    last->body_case == ADM__RESPONSE__BODY_OBJECTS &&
		    last->objects->next[0] != '\0') {
			objects = *request.object_list;
			objects.after = last->objects->next;
			request.object_list = &objects;
		} else if (request.command_case == ADM__REQUEST__COMMAND_CLIENT_LIST &&
			   last->body_case == ADM__RESPONSE__BODY_CLIENTS &&
			   last->clients->next != 0) {
			clients = *request.client_list;
			clients.skip = last->clients->next;
			request.client_list = &clients;
		} else {
			return 0;
		}
	}
	return -1;
}

bool tsi_site_ask(struct tsi_site *s, const Adm__Request *request)
{
	uint64_t began_ms = tsi_now_ms();
	size_t first = s->count;
	struct ts_error error;

	s->info.response_count = 0;
	s->refusal = NULL;
	if (!tsi_site_reach(s))
		return false;
	if (collect_pages(s, *request, &error) == 0) {
		s->info.responses = s->all + first;
		s->info.response_count = s->count - first;
	} else if (ts_error_is(&error, "not_found")) {
		s->info.error = error;
	} else {
		tsi_site_fail(s, &error, began_ms);
	}
	return !s->info.failed;
}

const Adm__Response *tsi_site_try(struct tsi_site *s, const Adm__Request *request)
{
	size_t first = s->count;
	uint64_t began_ms = tsi_now_ms();
	struct ts_error error;
	int rc;

	s->info.response_count = 0;
	s->refusal = NULL;
	if (!tsi_site_reach(s))
		return NULL;
	rc = collect(s, request, &error);
	if (rc < 0 && s->refusal == NULL)
		tsi_site_fail(s, &error, began_ms);
	s->refusal = NULL;
	return rc == 0 ? s->all[first] : NULL;
}

static void *run_in_thread(void *site)
{
	struct tsi_site *s = site;

	s->table->run.work(s, s->table->run.arg);
	return NULL;
}

void tsi_sites_hurry(struct tsi_sites *t, uint32_t silence_ms)
{
	uint64_t known_ms = t->cutoff_ms, cutoff_ms = t->run.began_ms + silence_ms;

	while (cutoff_ms < known_ms &&
	       !atomic_compare_exchange_weak(&t->cutoff_ms, &known_ms, cutoff_ms))
		continue;
}

void tsi_sites_run(struct tsi_sites *t, const bool chosen[TSI_SITES_MAX], uint32_t silence_ms,
		   void (*work)(struct tsi_site *s, void *arg), void *arg)
{
	bool first = true; /* the calling thread takes that one */

	t->run.work = work;
	t->run.arg = arg;
	t->run.began_ms = tsi_now_ms();
	if (silence_ms != 0)
		tsi_sites_hurry(t, silence_ms);
	FOR_EACH_SITE(s, t) {
		s->has_thread = chosen[s - t->sites] && !first &&
				pthread_create(&s->thread, NULL, run_in_thread, s) == 0;
		first = first && !chosen[s - t->sites];
	}
	FOR_EACH_SITE(s, t) {
		if (s->has_thread)
			pthread_join(s->thread, NULL);
		else if (chosen[s - t->sites])
			work(s, arg);
	}
	t->cutoff_ms = TSI_NEVER;
}

static void ask_own_request(struct tsi_site *s, void *arg)
{
	tsi_site_ask(s, s->info.request);
	s->info.request = NULL;
}

void tsi_sites_ask(struct tsi_sites *t)
{
	bool chosen[TSI_SITES_MAX] = {false};

	FOR_EACH_SITE(s, t)
		chosen[s - t->sites] = s->info.request != NULL;
	tsi_sites_run(t, chosen, 0, ask_own_request, NULL);
	FOR_EACH_SITE(s, t)
		tsi_sites_learn(s, !t->whole_cluster);
}
