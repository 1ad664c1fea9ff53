/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Contact with the primary of a service's group.
 *
 * A lease lasts only seconds, and must be renewed at the new primary while the old one is still timing out.  So,
 * unlike a command, we do not search: one thread for each site sends it the same request twice a second, and
 * of the answers that of the newest epoch counts.  A site without a replica is asked less often, unless no
 * primary answers.  Each new connection brings the cluster's list of sites, which starts further threads.
 */
#include "tools/lib/service/primary.h"

#include <pthread.h>
#include <unistd.h>

#include "engine/base/uuid.h"
#include "tools/lib/client/request.h"
#include "tools/lib/common/util.h"
#include "tools/lib/service/address.h"

#define POLLERS_MAX (SERVICE_LIST_MAX + CLUSTER_SITES_MAX)
#define POLL_NS (500 * MS_NS)
#define POLL_FAST_NS (50 * MS_NS) /* a guest is paused until its target hears of the commit */
#define POLL_SLOW_NS (30 * SEC_NS)
#define POLL_TIMEOUT_MS 1000U
#define CONNECT_DOUBLINGS_MAX 3U
#define GAP_NS (3 * SEC_NS)	   /* without an answer, after which the primary counts as lost */
#define RIVAL_NS (1500 * MS_NS)	   /* how long the first answer waits for one with a newer epoch */
#define RECONNECT_NS (60 * SEC_NS) /* to learn of new sites */

/* Of the errors of several sites, the highest explains the most. */
enum rank {
	RANK_NONE,
	RANK_NO_GROUP,
	RANK_UNREACHABLE,
	RANK_NOT_PRIMARY,
	RANK_REFUSED,
	RANK_DENIED
};

struct poller {
	struct primary_watch *watch;
	pthread_t thread;
	bool started, given;
	char address[SERVICE_TEXT_BYTES]; /* "": its site has left the cluster */
	char site[SITE_NAME_BYTES_MAX + 1];
	bool connected, tried;
	bool unlisted; /* by the primary, so it is down or retired */
	enum rank rank;
	struct ts_error error;
	bool in_use; /* whoever has set this may use the rest without the lock */
	struct ts_client *client;
	uint64_t connected_ns;
	uint32_t connect_doublings; /* of POLL_TIMEOUT_MS */
};

struct primary_watch {
	const struct service_definition *definition;
	char instance[SERVICE_INSTANCE_BYTES + 1];
	char options[SERVICE_OPTIONS_BYTES_MAX + 1];
	bool reports, off_site;
	uint64_t opened_ns;
	pthread_mutex_t lock; /* for the rest */
	pthread_cond_t wake;
	bool closing;
	uint64_t round; /* increases when all sites are to be asked at once */
	struct runner_report report;
	char near[SITE_NAME_BYTES_MAX + 1], group_uuid[UUID_TEXT_BYTES];
	uint64_t epoch, received_ns;
	struct poller *primary;
	struct primary_news news;
	struct site_cache sites;
	struct poller pollers[POLLERS_MAX];
};

static void *poll_site(void *poller);

static bool has_primary(const struct primary_watch *w)
{
	return w->primary != NULL && monotonic_ns() - w->received_ns < GAP_NS;
}

static bool is_searching(const struct primary_watch *w)
{
	return !has_primary(w) || w->primary->rank != RANK_NONE;
}

/* --- the list of sites --- */

static void start_poller(struct primary_watch *w, struct poller *p)
{
	p->watch = w;
	p->started = p->started || pthread_create(&p->thread, NULL, poll_site, p) == 0;
}

static const struct site_endpoints *site_named(const struct site_cache *sites, const char *name)
{
	for (size_t i = 0; i < sites->count; i++)
		if (strcmp(sites->sites[i].name, name) == 0)
			return &sites->sites[i];
	return NULL;
}

static void assign_pollers(struct primary_watch *w)
{
	for (size_t i = 0; i < CLUSTER_SITES_MAX && !w->closing; i++) {
		struct poller *p = &w->pollers[SERVICE_LIST_MAX + i];
		const struct site_endpoints *site = i < w->sites.count ? &w->sites.sites[i] : NULL;

		COPY(p->address, site != NULL ? site->admin : "");
		COPY(p->site, site != NULL ? site->name : "");
		if (p->address[0] != '\0')
			start_poller(w, p);
	}
}

/* The one site that is on this machine, or "". */
static void find_local_site(const struct site_cache *sites, char ret[SITE_NAME_BYTES_MAX + 1])
{
	uint32_t count = 0;

	for (size_t i = 0; i < sites->count; i++)
		if (endpoint_is_local(sites->sites[i].admin) && count++ == 0)
			memcpy(ret, sites->sites[i].name, sizeof(sites->sites[i].name));
	if (count != 1)
		ret[0] = '\0';
}

/*
 * Even the primary omits the sites that it has not reached since it started, so those are dropped only to make room.
 * The others keep their places, and so their threads.  Without a primary, any site's list corrects an address.
 */
static void merge_sites(struct primary_watch *w, const struct site_cache *listed, bool complete)
{
	struct site_cache *known = &w->sites;
	bool changed = false;

	for (size_t i = known->count; complete && known->count == CLUSTER_SITES_MAX && i-- > 0;) {
		if (site_named(listed, known->sites[i].name) != NULL)
			continue;
		known->sites[i] = known->sites[--known->count];
		changed = true;
	}
	for (const struct site_endpoints *s = listed->sites; s < listed->sites + listed->count;
	     s++) {
		const struct site_endpoints *old = site_named(known, s->name);
		size_t at = old != NULL ? (size_t)(old - known->sites) : known->count;
		bool counts = complete || is_searching(w);

		if (at == CLUSTER_SITES_MAX ||
		    (old != NULL && (!counts || memcmp(old, s, sizeof(*s)) == 0)))
			continue;
		known->sites[at] = *s;
		known->count += old == NULL;
		changed = true;
	}
	for (size_t i = 0; complete && i < known->count; i++)
		w->pollers[SERVICE_LIST_MAX + i].unlisted =
			site_named(listed, known->sites[i].name) == NULL;
	w->news.sites_version += changed;
	assign_pollers(w);
}

static void learn_sites(struct poller *p, bool is_primary)
{
	struct site_cache *listed = calloc(1, sizeof(*listed));
	struct primary_watch *w = p->watch;
	char near[SITE_NAME_BYTES_MAX + 1] = "";
	struct ts_known_site site;

	for (uint32_t i = 0;
	     listed != NULL && ts_listed_site(p->client, i, &site.name, &site.admin); i++) {
		site.nbd = ts_listed_nbd(p->client, site.name);
		site_cache_add(listed, &site);
	}
	if (listed != NULL && listed->count != 0) {
		if (is_primary && w->definition->near[0] == '\0')
			find_local_site(listed, near);
		pthread_mutex_lock(&w->lock);
		merge_sites(w, listed, is_primary);
		/* The list lacks this machine's site while the primary has not reached it. */
		if (is_primary && w->definition->near[0] == '\0' &&
		    (near[0] != '\0' || site_named(listed, w->near) != NULL))
			COPY(w->near, near);
		pthread_mutex_unlock(&w->lock);
	}
	free(listed);
}

/* --- requests --- */

/* The handle stays with that site, and does not search for the group. */
static int connect_site(const struct service_definition *d, const char *address,
			uint32_t timeout_ms, struct ts_client **ret, struct ts_error *error)
{
	char ca[PATH_BYTES], cert[PATH_BYTES], key[PATH_BYTES], crl[PATH_BYTES];
	struct ts_options options = {
		.addresses = address, .program = "twinshore service", .timeout_ms = timeout_ms};

	FORMAT(ca, "%s/ca-cert.pem", d->certs);
	FORMAT(cert, "%s/client-cert.pem", d->certs);
	FORMAT(key, "%s/client-key.pem", d->certs);
	FORMAT(crl, "%s/ca-crl.pem", d->certs);
	if (d->certs[0] != '\0') {
		options.tls_ca = ca;
		options.tls_cert = cert;
		options.tls_key = key;
		options.tls_crl = access(crl, F_OK) == 0 ? crl : NULL;
	}
	if (ts_open(&options, ret, error) < 0)
		return -1;
	ts_follow(*ret);
	if (ts_connect(*ret, error) < 0)
		return -1;
	ts_select_site(*ret, ts_site_name(*ret));
	return 0;
}

static int send_request(struct primary_watch *w, struct ts_client *client, Adm__ServiceRequest *m,
			uint32_t timeout_ms, Adm__Response **ret, struct ts_error *error)
{
	const struct service_definition *d = w->definition;
	Adm__Request *request = m->action <= ADM__SERVICE_REQUEST__ACTION__REPORT
					? REQUEST(SERVICE_REPORT, service_report, m)
					: REQUEST(SERVICE_CHANGE, service_change, m);
	char near[sizeof(w->near)];
	struct runner_report report;
	int rc;

	pthread_mutex_lock(&w->lock);
	COPY(near, w->near);
	report = w->report;
	pthread_mutex_unlock(&w->lock);
	m->phase = report.phase;
	m->stable = report.stable;
	m->unfit = report.unfit;
	m->in_maintenance = report.in_maintenance;
	m->reason = report.reason;
	m->options = w->options;
	m->off_site = w->off_site;
	m->live = d->live[0] != '\0';
	m->sent_percent = report.sent_percent;
	m->group = (char *)d->group;
	m->volume = (char *)d->volumes.items[0];
	m->machine = m->machine[0] != '\0' ? m->machine : (char *)d->machine;
	m->instance = w->instance;
	m->near = near;
	m->after_ms = d->after_ms;
	request->primary_only = true;
	request->timeout_ms = timeout_ms;
	rc = ts_call(client, request, 0, ret, error);
	m->near = m->reason = NULL;
	if (rc < 0 || (*ret)->body_case == ADM__RESPONSE__BODY_SERVICE)
		return rc;
	ts_response_free(*ret);
	*ret = NULL;
	return FAIL(error, "protocol", "invalid response from %s", ts_site_address(client));
}

/* A refused connection has no code of its own for its cause, so a revocation is known by its words. */
static enum rank rank_of(const struct ts_error *error)
{
	if (error->detail == NULL &&
	    strstr(error->message, "rejected our certificate: certificate revoked") != NULL)
		return RANK_DENIED;
	if (error->detail != NULL && error->detail->no_group)
		return RANK_NO_GROUP;
	if (error->detail != NULL && ts_error_is(error, "permission"))
		return RANK_DENIED;
	if (ts_error_is(error, "permission") || ts_error_is(error, "config") ||
	    ts_error_is(error, "unsupported"))
		return RANK_REFUSED;
	return error->detail != NULL ? RANK_NOT_PRIMARY : RANK_UNREACHABLE;
}

/* A deposed primary may still answer.  A group that was created again starts at a lower epoch. */
static void note_answer(struct poller *p, const Adm__ServiceReply *reply, uint64_t asked_ns)
{
	struct primary_watch *w = p->watch;
	bool same_group = strcmp(w->group_uuid, reply->group_uuid) == 0;

	if (same_group ? reply->epoch < w->epoch ||
				 (reply->epoch == w->epoch && asked_ns < w->news.view.asked_ns)
		       : has_primary(w))
		return;
	if (!has_primary(w))
		w->news.answered_ns = monotonic_ns();
	COPY(w->group_uuid, reply->group_uuid);
	w->epoch = reply->epoch;
	w->primary = p;
	w->received_ns = monotonic_ns();
	w->news.denied_ns = 0;
	service_view_from_reply(reply, w->definition->machine, asked_ns, &w->news.view);
	COPY(w->news.site, p->site);
}

static void note_outcome(struct poller *p, const Adm__Response *response,
			 const struct ts_error *error, uint64_t asked_ns)
{
	struct primary_watch *w = p->watch;
	bool denied = false;

	p->tried = true;
	p->rank = response != NULL ? RANK_NONE : rank_of(error);
	p->connected = response != NULL || error->detail != NULL;
	if (p->given && p->connected)
		COPY(p->site, ts_site_name(p->client));
	if (response != NULL) {
		note_answer(p, response->service, asked_ns);
		return;
	}
	p->error = *error;
	p->error.detail = NULL;
	for (const struct poller *other = w->pollers; other < w->pollers + POLLERS_MAX; other++)
		denied |= other->rank == RANK_DENIED;
	if (!denied)
		w->news.denied_ns = 0;
	else if (w->news.denied_ns == 0)
		w->news.denied_ns = monotonic_ns();
}

static void disconnect(struct poller *p)
{
	ts_close(p->client);
	p->client = NULL;
}

/* A slow link or machine needs more time for the handshake.  Only a possible primary is worth that wait. */
static int connect_poller(struct poller *p, const char *address, bool searching,
			  struct ts_error *error)
{
	uint32_t doublings = searching || p->rank == RANK_NONE ? p->connect_doublings : 0;
	uint64_t began_ns = monotonic_ns();
	int rc = connect_site(p->watch->definition, address, POLL_TIMEOUT_MS << doublings,
			      &p->client, error);

	if (rc < 0 && ts_error_is(error, "timeout"))
		p->connect_doublings = doublings + (doublings < CONNECT_DOUBLINGS_MAX);
	else if (rc < 0 || monotonic_ns() - began_ns < POLL_TIMEOUT_MS * MS_NS)
		p->connect_doublings = 0;
	return rc;
}

static void ask(struct poller *p, const char *address, bool searching)
{
	struct primary_watch *w = p->watch;
	Adm__ServiceRequest m = ADM__SERVICE_REQUEST__INIT;
	uint64_t asked_ns = monotonic_ns();
	Adm__Response *response = NULL;
	struct ts_error error = {0};
	bool is_new;

	if (asked_ns - p->connected_ns >=
	    (searching && p->rank != RANK_NONE ? GAP_NS : RECONNECT_NS))
		disconnect(p);
	is_new = p->client == NULL;
	m.action = w->reports ? ADM__SERVICE_REQUEST__ACTION__REPORT
			      : ADM__SERVICE_REQUEST__ACTION__QUERY;
	if (!is_new || connect_poller(p, address, searching, &error) == 0) {
		asked_ns = monotonic_ns();
		p->connected_ns = is_new ? asked_ns : p->connected_ns;
		(void)send_request(w, p->client, &m, POLL_TIMEOUT_MS, &response, &error);
	}
	/* Before the answer counts, so that a runner knows its place when it first competes. */
	if ((is_new || p->rank != RANK_NONE) &&
	    (response != NULL || (is_new && error.detail != NULL)))
		learn_sites(p, response != NULL);
	pthread_mutex_lock(&w->lock);
	note_outcome(p, response, &error, asked_ns);
	pthread_mutex_unlock(&w->lock);
	if (response == NULL && (error.detail == NULL || p->rank == RANK_NO_GROUP))
		disconnect(p);
	ts_response_free(response);
}

/* A listed site needs no thread of its own while a given address reaches it. */
static bool is_redundant(const struct poller *p)
{
	const struct poller *given = p->watch->pollers;

	for (; !p->given && given < p->watch->pollers + SERVICE_LIST_MAX; given++)
		if ((given->connected && strcmp(given->site, p->site) == 0) ||
		    (given->started && strstr(given->address, p->address) != NULL &&
		     strcmp(strstr(given->address, p->address), p->address) == 0))
			return true;
	return p->address[0] == '\0';
}

static void pause_briefly(struct primary_watch *w)
{
	struct timespec until;

	clock_gettime(CLOCK_MONOTONIC, &until);
	until.tv_nsec += (long)(POLL_NS / 5);
	until.tv_sec += until.tv_nsec / (long)SEC_NS;
	until.tv_nsec %= (long)SEC_NS;
	(void)pthread_cond_timedwait(&w->wake, &w->lock, &until);
}

static void *poll_site(void *poller)
{
	struct poller *p = poller;
	struct primary_watch *w = p->watch;
	char address[sizeof(p->address)] = "";
	uint64_t last_ns = 0, round = 0;

	pthread_mutex_lock(&w->lock);
	while (!w->closing) {
		bool searching = is_searching(w);
		bool slow = !searching && (p->rank == RANK_NO_GROUP ||
					   (p->unlisted && p->rank == RANK_UNREACHABLE));
		bool redundant = is_redundant(p), moved = strcmp(address, p->address) != 0;
		bool fast = p == w->primary &&
			    w->report.phase == ADM__SERVICE_REQUEST__PHASE__RECEIVING;

		if (p->in_use) {
			pause_briefly(w);
			continue;
		}
		if (redundant || moved) {
			disconnect(p);
			COPY(address, p->address);
			p->rank = RANK_NONE;
			p->tried = redundant;
		}
		if (redundant || (p->tried && (round == w->round || slow) &&
				  monotonic_ns() - last_ns < (slow   ? POLL_SLOW_NS
							      : fast ? POLL_FAST_NS
								     : POLL_NS))) {
			pause_briefly(w);
			continue;
		}
		round = w->round;
		last_ns = monotonic_ns();
		p->in_use = true;
		pthread_mutex_unlock(&w->lock);
		ask(p, address, searching);
		pthread_mutex_lock(&w->lock);
		p->in_use = false;
	}
	pthread_mutex_unlock(&w->lock);
	disconnect(p);
	return NULL;
}

/* --- the caller's side --- */

struct primary_watch *primary_watch_open(const struct service_definition *d, const char *instance,
					 bool reports, const struct site_cache *known,
					 struct ts_error *error)
{
	struct primary_watch *w = calloc(1, sizeof(*w));
	pthread_condattr_t monotonic;
	bool started = true;

	if (w == NULL) {
		error_set(error, "no_memory", "", "out of memory");
		return NULL;
	}
	w->definition = d;
	COPY(w->instance, instance);
	find_local_site(known, w->near);
	w->off_site = d->near[0] != '\0' && strcmp(w->near, d->near) != 0;
	if (w->off_site)
		COPY(w->near, d->near);
	service_options_digest(d, w->options);
	w->reports = reports;
	w->opened_ns = monotonic_ns();
	w->sites = *known;
	pthread_mutex_init(&w->lock, NULL);
	pthread_condattr_init(&monotonic);
	pthread_condattr_setclock(&monotonic, CLOCK_MONOTONIC);
	pthread_cond_init(&w->wake, &monotonic);
	pthread_mutex_lock(&w->lock);
	for (uint32_t i = 0; i < d->admin.count; i++) {
		w->pollers[i].given = true;
		COPY(w->pollers[i].address, d->admin.items[i]);
		start_poller(w, &w->pollers[i]);
		started &= w->pollers[i].started;
	}
	assign_pollers(w);
	pthread_mutex_unlock(&w->lock);
	if (started)
		return w;
	primary_watch_close(w);
	error_set(error, "no_memory", "", "cannot start a thread: out of resources");
	return NULL;
}

void primary_watch_close(struct primary_watch *w)
{
	if (w == NULL)
		return;
	pthread_mutex_lock(&w->lock);
	w->closing = true;
	pthread_cond_broadcast(&w->wake);
	pthread_mutex_unlock(&w->lock);
	for (struct poller *p = w->pollers; p < w->pollers + POLLERS_MAX; p++)
		if (p->started)
			pthread_join(p->thread, NULL);
	pthread_cond_destroy(&w->wake);
	pthread_mutex_destroy(&w->lock);
	free(w);
}

void primary_watch_set_report(struct primary_watch *w, const struct runner_report *report)
{
	pthread_mutex_lock(&w->lock);
	w->round += w->report.phase != report->phase;
	w->report = *report;
	pthread_mutex_unlock(&w->lock);
}

/* Returns the rank of the error.  *ret_settled says that every site has had its chance. */
static enum rank explain(const struct primary_watch *w, struct ts_error *error, bool *ret_settled)
{
	enum rank best = RANK_NONE;
	bool all_tried = true;

	error_set(error, "timeout", "", "no site has answered as the primary of group %s",
		  w->definition->group);
	for (const struct poller *p = w->pollers; p < w->pollers + POLLERS_MAX; p++) {
		all_tried &= !p->started || p->tried;
		if (p->rank > best) {
			best = p->rank;
			*error = p->error;
		}
	}
	*ret_settled = all_tried || (best != RANK_NO_GROUP && best != RANK_REFUSED &&
				     monotonic_ns() - w->opened_ns >= RIVAL_NS);
	return best;
}

static enum rank take_news(struct primary_watch *w, struct primary_news *ret, bool *ret_settled)
{
	const struct site_endpoints *site;
	enum rank rank;

	pthread_mutex_lock(&w->lock);
	*ret = w->news;
	site = site_named(&w->sites, ret->site);
	COPY(ret->nbd, site != NULL ? site->nbd : "");
	rank = explain(w, &ret->error, ret_settled);
	if (has_primary(w))
		ret->error = (struct ts_error){0};
	else
		ret->answered_ns = 0;
	if (!*ret_settled && monotonic_ns() - w->opened_ns < RIVAL_NS)
		ret->view = (struct service_view){0};
	pthread_mutex_unlock(&w->lock);
	return rank;
}

void primary_watch_news(struct primary_watch *w, struct primary_news *ret)
{
	bool settled;

	(void)take_news(w, ret, &settled);
}

void primary_watch_sites(struct primary_watch *w, struct site_cache *ret)
{
	pthread_mutex_lock(&w->lock);
	*ret = w->sites;
	pthread_mutex_unlock(&w->lock);
}

int primary_watch_await(struct primary_watch *w, uint32_t timeout_ms, struct ts_error *error)
{
	uint64_t deadline_ns = monotonic_ns() + timeout_ms * MS_NS;
	struct primary_news news;
	bool settled;

	for (;; sleep_ns(POLL_NS / 25)) {
		enum rank rank = take_news(w, &news, &settled);

		if (news.view.asked_ns != 0 && news.error.code[0] == '\0')
			return 0;
		if (news.error.code[0] == '\0')
			continue;
		*error = news.error;
		if (monotonic_ns() >= deadline_ns ||
		    (settled && (rank == RANK_NO_GROUP || rank >= RANK_REFUSED)))
			return -1;
	}
}

/* A handover must not depend on a free session.  The thread's connection has a short timeout, so it comes second. */
static int call_on_poller(struct primary_watch *w, Adm__ServiceRequest *m, Adm__Response **ret,
			  struct ts_error *error)
{
	struct poller *p;
	int rc = -1;

	pthread_mutex_lock(&w->lock);
	p = w->primary->in_use ? NULL : w->primary;
	if (p != NULL)
		p->in_use = true;
	pthread_mutex_unlock(&w->lock);
	if (p == NULL)
		return -1; /* the runner tries again */
	if (p->client != NULL)
		rc = send_request(w, p->client, m, POLL_TIMEOUT_MS, ret, error);
	pthread_mutex_lock(&w->lock);
	p->in_use = false;
	pthread_mutex_unlock(&w->lock);
	return rc;
}

int primary_watch_call(struct primary_watch *w, Adm__ServiceRequest *m, uint32_t timeout_ms,
		       Adm__Response **ret, struct ts_error *error)
{
	char address[SERVICE_TEXT_BYTES];
	struct ts_client *client = NULL;
	int rc;

	*ret = NULL;
	pthread_mutex_lock(&w->lock);
	COPY(address, w->primary != NULL ? w->primary->address : "");
	pthread_mutex_unlock(&w->lock);
	rc = address[0] != '\0' ? connect_site(w->definition, address, timeout_ms, &client, error)
				: FAIL(error, "unreachable", "no primary has answered");
	if (rc == 0)
		rc = send_request(w, client, m, timeout_ms, ret, error);
	else if (ts_error_is(error, "busy"))
		rc = call_on_poller(w, m, ret, error);
	if (rc < 0)
		error->detail = NULL;
	ts_close(client);
	pthread_mutex_lock(&w->lock);
	w->round++;
	pthread_cond_broadcast(&w->wake);
	pthread_mutex_unlock(&w->lock);
	return rc;
}

/* --- the list between runs --- */

static void cache_path(const struct service_definition *d, const char *suffix, char ret[PATH_BYTES])
{
	format_into(ret, PATH_BYTES, SERVICE_STATE_DIRECTORY "/%s%s", SERVICE_FILE_NAME(d), suffix);
}

void service_sites_load(const struct service_definition *d, struct site_cache *ret)
{
	char path[PATH_BYTES];

	cache_path(d, "", path);
	site_cache_load(path, d->admin.items[0], true, ret);
}

void service_sites_save(const struct service_definition *d, struct site_cache *sites)
{
	struct ts_error ignored; /* it is only a cache */
	char path[PATH_BYTES];

	cache_path(d, "", path);
	if (sites->count != 0 && directory_create(SERVICE_STATE_DIRECTORY, &ignored) == 0)
		site_cache_save(sites, path, d->admin.items[0]);
}

void service_sites_delete(const struct service_definition *d)
{
	char path[PATH_BYTES];

	cache_path(d, ".sites", path);
	(void)unlink(path);
}
