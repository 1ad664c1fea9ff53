/* SPDX-License-Identifier: Apache-2.0 */
/*
 * `service add`, `remove` and `run`: the commands that concern this machine.
 *
 * `add` checks the machine, registers it at the primary, which checks the rest, and only then writes anything
 * here.  It resolves the client configuration once, so that the runner uses exactly what was tried.
 */
#include <limits.h>
#include <unistd.h>

#include "engine/base/quantity.h"
#include "engine/config/socket_access.h"
#include "engine/os/posix/address_input.h"
#include "engine/tls/names.h"
#include "tools/cmd/ctl/commands.h"
#include "tools/cmd/ctl/doctor_connect.h"
#include "tools/cmd/ctl/nbd_module.h"
#include "tools/cmd/ctl/service_session.h"
#include "tools/lib/cli/changed.h"
#include "tools/lib/cli/client_config.h"
#include "tools/lib/cli/name_list.h"
#include "tools/lib/common/util.h"
#include "tools/lib/service/address.h"
#include "tools/lib/service/guest_state.h"
#include "tools/lib/service/install.h"
#include "tools/lib/service/migration.h"
#include "tools/lib/service/runner.h"

#define PROBE_MS 2000U

struct add_options {
	const char *mount, *uri, *after, *machine, *near, *certs;
	const char *check, *check_timeout, *start_timeout, *health_listen, *socket_group;
	bool address_last, live;
};

/* --- the command line --- */

static int copy_value(const char *option, const char *text, char *ret, size_t bytes,
		      struct ts_error *error)
{
	if (text != NULL && (text[0] == '\0' || strlen(text) >= bytes))
		return FAIL(error, "usage", "invalid %s '%.60s': expected 1 to %zu bytes", option,
			    text, bytes - 1);
	if (text != NULL)
		format_into(ret, bytes, "%s", text);
	return 0;
}

static int take_list(const struct ctl *ctl, const char *option, const char *what,
		     struct service_list *ret, struct ts_error *error)
{
	const char *text;

	for (int at = 0; (text = ctl_next(ctl, option, &at)) != NULL;)
		if (service_list_add(ret, what, text, error) < 0)
			return -1;
	return 0;
}

static int take_volumes(const struct ctl *ctl, struct service_definition *d, struct ts_error *error)
{
	const char *text;

	for (int at = 0; (text = ctl_next(ctl, "--volume", &at)) != NULL;) {
		const char *colon = strchrnul(text, ':');
		size_t prefix = strlen(d->group) + 1;
		char name[SERVICE_TEXT_BYTES];

		if (!starts_with(text, d->group) || text[prefix - 1] != '/' ||
		    (colon[0] == ':' && colon[1] == '\0'))
			return FAIL(
				error, "usage",
				"invalid --volume '%s': expected a volume of the same group, such as "
				"%s/wal:/srv/wal",
				text, d->group);
		FORMAT(name, "%.*s", (int)(colon - text - (ptrdiff_t)prefix), text + prefix);
		if (service_list_add(&d->volumes, "volumes", name, error) < 0 ||
		    service_list_add(&d->mounts, "volumes", colon + (*colon == ':'), error) < 0)
			return -1;
	}
	return 0;
}

/* Adds addresses that are separated by commas.  Any one of them leads to the others, so a long list is cut. */
static int add_endpoints(struct service_list *ret, const char *list, uint16_t port,
			 struct ts_error *error)
{
	for (const char *at = list; at != NULL && ret->count < SERVICE_LIST_MAX;) {
		char text[SERVICE_TEXT_BYTES], complete[ADDRESS_BYTES_MAX + 1];
		const char *end = strchrnul(at, ',');

		FORMAT(text, "%.*s", (int)(end - at), at);
		if (address_complete(text, port, false, complete) < 0)
			return FAIL(error, "usage",
				    "invalid address '%s': expected HOST, HOST:PORT or unix:/PATH",
				    text);
		if (!service_list_has(ret, complete) &&
		    service_list_add(ret, "sites", complete, error) < 0)
			return -1;
		at = *end != '\0' ? end + 1 : NULL;
	}
	return 0;
}

/* The default admin address of the site that has this NBD address; "" for a Unix socket. */
static const char *admin_beside(const char *nbd, char ret[ADDRESS_BYTES_MAX + 1])
{
	char host[NAMES_HOST_BYTES];

	names_host(nbd, host);
	if (starts_with(nbd, "unix:") || address_complete(host, PORT_ADMIN, false, ret) < 0)
		ret[0] = '\0';
	return ret;
}

static int take_sites(const struct ctl *ctl, const struct client_config *config,
		      struct service_definition *d, struct ts_error *error)
{
	char admin[ADDRESS_BYTES_MAX + 1];
	const char *text;
	int at = 0, rc = 0;

	while (rc == 0 && (text = ctl_next(ctl, "--site", &at)) != NULL)
		rc = add_endpoints(&d->sites, text, PORT_NBD, error);
	if (rc == 0 && d->sites.count == 0)
		rc = add_endpoints(&d->sites, config->nbd_sites, PORT_NBD, error);
	if (rc == 0 && ctl_next(ctl, "--admin", &(int){0}) != NULL)
		return add_endpoints(&d->admin, ctl->admin, PORT_ADMIN, error);
	for (uint32_t i = 0; rc == 0 && i < d->sites.count; i++)
		if (admin_beside(d->sites.items[i], admin)[0] != '\0')
			rc = add_endpoints(&d->admin, admin, PORT_ADMIN, error);
	if (rc == 0 && d->admin.count == 0)
		return FAIL_HINT(
			error, "config",
			"Run the install.sh of a client's directory from 'twinshore init', or "
			"pass --site and --tls-certs.",
			"%s has no nbd_sites with TCP addresses", CLIENT_CONFIG_SYSTEM);
	return rc;
}

static int take_access(const struct ctl *ctl, const struct add_options *o,
		       struct service_definition *d, struct site_cache *known,
		       struct ts_error *error)
{
	const struct client_config *config = client_config_for_attach(ctl->config);
	const char *certs = o->certs != NULL ? o->certs : config->nbd_certs;
	char path[PATH_MAX], admin[ADDRESS_BYTES_MAX + 1];

	if (config->invalid) {
		*error = config->error;
		return -1;
	}
	if (take_sites(ctl, config, d, error) < 0)
		return -1;
	if (certs == NULL && !starts_with(d->admin.items[0], "unix:"))
		return FAIL_HINT(error, "config",
				 "Set nbd_certs in the client configuration, or pass --tls-certs.",
				 "this machine has no client certificate");
	path_make_absolute(certs != NULL ? certs : "", path);
	site_cache_load(config->path, d->sites.items[0], true, known);
	for (struct site_endpoints *s = known->sites; s < known->sites + known->count; s++)
		if (s->admin[0] == '\0' && admin_beside(s->nbd, admin)[0] != '\0')
			COPY(s->admin, admin + (starts_with(admin, "tcp:") ? strlen("tcp:") : 0));
	return copy_value("--tls-certs", certs != NULL ? path : NULL, d->certs, sizeof(d->certs),
			  error);
}

static int take_timeout(const char *option, const char *text, uint32_t default_ms, uint32_t *ret_ms,
			struct ts_error *error)
{
	uint64_t ns = default_ms * MS_NS;

	if (text != NULL && (duration_parse(text, &ns) < 0 || ns / MS_NS < SERVICE_TIMEOUT_MS_MIN ||
			     ns / MS_NS > SERVICE_TIMEOUT_MS_MAX))
		return FAIL(error, "usage", "invalid %s '%s': expected a duration from 1s to 24h",
			    option, text);
	*ret_ms = (uint32_t)(ns / MS_NS);
	return 0;
}

static int take_monitoring(const struct add_options *o, struct service_definition *d,
			   struct ts_error *error)
{
	if (o->check == NULL && o->check_timeout != NULL)
		return FAIL(error, "usage", "--check-timeout requires --check");
	if (copy_value("--check", o->check, d->check, sizeof(d->check), error) < 0 ||
	    take_timeout("--check-timeout", o->check_timeout, SERVICE_CHECK_TIMEOUT_MS_DEFAULT,
			 &d->check_timeout_ms, error) < 0 ||
	    take_timeout("--start-timeout", o->start_timeout, SERVICE_START_TIMEOUT_MS_DEFAULT,
			 &d->start_timeout_ms, error) < 0)
		return -1;
	return copy_value("--health-listen", o->health_listen, d->health_listen,
			  sizeof(d->health_listen), error);
}

static int take_options(const struct ctl *ctl, const struct add_options *o,
			struct service_definition *d, struct ts_error *error)
{
	uint64_t after_ns = SERVICE_AFTER_MS_DEFAULT * MS_NS;
	char host[HOST_NAME_MAX + 1] = "";

	(void)gethostname(host, sizeof(host) - 1);
	FORMAT(d->machine, "%.*s", (int)strcspn(host, "."), host);
	if (o->after != NULL &&
	    (duration_parse(o->after, &after_ns) < 0 || after_ns / MS_NS > SERVICE_AFTER_MS_MAX ||
	     after_ns / MS_NS < SERVICE_AFTER_MS_MIN))
		return FAIL(error, "usage",
			    "invalid --after '%s': expected a duration from 5s to 1h", o->after);
	d->after_ms = (uint32_t)(after_ns / MS_NS);
	d->address_last = o->address_last;
	if (o->socket_group != NULL && !socket_access_group_exists(o->socket_group))
		return FAIL(error, "usage",
			    "invalid --socket-group '%s': this machine has no such group",
			    o->socket_group);
	if (take_monitoring(o, d, error) < 0 ||
	    copy_value("--socket-group", o->socket_group, d->socket_group, sizeof(d->socket_group),
		       error) < 0 ||
	    copy_value("--mount", o->mount, d->mounts.items[0], SERVICE_TEXT_BYTES, error) < 0 ||
	    copy_value("--live", o->uri == NULL && o->live ? SERVICE_URI_DEFAULT : o->uri, d->live,
		       sizeof(d->live), error) < 0 ||
	    take_list(ctl, "--socket", "sockets", &d->sockets, error) < 0 ||
	    copy_value("--machine", o->machine, d->machine, sizeof(d->machine), error) < 0 ||
	    copy_value("--near", o->near, d->near, sizeof(d->near), error) < 0 ||
	    take_list(ctl, "--start", "units", &d->units, error) < 0 ||
	    take_list(ctl, "--address", "addresses", &d->addresses, error) < 0)
		return -1;
	return take_volumes(ctl, d, error);
}

/* --- add --- */

static int report(struct service_session *s, const char *verb)
{
	struct ts_error *e = &s->error;
	char prefix[SERVICE_TEXT_BYTES], cause[sizeof(e->message)];
	int rc;

	if (ts_error_is(e, "usage")) {
		rc = ctl_usage(s->ctl, "%s", e->message);
		service_session_close(s);
		return rc;
	}
	FORMAT(prefix, "cannot %s service %s: ", verb, SERVICE_NAME(&s->definition));
	COPY(cause, e->message);
	if (starts_with(cause, "cannot ") &&
	    strstr(cause, prefix + strlen("cannot ") + strlen(verb)))
		FORMAT(e->message, "%s%s", prefix, strstr(cause, ": ") + 2);
	else
		FORMAT(e->message, "%s%s", prefix, cause);
	if (e->hint[0] == '\0' && e->sys_errno != 0)
		COPY(e->hint,
		     "The sites need admin_listen, and this machine must reach that port.");
	return service_session_finish(s, -1);
}

#define KEEP_UNLESS(option, member)                   \
	if (ctl_next(ctl, option, &(int){0}) == NULL) \
	memcpy(&d->member, &old->member, sizeof(d->member))

/* What the command line does not give stays as it is. */
static void keep_others(const struct ctl *ctl, struct service_definition *d,
			const struct service_definition *old)
{
	KEEP_UNLESS("--mount", mounts.items[0]);
	KEEP_UNLESS("--volume", volumes);
	KEEP_UNLESS("--volume", mounts.count);
	for (uint32_t i = 1; i < old->mounts.count; i++)
		KEEP_UNLESS("--volume", mounts.items[i]);
	KEEP_UNLESS("--socket", sockets);
	KEEP_UNLESS("--socket-group", socket_group);
	KEEP_UNLESS("--start", units);
	KEEP_UNLESS("--address", addresses);
	KEEP_UNLESS("--after", after_ms);
	KEEP_UNLESS("--check", check);
	KEEP_UNLESS("--check-timeout", check_timeout_ms);
	KEEP_UNLESS("--start-timeout", start_timeout_ms);
	KEEP_UNLESS("--health-listen", health_listen);
	KEEP_UNLESS("--machine", machine);
	KEEP_UNLESS("--near", near);
	d->address_last |= old->address_last;
	if (d->live[0] == '\0')
		COPY(d->live, old->live);
}

/* What the command line leaves to the client configuration may have changed since, and is no difference. */
static int check_repeated(const struct ctl *ctl, struct service_definition *d,
			  struct service_definition *old, struct ts_error *error)
{
	char digest[SERVICE_OPTIONS_BYTES_MAX + 1];
	struct name_list options = {0};
	struct ts_error guest;
	const char *option;

	keep_others(ctl, d, old);
	if (ctl_next(ctl, "--site", &(int){0}) == NULL)
		old->sites = d->sites;
	if (ctl_next(ctl, "--admin", &(int){0}) == NULL)
		old->admin = d->admin;
	if (ctl_next(ctl, "--tls-certs", &(int){0}) == NULL)
		COPY(old->certs, d->certs);
	if (service_check_guests(old, &guest) < 0)
		ctl_note("warning: %s. %s", guest.message, guest.hint);
	if (service_definition_equal(old, d))
		return 1;
	service_options_digest(old, digest);
	for (size_t at = 0; (option = service_options_next_difference(d, digest, &at)) != NULL;)
		name_list_add(&options, option);
	return FAIL_HINT(
		error, "exists",
		"Run 'twinshore service remove' here first. Another machine runs the service meanwhile.",
		"this machine has it with other options: %s",
		options.count != 0 ? options.text
				   : "--volume, --machine, --near, --site, --admin or --tls-certs");
}

/* 1 if this machine has this service already. */
static int check_local(const struct ctl *ctl, struct service_definition *d, struct ts_error *error)
{
	struct service_definition old;

	if (service_resolve(d, error) < 0)
		return -1;
	if (service_definition_load(d->group, d->volumes.items[0], &old, error) == 0)
		return check_repeated(ctl, d, &old, error);
	if (!ts_error_is(error, "not_found"))
		return -1;
	if (d->sockets.count < d->volumes.count)
		nbd_module_load();
	return service_check_machine(d, error);
}

/* The default admin addresses are a guess, which is wrong where the clients have a network of their own. */
static int await_primary(struct service_session *s)
{
	if (primary_watch_await(s->watch, s->ctl->timeout_ms, &s->error) >= 0)
		return 0;
	if (ts_error_is(&s->error, "unreachable"))
		COPY(s->error.hint,
		     "Check that twinshored is running with 'admin_listen' set. If the sites have "
		     "other addresses for administration, pass them with --admin.");
	return -1;
}

static int check_near(struct service_session *s)
{
	struct site_cache sites;
	bool found = false;

	primary_watch_sites(s->watch, &sites);
	for (size_t i = 0; i < sites.count; i++)
		found |= strcmp(sites.sites[i].name, s->definition.near) == 0;
	return found || sites.count == 0 || s->definition.near[0] == '\0'
		       ? 0
		       : FAIL(&s->error, "not_found", "the cluster has no site %s",
			      s->definition.near);
}

/* NULL if this machine can connect to that NBD address, and otherwise why not. */
static const char *probe_nbd(const char *address)
{
	const char *cause;
	int fd;

	if (starts_with(address, "unix:"))
		return NULL;
	fd = doctor_connect(address, PROBE_MS, &cause);
	if (fd < 0)
		return cause;
	close(fd);
	return NULL;
}

/* A standby uses only the admin ports until it takes over.  A site other than the primary may be down. */
static int check_nbd_ports(struct service_session *s)
{
	const struct service_list *sites = &s->definition.sites;
	const char *cause = NULL, *address = "";
	char primary[ADDRESS_BYTES_MAX + 1];
	struct primary_news news;
	bool primary_failed = false, any_reached = false;

	primary_watch_news(s->watch, &news);
	if (address_complete(news.nbd, PORT_NBD, false, primary) < 0)
		primary[0] = '\0';
	for (uint32_t i = 0; i < sites->count && !primary_failed; i++) {
		address = sites->items[i];
		cause = probe_nbd(address);
		any_reached |= cause == NULL;
		primary_failed = cause != NULL && strcmp(address, primary) == 0;
		if (cause != NULL && !primary_failed)
			ctl_note("cannot reach the NBD port at %s: %s", address, cause);
	}
	if (!primary_failed && !any_reached && primary[0] != '\0')
		cause = probe_nbd(address = primary);
	if (cause == NULL || (any_reached && !primary_failed))
		return 0;
	return FAIL_HINT(&s->error, "unreachable", "Check the firewall, and the site's nbd.listen.",
			 "cannot reach the NBD port at %s: %s", address, cause);
}

/* Once the service exists, the answer may come from one of its own machines. */
static int check_addresses(struct service_session *s)
{
	const struct service_list *list = &s->definition.addresses;
	struct service_address address;
	struct ts_error conflict;

	for (uint32_t i = 0; i < list->count; i++) {
		if (service_address_parse(list->items[i], &address, &conflict) == 0 &&
		    service_address_check_unused(&address, &conflict) == 0)
			continue;
		if (service_session_act(s, SERVICE_ACTION(QUERY), "") < 0)
			return -1;
		if (s->service != NULL)
			return 0;
		s->error = conflict;
		return -1;
	}
	return 0;
}

/* A machine may be down, and each move tests the login again. */
static int check_live(struct service_session *s)
{
	const struct service_definition *d = &s->definition;

	if (d->live[0] == '\0')
		return 0;
	if (service_session_act(s, SERVICE_ACTION(QUERY), "") < 0)
		return -1;
	if (!s->response->service->allows_live)
		return FAIL_HINT(&s->error, "version", "Upgrade the sites first.",
				 "a site of group %s is too old for --live", d->group);
	for (size_t i = 0; s->service != NULL && i < s->service->n_machines; i++) {
		const char *name = s->service->machines[i]->name;

		if (strcmp(name, d->machine) == 0 ||
		    migration_check_target(d, name, &s->error) == 0)
			continue;
		if (ts_error_is(&s->error, "invalid"))
			return -1;
		ctl_note("warning: %s. %s", s->error.message, s->error.hint);
	}
	return 0;
}

/* A difference can be intended, such as the address in another data center. */
static void warn_of_machines(const struct service_session *s)
{
	for (size_t i = 0; i < s->service->n_machines; i++) {
		const Adm__ServiceMachine *m = s->service->machines[i];
		struct name_list options = {0};
		const char *option;

		for (size_t at = 0; (option = service_options_next_difference(
					     &s->definition, m->options, &at)) != NULL;)
			name_list_add(&options, option);
		if (options.count != 0)
			ctl_note("warning: the definition on %s differs in %s", m->name,
				 options.text);
		if (strcmp(m->state, "unfit") == 0)
			ctl_note("warning: %s is unfit: %s", m->name, m->reason);
	}
}

static int register_machine(struct service_session *s)
{
	Adm__ServiceRequest m = ADM__SERVICE_REQUEST__INIT;
	char *volumes[SERVICE_VOLUMES_MAX];

	m.action = SERVICE_ACTION(ADD);
	m.volumes = volumes;
	for (uint32_t i = 1; i < s->definition.volumes.count; i++)
		volumes[m.n_volumes++] = s->definition.volumes.items[i];
	return service_session_call(s, &m, s->ctl->timeout_ms);
}

static int judge_added(struct service_session *s, void *failures_before)
{
	const Adm__Service *m = s->service;
	const char *own = s->definition.machine;
	bool is_due = m->machine[0] == '\0' && !m->stopped && m->obstacle[0] == '\0';

	if (m->failures > *(uint32_t *)failures_before && strcmp(m->failure_machine, own) == 0)
		return FAIL_HINT(&s->error, "failed", "See 'journalctl -e'.", "%s", m->failure);
	for (size_t i = 0; i < m->n_machines; i++) {
		const char *state = m->machines[i]->state;

		if (strcmp(m->machines[i]->name, own) == 0 &&
		    (strcmp(state, "running") == 0 || strcmp(state, "distant") == 0 ||
		     strcmp(state, "maintenance") == 0 || strcmp(state, "unfit") == 0 ||
		     (strcmp(state, "backoff") == 0 && !is_due) ||
		     (strcmp(state, "standby") == 0 && !is_due)))
			return 0;
	}
	return 1;
}

/* The cluster's part can fail without harm: a machine that never reports is only listed as silent. */
static int remove_here(struct service_session *s)
{
	struct ts_error local;
	int rc;

	if (service_stop_runner(&s->definition, &s->error) < 0)
		return -1;
	rc = service_session_act(s, SERVICE_ACTION(REMOVE), "");
	if (service_uninstall(&s->definition, &local) < 0) {
		s->error = local;
		return -1;
	}
	if (rc == 0 || ts_error_is(&s->error, "not_found"))
		return 0;
	FORMAT(s->error.hint,
	       "It is removed from this machine. Later, run 'twinshore service remove %s --machine "
	       "%s' as an administrator.",
	       SERVICE_NAME(&s->definition), s->definition.machine);
	return -1;
}

static int install(struct service_session *s, bool is_new)
{
	uint32_t failures = s->service != NULL ? s->service->failures : 0;
	struct site_cache sites;
	struct ts_error cause;
	int rc;

	primary_watch_sites(s->watch, &sites);
	service_sites_save(&s->definition, &sites);
	rc = service_install(&s->definition, &s->error);
	if (rc == 0)
		rc = service_session_await(s, SERVICE_ACTION(QUERY), judge_added, &failures);
	if (rc == 0 || !is_new || s->error.exit_code == CTL_TIMEOUT)
		return rc;
	cause = s->error;
	if (remove_here(s) < 0)
		ctl_note("cannot undo the command: %s", s->error.message);
	s->error = cause;
	return -1;
}

int cmd_service_add(struct ctl *ctl, int argc, char **argv)
{
	struct add_options o = {0};
	const char *name, *repeated;
	const struct opt opts[] = {{"--mount", &o.mount},
				   {"--start", &repeated},
				   {"--address", &repeated},
				   {"--volume", &repeated},
				   {"--after", &o.after},
				   {"--socket", &repeated},
				   {"--live", &o.uri, &o.live},
				   {"--socket-group", &o.socket_group},
				   {"--address-last", NULL, &o.address_last},
				   {"--check", &o.check},
				   {"--check-timeout", &o.check_timeout},
				   {"--start-timeout", &o.start_timeout},
				   {"--health-listen", &o.health_listen},
				   {"--machine", &o.machine},
				   {"--near", &o.near},
				   {"--site", &repeated},
				   {"--tls-certs", &o.certs},
				   {NULL}};
	struct service_session s = {ctl};
	struct service_definition *d = &s.definition;
	struct site_cache known;
	int rc;

	repeated = NULL;
	rc = ctl_parse(ctl, argc, argv, opts, 1, 1, &name);
	if (rc != 0 || (rc = service_parse_name(ctl, name, d)) != 0)
		return rc;
	if (take_options(ctl, &o, d, &s.error) < 0 || take_access(ctl, &o, d, &known, &s.error) < 0)
		return report(&s, "add");
	rc = check_local(ctl, d, &s.error);
	changed_locally(rc == 0);
	if (rc < 0 || service_session_open_local(&s, &known) < 0 || await_primary(&s) < 0 ||
	    check_near(&s) < 0 || check_nbd_ports(&s) < 0 || check_addresses(&s) < 0 ||
	    check_live(&s) < 0 || register_machine(&s) < 0 || install(&s, rc == 0) < 0)
		return report(&s, "add");
	warn_of_machines(&s);
	if (service_check_guest_disks(d, &s.error) < 0)
		ctl_note("warning: %s. %s", s.error.message, s.error.hint);
	if (s.service->standbys == 0)
		ctl_note("no machine stands by yet; run the same command on another");
	return service_session_finish(&s, 0);
}

/* --- remove and run --- */

int cmd_service_remove(struct ctl *ctl, int argc, char **argv)
{
	const char *name, *machine = NULL;
	const struct opt opts[] = {{"--machine", &machine}, {NULL}};
	struct service_session s = {ctl};
	struct service_definition local;
	struct site_cache known;
	int rc = ctl_parse(ctl, argc, argv, opts, 1, 1, &name);

	if (rc != 0 || (rc = service_parse_name(ctl, name, &s.definition)) != 0 ||
	    (machine != NULL && (rc = ctl_name(ctl, "machine", machine)) != 0))
		return rc;
	rc = service_definition_load(s.definition.group, s.definition.volumes.items[0], &local,
				     &s.error);
	if (machine != NULL && (rc < 0 || strcmp(machine, local.machine) != 0)) {
		rc = service_session_open(&s) < 0
			     ? -1
			     : service_session_act(&s, SERVICE_ACTION(REMOVE), machine);
		return service_session_finish(&s, rc);
	}
	if (rc < 0 && ts_error_is(&s.error, "not_found"))
		error_set(
			&s.error, "not_found",
			"Run the command on the machine that is to leave, or name that with --machine.",
			"this machine does not have it");
	if (rc < 0)
		return report(&s, "remove");
	s.definition = local;
	service_sites_load(&local, &known);
	if (service_session_open_local(&s, &known) < 0 || remove_here(&s) < 0)
		return report(&s, "remove");
	return service_session_finish(&s, 0);
}

/* The unit passes its instance, GROUP:VOLUME. */
int cmd_service_run(struct ctl *ctl, int argc, char **argv)
{
	struct service_definition named, d;
	char text[SERVICE_TEXT_BYTES];
	struct ts_error error;
	const char *name;
	int rc = ctl_parse(ctl, argc, argv, NULL, 1, 1, &name);

	if (rc != 0)
		return rc;
	COPY(text, name);
	if (strchr(text, ':') != NULL)
		*strchr(text, ':') = '/';
	rc = service_parse_name(ctl, text, &named);
	if (rc == 0 &&
	    (service_definition_load(named.group, named.volumes.items[0], &d, &error) < 0 ||
	     service_run(&d, &error) < 0))
		rc = client_report(ctl, &error);
	return rc;
}
