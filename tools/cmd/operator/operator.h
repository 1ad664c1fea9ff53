/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The state of one pass of the operator.  Each pass reads everything again, and its memory ends with it.
 *
 * A site is a JSON object with "name", "admin" (HOST:PORT) and "witness".  The chart lists such objects for
 * sites.members.  For sites.nodeSelector they are the entries of the roster, which roster.c describes.
 */
#ifndef TS_OPERATOR_OPERATOR_H
#define TS_OPERATOR_OPERATOR_H

#include "engine/os/posix/address_input.h"
#include "tools/lib/client/request.h"
#include "tools/lib/kube/kube.h"

#define LABEL_MANAGED "twinshore/operator" /* of the objects that it creates: the release */
#define CLIENTS_KEY "clients.json"	   /* in the roster's ConfigMap */
#define QUORUM_SITES 3u
/* In the pods. */
#define CONFIG_DIRECTORY "/etc/twinshore"
#define DATA_DIRECTORY "/data"
#define STORE_FILE DATA_DIRECTORY "/store"

struct pass {
	struct kube *kube;
	json_t *settings; /* operator.json of the chart */
	const char *release, *namespace;
	bool managed;	  /* the sites follow a node selector */
	json_t *owner;	  /* the chart's ConfigMap, whose deletion removes what the operator runs */
	json_t *selected; /* name: Node, for those that match the selector */
	json_t *nodes;	  /* the same for all that have been read; null if there is no such Node */
	json_t *pods;	  /* site: its Pod */
	json_t *objects;  /* "RESOURCE/NAME": an object with LABEL_MANAGED */
	json_t *roster, *sites;
	struct ts_options admin;	  /* without addresses */
	const Adm__ClusterReply *cluster; /* NULL if no site answers */
	const Adm__Quorum *quorum;	  /* from the same site, once a drain needs it */
	const json_t *informant;	  /* that site */
};

/* --- objects.c --- */

PRINTF_LIKE(1, 2) void operator_log(const char *fmt, ...);
MUST_CHECK int objects_load(struct pass *p);
const char *object_name(const struct pass *p, const char *suffix); /* RELEASE-suffix */
const char *object_path(const struct pass *p, const char *resource, const char *name);
json_t *object_cached(const struct pass *p, const char *resource, const char *name);
/* *ret is NULL if there is no such object. */
MUST_CHECK int object_get(struct pass *p, const char *path, json_t **ret);
/* Create or replace an object unless it is as `body` was last time.  With `owned`, uninstalling deletes it. */
MUST_CHECK int object_ensure(struct pass *p, const char *resource, const char *name, json_t *body,
			     bool owned);
MUST_CHECK int object_delete(struct pass *p, const char *resource, const char *name);
/* Set a label, or remove it for NULL.  With `unchanged`, fail if the object is no longer as it was read. */
MUST_CHECK int object_label(struct pass *p, const char *path, const json_t *object, const char *key,
			    const char *value, bool unchanged);
MUST_CHECK int node_get(struct pass *p, const char *name, json_t **ret);
const char *label_at(const json_t *object, const char *key);
bool is_ready(const json_t *object); /* a Node or a Pod */
json_t *pod_of(const struct pass *p, const json_t *site);
bool pod_is_running(const json_t *pod);
/* Lowercase letters, digits and '-'. */
const char *plain_name(const char *text, size_t bytes_max);
const char *zone_of(const json_t *node,
		    const char *label); /* as a site's zone; "" if it has none */

/* --- events.c --- */

/* Record an event of an object that has the given kind.  A repetition is recorded only now and then. */
void event_record(struct pass *p, const char *kind, const json_t *object, bool warning,
		  const char *reason, const char *message);
void event_warn(struct pass *p, const char *reason, const char *message); /* of the release */
MUST_CHECK int volumes_report(struct pass *p);

/* --- certificates.c --- */

MUST_CHECK int certificates_reconcile(struct pass *p);
/* The names of the driver's and the operator's certificates; empty without TLS for NBD.  NULL after a failure. */
json_t *certificates_client_names(struct pass *p);
MUST_CHECK int certificates_load_admin(struct pass *p); /* sets p->admin */

/* --- admin.c --- */

const Adm__Response *admin_ask(const struct pass *p, const json_t *site, Adm__Request *request,
			       Adm__Response__BodyCase body);
void admin_survey(struct pass *p); /* sets cluster and informant */
MUST_CHECK int admin_survey_quorum(struct pass *p);
const Adm__ClusterSite *site_report(const struct pass *p, const char *name);
bool site_is_up(const struct pass *p, const json_t *site);

/* --- the steps --- */

MUST_CHECK int roster_load(struct pass *p);
MUST_CHECK int roster_save(struct pass *p);
MUST_CHECK int roster_note_stores(struct pass *p);
MUST_CHECK int membership_reconcile(struct pass *p);
MUST_CHECK int admin_configure_client(struct pass *p);
MUST_CHECK int workloads_reconcile(struct pass *p);
MUST_CHECK int budget_reconcile(struct pass *p);
const char *host_and_port(const char *host, unsigned port);

/* --- in a site's pod --- */

MUST_CHECK int startup_run(const char *size, const char *disk);
MUST_CHECK int readiness_check(void);

/* memory_file.c: the path of a file with this text, until the scope ends; NULL after a failure. */
const char *memory_file(const char *text);
const char *memory_file_for_child(const char *path); /* by which a child process opens it */
const char *memory_file_of(const char *data, size_t bytes);

#endif
