/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What the `machine` commands share.
 *
 * They compose other commands: those for the cluster run as child processes with --json, and those for
 * a machine run there over SSH.  Each step checks the present state first, so a repeated command continues.
 * Functions that return int give 0, or -1 and the session's error; those that return a pointer, NULL and
 * the error.  All memory belongs to the session.
 */
#ifndef TS_CTL_MACHINE_H
#define TS_CTL_MACHINE_H

#include "engine/base/size.h"
#include "engine/tls/issued.h"
#include "tools/lib/cli/ctl.h"
#include "tools/lib/common/util.h"

#define WORDS(...) ((const char *const[]){__VA_ARGS__, NULL})
#define TEXT(s, ...) region_format(&(s)->memory, __VA_ARGS__)
/* The items of a JSON array, which may be NULL and is evaluated once. */
#define EACH(item, array)                                                                  \
	for (json_t *item##_all = (array), *(item); item##_all != NULL; item##_all = NULL) \
		for (size_t item##_at = 0;                                                 \
		     ((item) = json_array_get(item##_all, item##_at)) != NULL; item##_at++)
/* The words of a set; see machine_words.c. */
#define EACH_WORD(s, word, set)                                     \
	for (const char *word##_rest = TEXT(s, "%s", set), *(word); \
	     ((word) = words_take(s, &word##_rest)) != NULL;)
#define EACH_MACHINE(s, m) for (struct machine * (m) = (s)->machines; (m) != NULL; (m) = (m)->next)
#define MACHINE_LOCAL "local" /* as a destination: this machine */
#define TRANSCRIPT_BYTES (32U << 20)
#define MACHINE_MINUTE_MS 60000U

enum machine_kind { MACHINE_SITE, MACHINE_WITNESS, MACHINE_CLIENT, MACHINE_ADMIN };

struct machine {
	struct machine *next;
	const char *name;
	enum machine_kind kind;
	const char *host;      /* of a server; "" if it is not known */
	int port_offset;       /* added to each default port */
	bool is_member;	       /* a site or witness of the running cluster */
	bool is_distant;       /* a site that takes no part in the quorum */
	const char *addresses; /* a set: the hosts in a server's certificate */
	const char *login;     /* overrides the destination for ssh, unless it is NULL */
	json_t *record;	       /* CA/NAME.machine; see machine_records.c */
	json_t *report; /* what a site says about itself, which any site can forge; or NULL */
	const char *
		planned_nbd; /* of a site that is being installed; it overrides the report, unless it is NULL */
	const char *published; /* its signed record in the cluster, or NULL */

	/* From machine_probe.  A text is "" if the machine lacks it. */
	bool probed;
	json_t *config;
	const char *version, *ca, *cert;
	const char *ca_path, *cert_path, *key_path;
	const char *etcd_prefix, *hostname;
	int64_t clock_error_s;

	/* For machine_upgrade.c. */
	bool is_upgraded, shares_machine; /* the latter: with an earlier name */
	int rank;

	const char *new_store;			       /* for store_replace.c */
	const char *typed_devices, *installed_devices; /* for machine_devices.c; may be NULL */

	bool is_excused, has_dead_store; /* from faults_survey; the former: it may be down */

	/* For machine_reboot.c. */
	bool is_selected;
	const char *boot;	     /* the kernel's boot ID; NULL if the machine was not asked */
	json_t *services, *attached; /* its definitions of services, and its attachments */
};

struct session {
	struct ctl *ctl;
	struct region memory;
	struct ts_error error;
	const char *directory; /* as typed */
	const char *ca_dir, *ca_cert;
	const char *release, *release_version; /* NULL without --release */
	const char *release_mark;	       /* tells builds of one version apart */
	const char *output;		       /* the directory of --output, or NULL */
	bool dry_run, force, yes, was_asked;
	bool changed;	       /* by a step */
	bool lacks_quorum;     /* the surviving sites have none, so nobody admits a successor */
	bool spares_connected; /* a client on the machine that is revoked must have detached */
	struct machine *via;   /* with `direct`: the site that gets the commands, or NULL for any */
	bool as_typed; /* the cluster is reached as by any other command, and not surveyed */
	bool unlocked; /* it must not wait for another command, so it keeps no records */
	bool direct;   /* we have an administrator's certificate for this cluster */
	struct machine *entry; /* otherwise the site that runs the cluster's commands */
	struct machine *machines;
	struct machine *authority;  /* stands for the CA, which has a record too */
	struct holder *holders;	    /* machine_holders.c */
	json_t *serials, *verified; /* caches, by the text of certificates */
	json_t *unwritten;	    /* the files of the CA that a dry run would have changed */

	/* From records_merge. */
	bool is_merged, has_warned;
	bool keeps_records;   /* a site has reported */
	bool keeps_list;      /* set beforehand: our revocation list stays as it is */
	bool keeps_withdrawn; /* set beforehand: our list keeps the entries that were withdrawn */
	const char *in_force, *withdrawn; /* sets: the serial numbers on the cluster's list */
	const char
		*escaped; /* a name that only we have revoked, and that has another certificate */

	struct machine *sole; /* the one machine that is rebooted, or NULL */
	json_t *faults;	      /* with `sole`: its keys are the warnings of faults_survey */

	json_t *status, *quorum; /* replaced by each survey */
	json_t *result;		 /* the document for --json */
	json_t *refusal;	 /* the document of the last command, if that has an error */
	char *transcript;	 /* the output of the last child process */
};

/* machine_session.c.  session_open checks the options, and locks the CA's directory. */
MUST_CHECK int session_open(struct session *s);
/* Prints the result or the error, frees everything and returns the exit code. */
int session_close(struct session *s, int rc);
void session_free(struct session *s);
MUST_CHECK int session_lock(struct session *s);
/* Asks on a terminal.  Elsewhere, only --yes confirms. */
bool session_confirm(struct session *s);
const char *session_own(struct session *s, char *text); /* of malloc; NULL ends the process */
/* A command for a hint, such as 'twinshore machine renew DIR db1'. */
const char *session_command(struct session *s, const char *verb, const char *arguments);
char *session_transcript(struct session *s);
/* Announces a step.  Returns whether to take it, which a dry run does not. */
PRINTF_LIKE(4, 5)
bool session_report(struct session *s, bool changes, const struct machine *m, const char *fmt, ...);
#define session_step(s, ...) session_report(s, true, __VA_ARGS__)
/* A finding, a check or a wait. */
#define session_note(s, ...) session_report(s, false, __VA_ARGS__)
PRINTF_LIKE(2, 3) void session_warn(struct session *s, const char *fmt, ...);
/* Polls until `holds` returns 1, or -1.  It returns 0 with an error that says what is in the way. */
MUST_CHECK int session_wait(struct session *s, uint64_t default_ms,
			    int (*holds)(struct session *s, struct machine *m), struct machine *m);
json_t *session_keep(struct session *s, json_t *value);
const char *session_read(struct session *s, const char *path); /* "" if it cannot be read */
const char *ca_read(struct session *s, const char *name, const char *suffix);
MUST_CHECK int ca_write(struct session *s, const char *name, const char *suffix, const char *text);
const struct pki_pair *ca_pair(struct session *s);
/* Its serial number is "" unless our CA has issued it. */
const struct issued *ca_issued(struct session *s, const char *cert);
struct machine *machine_new(struct session *s, const char *name) NOT_NULL; /* outside the list */
void machine_describe(struct session *s, struct machine *m); /* from its certificate */
/* The machine of that name, which is created from its certificate and record at the first use. */
struct machine *machine_named(struct session *s, const char *name) NOT_NULL;
void machines_load(struct session *s); /* every name that has a certificate */
/* Fails if --ssh names a machine that is neither known so far nor being added. */
MUST_CHECK int machines_check_logins(struct session *s);
bool machine_is_revoked(struct session *s, const struct machine *m);
bool machine_is_pending(const struct machine *m, const char *command);
const char *machine_address(struct session *s, const struct machine *m, int default_port);
const char *machine_service(const struct machine *m);
/* Stores keys and values in the record.  The value "" deletes a key. */
MUST_CHECK int machine_remember(struct session *s, struct machine *m, const char *const *pairs);

MUST_CHECK int machine_save(struct session *s, const struct machine *m);
/* In any other directory, nothing says that the addresses are machines to log in to. */
bool machines_are_managed(struct session *s);

/* machine_words.c */
const char *words_take(struct session *s, const char **rest); /* NULL at the end */
bool words_have(const char *set, const char *word);
const char *words_plus(struct session *s, const char *set, const char *more);
const char *words_minus(struct session *s, const char *set, const char *less);
const char *words_common(struct session *s, const char *a, const char *b);
const char *words_shown(struct session *s, const char *set); /* with commas */

/* machine_records.c.  Adds what the cluster knows to the CA's directory. */
MUST_CHECK int records_merge(struct session *s);
/* The reverse, after a merge.  A failure gives a warning, and leaves the session's error alone. */
void records_publish(struct session *s);
bool record_key_is_shared(const char *key);
/* Adds a certificate that was found on a machine, if our CA has issued it. */
MUST_CHECK int records_learn(struct session *s, const char *cert);
MUST_CHECK int machine_keep_certificate(struct session *s, const struct machine *m,
					const char *cert);
const char *machine_serials(struct session *s, const struct machine *m);
const char *machine_replaced_serials(struct session *s, const struct machine *m);
/* The address for "nbd" or "admin" that a site reports, if the CA has signed its host; or the usual one. */
const char *machine_endpoint(struct session *s, const struct machine *m, const char *key,
			     int default_port);

/* machine_crl.c.  `list` is the cluster's, or "". */
MUST_CHECK int crl_merge(struct session *s, const char *list, bool withdrawn);
const char *crl_own_serials(struct session *s);
const char *crl_names(struct session *s, const char *serials);
const char *crl_extended(struct session *s, const char *serials); /* our list with these too */
MUST_CHECK int crl_refuse_withdrawn(struct session *s);

static inline bool same_text(const char *a, const char *b)
{
	return strcmp(a, b) == 0;
}

static inline bool member_flag(const json_t *object, const char *key)
{
	return json_is_true(json_object_get(object, key));
}

/* machine_ssh.c */
struct remote_call {
	const char *function;	      /* of machine_remote.sh */
	const char *purpose;	      /* completes "cannot ... at NAME" */
	const char *const *variables; /* names and values; may be NULL */
	const char *const *files;     /* names and contents, of which empty ones are left out */
	bool with_release;
	bool shows_output;   /* as it arrives; such a function prints no facts */
	uint64_t timeout_ms; /* 0: two minutes */
};

/* The destination for ssh, or MACHINE_LOCAL; "" if it is not known. */
const char *machine_destination(struct session *s, const struct machine *m);
/* Uses `host` instead of the remembered login, which stays on record in case the command fails. */
void machine_redirect(struct session *s, struct machine *m);
const char *login_host(const char *login);
/* Whether a destination for ssh is the machine of this server. */
bool machine_is_at(struct session *s, const struct machine *m, const char *login);
MUST_CHECK int remote_run(struct session *s, const struct machine *m,
			  const struct remote_call *call);
/* The same, or with --output the directory whose install.sh makes the call. */
MUST_CHECK int remote_deliver(struct session *s, const struct machine *m,
			      const struct remote_call *call);
const char *remote_fact(struct session *s, const char *key); /* that the last call has printed */
const char *remote_file(struct session *s, const char *key); /* the same, with a final newline */
extern const char machine_script[];			     /* the text of machine_remote.sh */
const char *shell_quote(struct session *s, const char *text);
MUST_CHECK int machine_probe(struct session *s, struct machine *m);
/* The same, and fail unless the machine has a certificate for its name and trusts our CA. */
MUST_CHECK int machine_identify(struct session *s, struct machine *m);
bool machine_has_own_certificate(const struct machine *m);
MUST_CHECK int machine_remember_destination(struct session *s, struct machine *m); /* of --ssh */
MUST_CHECK int machine_install_release(struct session *s, struct machine *m, const char *package);

/* machine_cluster.c.  A command of this program that needs no daemon. */
json_t *command_run(struct session *s, const char *const *words);
/* A command for the cluster, at `site` unless that is NULL.  The word "FILE" stands for `file`'s content. */
json_t *cluster_run(struct session *s, struct machine *site, const char *const *words,
		    const char *file);
/* Finds a way to the cluster, other than through `avoid`, surveys it and marks its members. */
MUST_CHECK int cluster_open(struct session *s, const char *avoid);
MUST_CHECK int cluster_survey(struct session *s);
MUST_CHECK int cluster_require_quorum(struct session *s, const char *purpose);
bool cluster_is_direct(struct session *s);
bool cluster_has_authority(const struct session *s, const char *kind); /* members, etcd or site */
bool cluster_is_async(const struct session *s, const char *name);
struct machine *cluster_other_voter(struct session *s,
				    const struct machine *except); /* a running site, or NULL */
json_t *item_named(json_t *items, const char *name);		   /* or NULL */
/* These last until the next survey, and are NULL if there is none. */
json_t *cluster_site(const struct session *s, const char *name);
json_t *cluster_group(const struct session *s, const char *name);
json_t *cluster_voter(const struct session *s, const char *name);
json_t *cluster_follower(const struct session *s, const char *name);
bool cluster_is_connected(const struct session *s, const struct machine *m);

/* machine_devices.c */
json_t *site_status(struct session *s, struct machine *m); /* NULL if its daemon does not answer */
json_t *site_stores(struct session *s, const json_t *status);
/* With `path` NULL, any working store. */
const json_t *site_working_store(struct session *s, const json_t *status, const char *path);
bool site_has_working_copy(struct session *s, const json_t *status, const char *group);
json_t *site_listed_stores(struct session *s, const struct machine *m); /* in its configuration */
bool path_is_device(const char *path);
void machine_take_config(struct session *s, struct machine *m,
			 const char *text); /* sets m->config */
/*
 * The name for m's configuration: the line of `listed` that is the same device, or else a link that follows the disk,
 * or else `path`.  "" if the machine has no such device.
 */
const char *device_stable_name(struct session *s, struct machine *m, const char *path,
			       const char *listed);
const char *device_typed_name(struct session *s, const char *path); /* at any machine; or `path` */
const char *device_recorded_name(struct session *s, const struct machine *m,
				 const char *typed); /* or "" */
/* `stores` is as in a plan. */
MUST_CHECK int machine_remember_stores(struct session *s, struct machine *m, const char *stores);

/* machine_config.c.  A YAML file as a tree in which every scalar is a string. */
json_t *yaml_tree(struct session *s, const char *text); /* an empty object if it is invalid */
const char *yaml_text(const json_t *tree, const char *section, const char *key);

struct server_plan {
	struct machine *machine, *model; /* the model is a running site */
	const char *zone;
	bool async;
	bool moved;		 /* a member with a new address */
	bool revokes;		 /* the name has earlier certificates */
	const char *former_host; /* of a successor's predecessor; otherwise NULL */
	const char *claims;	 /* the lines that need a confirmation */
	bool needs_claims;	 /* without them, the successor would be wrong */
	bool uses_report;
	/* The results.  Lists have one item per line. */
	bool joins; /* it learns its id from the roster */
	const char *config, *state, *ports, *hosts;
	json_t *tree;	    /* of `config` */
	const char *mounts; /* that the store files need */
	const char *stores; /* "BYTES PATH", with 0 for a device */
};

MUST_CHECK int server_plan_choose_model(struct session *s, struct server_plan *plan);
MUST_CHECK int server_plan_build(struct session *s, struct server_plan *plan);

/* Checks a path and --store-size, and appends the store to `paths` and to the plan.  `bytes` is the default size. */
MUST_CHECK int server_plan_add_store(struct session *s, struct server_plan *plan, json_t *paths,
				     const char *path, uint64_t bytes);

/* The plan of a founder, whose configuration `init` has written. */
MUST_CHECK int server_plan_found(struct session *s, struct server_plan *plan, const char *config);
bool yaml_is_true(const char *text);
json_t *yaml_list(struct session *s, json_t *value); /* a list key also takes a single value */
bool host_is_wildcard(const char *host);
const char *listening_host(struct session *s, const char *host);

/* machine_restore.c.  Applies --address to the hosts that the next certificate gets. */
MUST_CHECK int restore_addresses(struct session *s, struct server_plan *plan);
/* These take what the model suggests.  The first returns stores as `status` lists them. */
json_t *restore_stores(struct session *s, struct server_plan *plan, json_t *stores);
void restore_keys(struct session *s, struct server_plan *plan, json_t *config);
MUST_CHECK int restore_quorum(struct session *s, struct server_plan *plan, json_t *config);
void restore_claim(struct session *s, struct server_plan *plan, bool essential, const char *text);
/* Shows the claims, and builds the plan without them if they are dispensable and not confirmed. */
MUST_CHECK int restore_confirm(struct session *s, struct server_plan *plan);

/* machine_holders.c.  The clients and administrators on the machine of a server, as a set. */
const char *holders_names_at(struct session *s, const struct machine *m, struct server_plan *plan);
/* Fails if the revocation of a client's certificates would cut off a machine besides that of `lost`. */
MUST_CHECK int holders_check(struct session *s, struct machine *client, const struct machine *lost);
/* Gives those machines certificates of their own, so that all others of the name count as replaced.  Their number, or -1. */
MUST_CHECK int holders_separate(struct session *s, struct machine *client,
				const struct machine *lost);
/* Renews the copies that expire before `due_s`.  The number of all copies, or -1. */
MUST_CHECK int holders_renew(struct session *s, struct machine *client, int64_t due_s);
const char *holders_reported_name(struct session *s, const struct machine *server); /* or "" */
MUST_CHECK int holders_forget(struct session *s, struct machine *server, const char *name);
/* The machines that are said to have a client's name, as a list of their own.  They have no record. */
struct machine *holders_places(struct session *s, const struct machine *client);
MUST_CHECK int holders_restore(struct session *s, struct machine *client, struct machine *server);

struct admission {
	struct server_plan plan;
	const char *command;	/* "add", "create" or "replace" */
	const char *former_nbd; /* of a predecessor: its address for clients */
	bool replacing;
	bool finished; /* by an earlier command */
};

#define SERVER_OPTIONS(s, zone, repeated)                                                         \
	{"--zone", &(zone)}, {"--store", &(repeated)}, {"--store-size", &(repeated)},             \
		{"--address", &(repeated)}, {"--like", &(repeated)}, {"--release", &(s).release}, \
		{"--ssh", &(repeated)}, {"--output", &(s).output},                                \
	{                                                                                         \
		"--dry-run", NULL, &(s).dry_run                                                   \
	}

/* machine_add.c.  Checks the clock, and that the machine has this version or can get it. */
/* Fails for a release that does not work beside this one.  "" passes. */
MUST_CHECK int machine_require_version(struct session *s, const struct machine *m,
				       const char *version);
MUST_CHECK int machine_check_system(struct session *s, struct machine *m,
				    const char *least_version);
MUST_CHECK int machine_provide_packages(struct session *s, struct machine *m);
/* Issues the certificate of an unfinished `command`, once, and revokes the earlier ones if asked to. */
MUST_CHECK int machine_issue(struct session *s, struct machine *m, const char *command,
			     bool revoke);
MUST_CHECK int machine_finish(struct session *s, struct machine *m);
/* Whether an earlier run has shut out all other holders of the name. */
bool machine_is_under_way(struct session *s, const struct machine *m, const char *command);
struct machine *machine_parse_name(struct session *s, const char *text, const char **ret_address);
MUST_CHECK int machine_parse_address(struct session *s, struct machine *m, const char *text);
const char *machine_zone(struct session *s, const struct machine *m);
const char *host_in_hex(struct session *s, const char *host); /* as in /proc/net/if_inet6 */
bool server_lacks_zone(struct session *s, const struct admission *a);
MUST_CHECK int server_call(struct session *s, const struct admission *a, const char *function,
			   const char *purpose);
/* Plans and checks, and changes nothing. */
MUST_CHECK int server_prepare(struct session *s, struct admission *a);
void server_show(struct session *s, const struct server_plan *plan);
MUST_CHECK int server_install(struct session *s, struct admission *a);

/* machine_renew.c.  Replaces the certificate in the CA's directory, except in a dry run. */
MUST_CHECK int machine_reissue(struct session *s, const struct machine *m);

/* machine_upgrade.c.  Waits until all members are up and all groups are in sync. */
MUST_CHECK int machine_await_health(struct session *s, struct machine *m);
/* Hands over a site's groups, and checks that it can stop.  The second function undoes that, for any machine. */
MUST_CHECK int machine_vacate_site(struct session *s, struct machine *m);
MUST_CHECK int machine_restore_site(struct session *s, struct machine *m);

/* machine_faults.c */
bool machine_is_dispensable(const struct session *s, const struct machine *m);
/* After a survey: marks the machines that may be down, and gives each group the number of its "excused" copies. */
void faults_survey(struct session *s);
void faults_warn(struct session *s); /* of what that has found */

/* Those that should be in sync. */
static inline int64_t group_copies(const json_t *g)
{
	return 1 + (member_text(g, "peer")[0] != '\0') + (member_text(g, "second_peer")[0] != '\0');
}

/* machine_workstation.c */
MUST_CHECK int workstation_check(struct session *s);
MUST_CHECK int workstation_install(struct session *s, struct machine *m);

/* machine_client.c.  `host` is the destination for ssh, or NULL. */
MUST_CHECK int client_install(struct session *s, struct machine *m, const char *host,
			      bool replacing);

MUST_CHECK int client_check(struct session *s, struct machine *m, const char *host, bool replacing);
/* Installs the addresses of the sites, and the certificate unless that is "". */
MUST_CHECK int client_deliver(struct session *s, const struct machine *m, const char *cert,
			      const char *key);
/* Updates the known clients after a site has joined, moved or left.  `former` is its old NBD address, or "".  Failures give warnings. */
void clients_follow_site(struct session *s, const struct machine *site, const char *former);

/* machine_revoke.c.  Checks the logins that the revocation of a server needs. */
MUST_CHECK int revocations_prepare(struct session *s, const struct machine *m);
/* Revokes these certificates of `m` and its machine at all other machines. */
MUST_CHECK int revocations_distribute(struct session *s, struct machine *m, const char *serials);
void machine_note_unreachable(struct session *s, const char *name, const char *advice);

#endif
