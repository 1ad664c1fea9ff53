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
#include "engine/tls/pki.h"
#include "tools/lib/cli/ctl.h"
#include "tools/lib/common/util.h"

#define WORDS(...) ((const char *const[]){__VA_ARGS__, NULL})
#define TEXT(s, ...) region_format(&(s)->memory, __VA_ARGS__)
/* The items of a JSON array, which may be NULL and is evaluated once. */
#define EACH(item, array)                                                                  \
	for (json_t *item##_all = (array), *(item); item##_all != NULL; item##_all = NULL) \
		for (size_t item##_at = 0;                                                 \
		     ((item) = json_array_get(item##_all, item##_at)) != NULL; item##_at++)
#define MACHINE_LOCAL "local" /* as a destination: this machine */
#define TRANSCRIPT_BYTES (32U << 20)
#define MACHINE_MINUTE_MS 60000U

enum machine_kind { MACHINE_SITE, MACHINE_WITNESS, MACHINE_CLIENT, MACHINE_ADMIN };

struct machine {
	struct machine *next;
	const char *name;
	enum machine_kind kind;
	const char *host; /* of a server; "" if it is not known */
	int port_offset;  /* added to each default port */
	bool is_member;	  /* a site or witness of the running cluster */
	bool is_distant;  /* a site that takes no part in the quorum */
	json_t *record; /* CA/NAME.machine: "ssh", "zone" and the progress of an unfinished command */

	/* From machine_probe.  A text is "" if the machine lacks it. */
	bool probed;
	json_t *config;
	const char *version, *ca, *cert;
	const char *ca_path, *cert_path, *key_path;
	const char *etcd_prefix;
	int64_t clock_error_s;

	/* For machine_upgrade.c. */
	bool is_upgraded, shares_machine; /* the latter: with an earlier name */
	int rank;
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
	bool dry_run, force;
	bool unlocked;	       /* it must not wait for another command, so it keeps no records */
	bool direct;	       /* we have an administrator's certificate for this cluster */
	struct machine *entry; /* otherwise the site that runs the cluster's commands */
	struct machine *machines;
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
char *session_transcript(struct session *s);
/* Announces a step.  Returns whether to take it, which a dry run does not. */
PRINTF_LIKE(3, 4)
bool session_step(struct session *s, const struct machine *m, const char *fmt, ...);
PRINTF_LIKE(2, 3) void session_warn(struct session *s, const char *fmt, ...);
/* Polls until `holds` returns 1, or -1.  It returns 0 with an error that says what is in the way. */
MUST_CHECK int session_wait(struct session *s, uint64_t default_ms,
			    int (*holds)(struct session *s, struct machine *m), struct machine *m);
json_t *session_keep(struct session *s, json_t *value);
const char *session_read(struct session *s, const char *path); /* "" if it cannot be read */
const char *ca_read(struct session *s, const char *name, const char *suffix);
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
	uint64_t timeout_ms; /* 0: two minutes */
};

/* The destination for ssh, or MACHINE_LOCAL; "" if it is not known. */
const char *machine_destination(struct session *s, const struct machine *m);
MUST_CHECK int remote_run(struct session *s, const struct machine *m,
			  const struct remote_call *call);
/* The same, or with --output the directory whose install.sh makes the call. */
MUST_CHECK int remote_deliver(struct session *s, const struct machine *m,
			      const struct remote_call *call);
const char *remote_fact(struct session *s, const char *key); /* that the last call has printed */
const char *remote_file(struct session *s, const char *key); /* the same, with a final newline */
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
json_t *item_named(json_t *items, const char *name); /* or NULL */
/* These last until the next survey, and are NULL if there is none. */
json_t *cluster_site(const struct session *s, const char *name);
json_t *cluster_group(const struct session *s, const char *name);
json_t *cluster_voter(const struct session *s, const char *name);
json_t *cluster_follower(const struct session *s, const char *name);
bool cluster_is_connected(const struct session *s, const struct machine *m);

/* machine_config.c.  A YAML file as a tree in which every scalar is a string. */
json_t *yaml_tree(struct session *s, const char *text); /* an empty object if it is invalid */
const char *yaml_text(const json_t *tree, const char *section, const char *key);

struct server_plan {
	struct machine *machine, *model; /* the model is a running site */
	const char *zone;
	bool async;
	bool moved;   /* a member with a new address */
	bool revokes; /* the name has earlier certificates */
	/* The results.  Lists have one item per line. */
	bool joins; /* it learns its id from the roster */
	const char *config, *state, *ports;
	const char *stores; /* "BYTES PATH", with 0 for a device */
};

MUST_CHECK int server_plan_choose_model(struct session *s, struct server_plan *plan);
MUST_CHECK int server_plan_build(struct session *s, struct server_plan *plan);

/* machine_add.c.  Checks the clock, and that the machine has this version or can get it. */
MUST_CHECK int machine_check_system(struct session *s, struct machine *m,
				    const char *least_version);
MUST_CHECK int machine_provide_packages(struct session *s, struct machine *m);
/* Issues the certificate of an unfinished `command`, once, and revokes the earlier ones if asked to. */
MUST_CHECK int machine_issue(struct session *s, struct machine *m, const char *command,
			     bool revoke);
MUST_CHECK int machine_finish(struct session *s, struct machine *m);

/* machine_client.c.  `host` is the destination for ssh, or NULL. */
MUST_CHECK int client_install(struct session *s, struct machine *m, const char *host,
			      bool replacing);

/* machine_revoke.c.  Applies the CA's list, which has the predecessors of `m`, at all other machines. */
MUST_CHECK int revocations_distribute(struct session *s, struct machine *m);

#endif
