/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Routing of requests to sites.
 *
 * A request visits each site at most once per round, starting with the one that answered last.  It
 * moves on when a site is unreachable, is not the primary or does not have the group, and it
 * prefers the site that was named as the primary.  A round without an answer reports its most
 * informative failure, or is repeated under TS_RETRY.  A change whose connection breaks is resent
 * only under TS_RETRY, and no request is resent once the caller has seen a response to it.  With
 * ts_follow, a round continues at sites that other sites have listed (redirect.c).
 */
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "engine/admin/codes.h"
#include "engine/admin/command_table.h"
#include "engine/admin/frame.h"
#include "engine/base/err.h"
#include "tools/client/redirect.h"

#define TIMEOUT_DEFAULT_MS 30000u
#define GRACE_MS 1500u	 /* lets the daemon report the timeout itself */
#define CONNECT_MS 5000u /* for one site, while others remain to be tried */
#define ROUND_PAUSE_MS 200u
#define SITE_LIST_MS 1000u /* an older list of sites is fetched again before it is followed */

enum failure_rank { RANK_NONE, RANK_UNREACHABLE, RANK_REJECTED, RANK_NO_GROUP, RANK_NOT_PRIMARY };

struct round {
	uint32_t visited;    /* one bit per site */
	uint64_t redirected; /* the same, for listed sites */
	bool incomplete;
	enum failure_rank rank;
	struct ts_error failure;
};

struct call {
	uint8_t *frame;
	size_t bytes;
	unsigned flags;
	bool changes, follows; /* from the command table */
	bool needs_primary;    /* of an existing group */
	bool pending;	       /* a response is due from the current site */
	uint32_t queued;       /* responses that are due after that one */
	bool answered, uncertain, unlimited;
	uint32_t timeout_ms;
	uint64_t deadline_ms;
	struct round round;
	Adm__Error *detail;
};

struct ts_client {
	struct ts_options options;			   /* owns its strings */
	struct tsi_connection sites[TS_ADDRESSES_MAX + 1]; /* sites[count] goes to a listed site */
	struct tsi_redirect redirect;
	uint32_t count, current, id;
	uint32_t excluded; /* by tsi_pin, one bit per site */
	uint32_t connect_ms;
	char selected[TSI_SELECTED_BYTES];
	struct call call;
};

static bool copy_text(const char **to, const char *from)
{
	*to = from != NULL ? strdup(from) : NULL;
	return from == NULL || *to != NULL;
}

static int parse_addresses(struct ts_client *c, const char *list, struct ts_error *error)
{
	struct identity *identity = NULL;
	bool uses_tls = false;

	do {
		size_t bytes;

		list += strspn(list, " ");
		bytes = strcspn(list, ",");
		/* A comma inside an absolute path is part of it unless another address follows. */
		while (list[0] == '/' && list[bytes] == ',' &&
		       strchr("/. ", list[bytes + 1]) == NULL &&
		       list[bytes + 1 + strcspn(list + bytes + 1, ",:")] != ':')
			bytes += 1 + strcspn(list + bytes + 1, ",");
		if (c->count == TS_ADDRESSES_MAX)
			return tsi_fail(error, "usage", "",
					"at most %d admin addresses are allowed", TS_ADDRESSES_MAX);
		if (tsi_parse(&c->sites[c->count], list, bytes, error) < 0)
			return -1;
		uses_tls |= !c->sites[c->count++].address.is_unix;
		list += bytes;
	} while (*list++ == ',');
	if (uses_tls && tsi_identity(&c->options, &identity, error) < 0)
		return -1;
	identity_close(&identity);
	return 0;
}

int ts_open(const struct ts_options *options, struct ts_client **ret_client, struct ts_error *error)
{
	struct ts_client *c = calloc(1, sizeof(*c));

	*ret_client = NULL;
	if (c == NULL || !copy_text(&c->options.tls_ca, options->tls_ca) ||
	    !copy_text(&c->options.tls_cert, options->tls_cert) ||
	    !copy_text(&c->options.tls_key, options->tls_key) ||
	    !copy_text(&c->options.tls_crl, options->tls_crl) ||
	    !copy_text(&c->options.program, options->program)) {
		ts_close(c);
		return tsi_fail(error, "no_memory", "", "cannot create a client: out of memory");
	}
	c->options.timeout_ms = options->timeout_ms != 0 ? options->timeout_ms : TIMEOUT_DEFAULT_MS;
	if (parse_addresses(c, options->addresses != NULL ? options->addresses : "", error) < 0) {
		ts_close(c);
		return -1;
	}
	c->sites[c->count].fd = -1;
	*ret_client = c;
	return 0;
}

static void call_reset(struct ts_client *c, uint32_t timeout_ms)
{
	if (c->call.pending)
		tsi_disconnect(&c->sites[c->current]);
	free(c->call.frame);
	adm__error__free_unpacked(c->call.detail, NULL);
	memset(&c->call, 0, sizeof(c->call));
	c->call.round.visited = c->excluded;
	c->call.timeout_ms = timeout_ms != 0 ? timeout_ms : c->options.timeout_ms;
	c->call.deadline_ms = tsi_now_ms() + c->call.timeout_ms;
}

void ts_disconnect(struct ts_client *c)
{
	call_reset(c, 0);
	for (uint32_t i = 0; i < c->count; i++)
		tsi_disconnect(&c->sites[i]);
	if (c->redirect.learned_ms != 0)
		tsi_disconnect(&c->sites[c->count]);
}

void ts_follow(struct ts_client *c)
{
	for (uint32_t i = 0; i <= c->count; i++)
		c->sites[i].redirect = &c->redirect;
}

void tsi_use_in_cluster(struct ts_client *c, uint32_t connect_ms)
{
	ts_follow(c);
	c->redirect.from_sockets = true;
	c->connect_ms = connect_ms;
}

const struct tsi_redirect *tsi_listed(const struct ts_client *c)
{
	return &c->redirect;
}

const struct tsi_connection *tsi_given(const struct ts_client *c, uint32_t index)
{
	return index < c->count ? &c->sites[index] : NULL;
}

bool ts_listed_site(const struct ts_client *c, uint32_t index, const char **ret_name,
		    const char **ret_admin)
{
	for (uint32_t i = 0; i < CLUSTER_SITES_MAX; i++) {
		*ret_name = c->redirect.sites[i].name;
		*ret_admin = c->redirect.sites[i].admin;
		if (**ret_admin != '\0' && index-- == 0)
			return true;
	}
	return false;
}

void ts_close(struct ts_client *c)
{
	if (c == NULL)
		return;
	ts_disconnect(c);
	free((void *)c->options.tls_ca);
	free((void *)c->options.tls_cert);
	free((void *)c->options.tls_key);
	free((void *)c->options.tls_crl);
	free((void *)c->options.program);
	free(c);
}

void ts_select_site(struct ts_client *c, const char *site)
{
	snprintf(c->selected, sizeof(c->selected), "%s", site != NULL ? site : "");
}

const char *tsi_selected(const struct ts_client *c)
{
	return c->selected;
}

bool tsi_pin(struct ts_client *c, uint32_t index)
{
	c->excluded = index < c->count ? ((1u << c->count) - 1) & ~(1u << index) : 0;
	return index < c->count;
}

const char *ts_site_name(const struct ts_client *c)
{
	return c->sites[c->current].site;
}

const char *ts_site_address(const struct ts_client *c)
{
	return c->sites[c->current].text;
}

static uint64_t call_limit_ms(const struct call *call)
{
	return call->unlimited ? TSI_NEVER : call->deadline_ms + GRACE_MS;
}

/* Keeps a copy of the daemon's error, whose memory belongs to the caller's allocator. */
static void call_keep_detail(struct call *call, const Adm__Error *remote)
{
	uint8_t *data;
	size_t bytes;

	adm__error__free_unpacked(call->detail, NULL);
	call->detail = NULL;
	if (remote == NULL || frame_encode(&remote->base, &data, &bytes) < 0)
		return;
	call->detail = adm__error__unpack(NULL, bytes - FRAME_HEAD_BYTES, data + FRAME_HEAD_BYTES);
	free(data);
}

static int call_fail(const struct call *call, struct ts_error *error)
{
	error->uncertain = call->uncertain;
	error->incomplete = call->round.incomplete;
	error->detail = call->detail;
	return -1;
}

static void round_note(struct call *call, enum failure_rank rank, const struct ts_error *error,
		       const Adm__Error *remote)
{
	call->round.incomplete |= remote == NULL;
	if (rank < call->round.rank ||
	    (rank == call->round.rank && (rank != RANK_NOT_PRIMARY || call->round.redirected == 0)))
		return;
	call->round.rank = rank;
	call->round.failure = *error;
	call_keep_detail(call, remote);
}

/* Continues at the site that was named, or at any listed one if no site has answered. */
static bool round_redirect(struct ts_client *c)
{
	struct call *call = &c->call;
	const char *wanted = c->selected[0] != '\0' || call->detail == NULL ? c->selected
									    : call->detail->primary;

	if (c->excluded != 0 ||
	    (wanted[0] == '\0' && (!call->needs_primary || call->round.rank != RANK_UNREACHABLE)))
		return false;
	for (uint32_t i = 0; wanted[0] != '\0' && i < c->count; i++)
		if (c->sites[i].fd >= 0 && strcmp(c->sites[i].site, wanted) == 0)
			return false; /* it has answered */
	if (!tsi_redirect_next(&c->redirect, wanted, &call->round.redirected, &c->sites[c->count]))
		return false;
	c->current = c->count;
	return true;
}

/* Makes the next site of this round the current one.  False if none is left. */
static bool round_next(struct ts_client *c)
{
	const char *wanted = c->call.detail != NULL ? c->call.detail->primary : c->selected;
	uint32_t next = c->count;

	for (uint32_t step = 0; step < c->count; step++) {
		uint32_t i = (c->current + step) % c->count;

		if ((c->call.round.visited >> i & 1u) == 0 &&
		    (next == c->count ||
		     (wanted[0] != '\0' && strcmp(c->sites[i].site, wanted) == 0)))
			next = i;
	}
	if (next == c->count)
		return round_redirect(c);
	c->current = next;
	c->call.round.visited |= 1u << next;
	return true;
}

static bool round_repeat(struct call *call)
{
	if ((call->flags & TS_RETRY) == 0 || tsi_now_ms() + ROUND_PAUSE_MS >= call->deadline_ms ||
	    (call->round.rank != RANK_UNREACHABLE && call->round.rank != RANK_NOT_PRIMARY))
		return false;
	poll(NULL, 0, ROUND_PAUSE_MS);
	memset(&call->round, 0, sizeof(call->round));
	return true;
}

static int site_connect(struct ts_client *c, struct ts_error *error)
{
	struct tsi_connection *site = &c->sites[c->current];
	uint32_t others = c->count - (uint32_t)__builtin_popcount(c->call.round.visited);
	uint32_t share_ms = c->call.timeout_ms / c->count;

	/* An idle connection is readable only if the daemon has closed it. */
	if (site->fd >= 0 && !tsi_readable(site, 0))
		return 0;
	site->deadline_ms = tsi_now_ms() + (share_ms < CONNECT_MS ? share_ms : CONNECT_MS);
	if ((c->redirect.learned_ms == 0 || !c->call.needs_primary) &&
	    (c->count == 1 || (others == 0 && c->excluded == 0 && (c->call.flags & TS_RETRY) == 0)))
		site->deadline_ms = c->call.deadline_ms + GRACE_MS;
	if (c->connect_ms != 0)
		site->deadline_ms = tsi_now_ms() + c->connect_ms;
	return tsi_connect(site, &c->options, error);
}

/* Connects to the next eligible site and sends it the request, if there is one. */
static int call_route(struct ts_client *c, struct ts_error *error)
{
	struct call *call = &c->call;

	while (round_next(c) || (round_repeat(call) && round_next(c))) {
		struct tsi_connection *site = &c->sites[c->current];
		int rc = site_connect(c, error);
		bool rejected;

		if (rc == 0 && c->excluded == 0 && c->selected[0] != '\0' &&
		    strcmp(site->site, c->selected) != 0)
			continue;
		site->deadline_ms = call_limit_ms(call);
		if (rc == 0 && call->frame != NULL)
			rc = tsi_write(site, call->frame, call->bytes, error);
		if (rc == 0) {
			call->pending = call->frame != NULL;
			return 0;
		}
		tsi_disconnect(site); /* the daemon discards a partial frame */
		rejected = ts_error_is(error, "permission") || ts_error_is(error, "version") ||
			   ts_error_is(error, "config");
		round_note(call, rejected ? RANK_REJECTED : RANK_UNREACHABLE, error, NULL);
	}
	if (call->round.rank == RANK_NONE)
		return tsi_fail(error, "unreachable", "Add that site's admin address.",
				"cannot reach site %s: none of the addresses belongs to it",
				c->selected);
	*error = call->round.failure;
	return call_fail(call, error);
}

int ts_connect(struct ts_client *c, struct ts_error *error)
{
	call_reset(c, 0);
	return call_route(c, error);
}

static int call_encode(struct ts_client *c, const Adm__Request *request, unsigned flags,
		       struct ts_error *error)
{
	Adm__Request copy = *request;
	int rc;

	copy.id = ++c->id;
	copy.timeout_ms = c->call.timeout_ms;
	copy.primary_only |= (flags & TS_PRIMARY) != 0;
	free(c->call.frame);
	c->call.frame = NULL;
	rc = frame_encode(&copy.base, &c->call.frame, &c->call.bytes);
	if (rc < 0)
		return tsi_fail(error, err_admin_code(rc), "", "cannot send the request: %s",
				err_text(rc));
	return 0;
}

static int call_append(struct ts_client *c, const Adm__Request *request, unsigned flags,
		       struct ts_error *error)
{
	struct tsi_connection *site = &c->sites[c->current];
	struct call *call = &c->call;

	call->answered = true; /* binds the call to this site */
	call->deadline_ms = tsi_now_ms() + call->timeout_ms;
	site->deadline_ms = call_limit_ms(call);
	if (call_encode(c, request, flags, error) == 0 &&
	    tsi_write(site, call->frame, call->bytes, error) == 0) {
		call->queued++;
		return 0;
	}
	error->uncertain = call->changes;
	call_reset(c, 0);
	return -1;
}

int ts_send(struct ts_client *c, const Adm__Request *request, unsigned flags,
	    struct ts_error *error)
{
	const struct admin_command *command = admin_command_find(request);
	bool is_local = command != NULL && admin_command_is_local(command, request);

	if ((flags & TS_PIPELINE) != 0 && c->call.pending) {
		c->call.changes |= command == NULL || command->audited;
		return call_append(c, request, flags, error);
	}
	call_reset(c, request->timeout_ms);
	if (is_local && c->count > 1 && c->selected[0] == '\0')
		return tsi_fail_ambiguous(error, command->name);
	c->call.flags = flags;
	c->call.changes = command == NULL || command->audited;
	c->call.follows = c->selected[0] == '\0' && !is_local;
	c->call.needs_primary =
		c->call.follows && command != NULL &&
		admin_command_group(command, request)[0] != '\0' &&
		((flags & TS_PRIMARY) != 0 || command->audited) &&
		admin_command_arguments(request)->descriptor != &adm__group_create__descriptor;
	return call_encode(c, request, flags, error) < 0 ? -1 : call_route(c, error);
}

/* Handles a broken connection.  True if the request may go to another site. */
static bool call_broken(struct ts_client *c, const struct ts_error *error)
{
	struct call *call = &c->call;

	tsi_disconnect(&c->sites[c->current]);
	call->uncertain |= call->changes;
	if (!call->answered && !ts_error_is(error, "timeout") &&
	    (!call->changes || (call->flags & TS_RETRY) != 0)) {
		round_note(call, RANK_UNREACHABLE, error, NULL);
		return true;
	}
	call_keep_detail(call, NULL);
	c->current = (c->current + 1) % c->count; /* the next request starts elsewhere */
	return false;
}

/* Handles an error response.  True if the request may go to another site. */
static bool call_refused(struct call *call, const Adm__Error *remote, struct ts_error *error)
{
	tsi_fail_remote(error, remote);
	if (call->follows && !call->answered &&
	    (remote->no_group || ts_error_is(error, "not_primary"))) {
		round_note(call, remote->no_group ? RANK_NO_GROUP : RANK_NOT_PRIMARY, error,
			   remote);
		return true;
	}
	call->uncertain |= call->changes &&
			   (ts_error_is(error, "timeout") || ts_error_is(error, "no_quorum") ||
			    ts_error_is(error, "canceled") || ts_error_is(error, "closed"));
	call->round.incomplete = false;
	call_keep_detail(call, remote);
	return false;
}

/* The primary may be a site that has joined or moved since the connection was opened. */
static void refresh_sites(struct ts_client *c)
{
	struct tsi_connection *site = &c->sites[c->current];
	struct ts_error ignored;

	if (site->redirect == NULL || site->address.is_unix ||
	    tsi_now_ms() < c->redirect.learned_ms + SITE_LIST_MS)
		return;
	tsi_disconnect(site);
	if (site_connect(c, &ignored) < 0)
		tsi_disconnect(site);
}

int ts_receive(struct ts_client *c, ProtobufCAllocator *allocator, Adm__Response **ret_response,
	       struct ts_error *error)
{
	struct call *call = &c->call;
	bool again;

	*ret_response = NULL;
	if (!call->pending)
		return tsi_fail(error, "usage", "", "cannot receive: no request is in progress");
	if (call->answered)
		call->deadline_ms = tsi_now_ms() + call->timeout_ms;
	do {
		struct tsi_connection *site = &c->sites[c->current];
		ProtobufCMessage *message;
		Adm__Response *response;

		site->deadline_ms = call_limit_ms(call);
		call->pending = false;
		if (tsi_read(site, &adm__response__descriptor, allocator, &message, error) < 0) {
			again = call_broken(c, error);
			continue;
		}
		response = (Adm__Response *)message;
		codes_resolve_response(response);
		if (call->queued > 0 && !response->more) {
			call->queued--;
			call->pending = true;
		}
		if (response->body_case != ADM__RESPONSE__BODY_ERROR) {
			call->answered = true;
			call->pending |= response->more;
			call->deadline_ms = tsi_now_ms() + call->timeout_ms;
			*ret_response = response;
			return 0;
		}
		again = call_refused(call, response->error, error);
		adm__response__free_unpacked(response, allocator);
		if (again)
			refresh_sites(c);
	} while (again && call_route(c, error) == 0);
	return call_fail(call, error);
}

bool ts_poll(struct ts_client *c, uint32_t wait_ms)
{
	return !c->call.pending || tsi_readable(&c->sites[c->current], tsi_now_ms() + wait_ms) ||
	       tsi_now_ms() >= call_limit_ms(&c->call);
}

void ts_disable_timeout(struct ts_client *c)
{
	c->call.unlimited = true;
}

void ts_response_free(Adm__Response *response)
{
	adm__response__free_unpacked(response, NULL);
}

int ts_call(struct ts_client *c, const Adm__Request *request, unsigned flags,
	    Adm__Response **ret_response, struct ts_error *error)
{
	Adm__Response *response = NULL;
	int rc = ts_send(c, request, flags, error);

	if (rc == 0)
		rc = ts_receive(c, NULL, &response, error);
	if (ret_response != NULL)
		*ret_response = response;
	else
		ts_response_free(response);
	return rc;
}

int ts_stream(struct ts_client *c, const Adm__Request *request, unsigned flags,
	      bool (*each)(const Adm__Response *response, void *arg), void *arg,
	      struct ts_error *error)
{
	if (ts_send(c, request, flags, error) < 0)
		return -1;
	while (c->call.pending) {
		Adm__Response *response;

		if (ts_receive(c, NULL, &response, error) < 0)
			return -1;
		if (!each(response, arg))
			call_reset(c, 0);
		ts_response_free(response);
	}
	return 0;
}
