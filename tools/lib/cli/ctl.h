/* SPDX-License-Identifier: Apache-2.0 */
/* tools/lib/cli/ctl.h: what the commands of `twinshore` share. */
#ifndef TS_CTL_CTL_H
#define TS_CTL_CTL_H

#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>

#include "engine/base/attr.h"
#include "engine/base/types.h"
#include "engine/base/version.h"
#include "tools/lib/cli/client_config.h"

struct json;

#define CTL_VERSION TWINSHORE_VERSION
#define ADMIN_DEFAULT "/run/twinshore/admin.sock"
#define WITNESS_CONFIG "/etc/twinshore/witness.yaml"
#define CTL_ARGS_MAX 16u
#define CTL_VALUES_MAX 128
#define CTL_TIMEOUT_MAX_MS 86400000u

enum exit_code {
	CTL_HELP_SHOWN = -1, /* ends the command early; the process exits with 0 */
	CTL_DONE = 0,
	CTL_FAILED = 1,
	CTL_USAGE = 2,
	CTL_REFUSED = 3, /* data could be lost */
	CTL_NOT_FOUND = 4,
	CTL_TIMEOUT = 5,
};

struct ctl_value {
	const char *option, *text;
};

struct ctl {
	const char *admin; /* addresses, separated by commas */
	const char *admin_ca, *admin_cert, *admin_key, *admin_crl;
	bool no_follow;
	bool cluster;			    /* route requests, and list all sites */
	bool cluster_given, no_cluster;	    /* on the command line */
	bool widened;			    /* by cluster_mode_widen */
	const char *on;			    /* the site of --on, or NULL */
	const struct client_config *config; /* NULL before ctl_parse */
	bool ignores_config;
	char admin_list[2048]; /* holds `admin` if --admin was repeated */
	bool json;
	uint32_t timeout_ms;
	bool timeout_given;
	bool progress;		     /* report progress on stderr */
	bool quiet;		     /* do not print errors */
	const char *error_subject;   /* if set, errors start with it */
	const char *error_hint;	     /* if set, the hint of errors that have none */
	const char *error_remedies; /* of the hint, for --json; may be NULL */
	const char *elsewhere_hint;  /* if set, the hint of errors that name another primary */
	struct ts_error *last_error; /* if set, it receives each error of a request */
	const struct command *command;
	struct settings *settings;		 /* if set, ctl_parse also accepts these options */
	struct ctl_value values[CTL_VALUES_MAX]; /* every option value, in order */
	int value_count;
};

/* One command of the table in main.c. */
struct command {
	const char *name; /* "group create" */
	const char *synopsis;
	const char *help;
	int (*run)(struct ctl *ctl, int argc, char **argv); /* arguments start at argv[1] */
};

/* An option of a command: "--size" with a value, or a flag. */
struct opt {
	const char *name;
	const char **value; /* NULL: a flag */
	bool *flag;	    /* with `value` too: --NAME or --NAME=VALUE */
};

/* The defaults from the environment, and the process's status after a command has returned `rc`. */
void ctl_init(struct ctl *ctl);
int ctl_exit_status(int rc);
uint64_t ctl_now_ms(void); /* monotonic */

/* The document {"error": ...} on stdout with --json, a sentence on stderr without.  Returns exit_code. */
PRINTF_LIKE(5, 6)
int ctl_fail(const struct ctl *ctl, int exit_code, const char *code, const char *hint,
	     const char *fmt, ...);
PRINTF_LIKE(2, 3)
int ctl_usage(const struct ctl *ctl, const char *fmt, ...); /* exit code 2, with the synopsis */
/* Whether this machine has a witness's configuration and no site's. */
bool ctl_on_witness(void);
bool ctl_on_client(void); /* it has a client's configuration, and neither of those */
/* 0, also if the directory is missing; or prints the error and returns the exit code. */
int ctl_require_access(const struct ctl *ctl, const char *directory);
/* Print a note on stderr, also with --json. */
PRINTF_LIKE(1, 2)
void ctl_note(const char *fmt, ...);
/* Start the object {"result": "done", ...} on stdout. The caller adds its keys and closes it. */
void ctl_begin_done(struct json *j);
/* Done: {"result": "done", key: value} or a word on stdout. */
int ctl_done(const struct ctl *ctl, const char *key, const char *value);

/* Sort argv into options and at most args_max others, which must be at least args_min; 0 or an exit
 * code (told already).  `opts` may be NULL. */
int ctl_parse(struct ctl *ctl, int argc, char **argv, const struct opt *opts, uint32_t args_min,
	      uint32_t args_max, const char **args);

/* The next value of an option that may be given several times; *at is 0 at first.  NULL: no more. */
const char *ctl_next(const struct ctl *ctl, const char *name, int *at);

/* GROUP/NAME into its halves; 0 or CTL_USAGE (told already). */
int ctl_split(const struct ctl *ctl, const char *text, char group[NAME_BYTES_MAX + 1],
	      char name[NAME_BYTES_MAX + 1]);
/* GROUP@SNAPSHOT, the same way. */
int ctl_split_snapshot(const struct ctl *ctl, const char *text, char group[NAME_BYTES_MAX + 1],
		       char name[NAME_BYTES_MAX + 1]);
int ctl_name(const struct ctl *ctl, const char *what, const char *text);

/* Report an invalid value.  `rc` is the parser's error, or 0 if the value is out of range. */
int ctl_invalid(const struct ctl *ctl, const char *option, const char *text, int rc,
		const char *expected);
/* These return 0, or report a usage error and return CTL_USAGE. */
int ctl_size(const struct ctl *ctl, const char *text, uint64_t *ret_bytes);
/* Refuses a period for keeping data whose unit could be mistaken.  It does not parse the text. */
int ctl_retention(const struct ctl *ctl, const char *option, const char *text);
int ctl_round_size(const struct ctl *ctl, const char *text, uint64_t block_bytes, uint64_t *bytes);
int ctl_site(const struct ctl *ctl, const char *site, char **ret); /* NULL gives "" */
int ctl_bool(const struct ctl *ctl, const char *option, const char *text, bool *ret_value);
int ctl_choice(const struct ctl *ctl, const char *option, const char *text, const char *first,
	       const char *second, bool *ret_second);

int ctl_set_rto(const struct ctl *ctl, const char *group, uint32_t seconds); /* 0: none */
int ctl_adopt(struct ctl *ctl, const char *name, bool force, bool add_copy);

#endif
