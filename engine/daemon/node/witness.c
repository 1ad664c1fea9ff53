/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/daemon/node/witness.c: main of twinshore-witness: a quorum member without volumes.
 * Failure.     Exit codes: 0 stopped, 1 failed, 2 bad configuration.
 */
#include <getopt.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "engine/base/err.h"
#include "engine/daemon/node/listen_check.h"
#include "engine/daemon/node/cert_watch.h"
#include "engine/config/certs.h"
#include "engine/config/config.h"
#include "engine/daemon/node/desk.h"
#include "engine/daemon/node/log_stderr.h"
#include "engine/daemon/node/quorum_thread.h"
#include "engine/daemon/node/reload_reply.h"
#include "engine/daemon/node/restart_probe.h"
#include "engine/os/uring/loop.h"
#include "engine/os/posix/notify.h"
#include "engine/os/posix/rebind.h"
#include "engine/os/uring/signals.h"

struct witness {
	struct op op;
	struct config config;
	struct rebind_list listener_retries;
	struct log_stderr log;
	struct uring_signals *signals;
	struct reload reload;
	struct cert_watch *cert_watch;
	struct restart_probe *restart_probe;
	struct quorum_thread *quorum;
	bool stop;
};

static int apply_log(void *owner, struct reload_step *step)
{
	((struct witness *)owner)->log.log.level = (enum log_level)step->next->log_level;
	return 0;
}

static int apply_tls(void *owner, struct reload_step *step)
{
	struct witness *w = owner;
	struct identity *identity = NULL;
	struct identity_fault fault;

	if ((step->next->tls_ca[0] == '\0') != (step->running->tls_ca[0] == '\0'))
		return RELOAD_NEEDS_RESTART;
	if (step->next->tls_ca[0] == '\0')
		return 0;
	if (certs_load(step->next, IDENTITY_LINK, &identity, &fault) < 0) {
		snprintf(step->cause, sizeof(step->cause), "%s; keeping the old ones", fault.text);
		return -ERR_CONFIG;
	}
	quorum_thread_renew(w->quorum, &identity);
	log_info(&w->log.log, "tls", "loaded the certificates for new connections");
	return 0;
}

static int apply_metrics(void *owner, struct reload_step *step)
{
	if (listen_check(step) < 0)
		return -ERR_CONFIG;
	snprintf(step->cause, sizeof(step->cause), "out of memory");
	return quorum_thread_set_metrics(((struct witness *)owner)->quorum,
					 step->next);
}

static const struct reload_handler handlers[CONFIG_RELOAD_COUNT] = {
	[CONFIG_RELOAD_LOG] = {apply_log},
	[CONFIG_RELOAD_TLS] = {apply_tls, .always = true},
	[CONFIG_RELOAD_METRICS] = {apply_metrics},
};

static void note_restart_fault(void *owner, enum restart_fault fault)
{
	quorum_thread_set_restart_fault(((struct witness *)owner)->quorum, fault);
}

static void witness_step(struct op *op)
{
	struct witness *w = container_of(op, struct witness, op);
	int signal;

	while ((signal = uring_signals_take(w->signals)) != 0) {
		if (signal == SIGHUP) {
			reload_run(&w->reload);
			restart_probe_reloaded(w->restart_probe);
		} else {
			w->stop = true;
		}
	}
}

static int witness_run(struct witness *w)
{
	static const int signals[] = {SIGTERM, SIGINT, SIGHUP, 0};
	struct uring_options uo = {.entries = 16, .log = &w->log.log};
	struct uring_loop *loop;
	struct mailbox *none;
	int rc = uring_loop_open(&uo, &loop);

	if (rc < 0) {
		log_error(&w->log.log, "node", "cannot set up I/O: %s", err_text(rc));
		return rc;
	}
	rebind_list_init(&w->listener_retries);
	w->config.listener_retries = &w->listener_retries;
	w->config.io_mask = ~uring_loop_features(loop) & URING_KERNEL_RING;
	op_init(&w->op, uring_loop_env(loop)->ready, witness_step);
	rc = uring_signals_open(loop, signals, &w->op, &w->signals);
	if (rc < 0)
		goto out_loop;
	w->reload.running = w->config;
	cert_watch_update(&w->cert_watch, loop, &w->reload);
	rc = quorum_thread_start(&w->config, NULL, &w->log.log, NULL, &w->quorum, &none);
	if (rc < 0)
		goto out_signals;
	w->restart_probe = restart_probe_start(loop, &w->reload, note_restart_fault);
	log_info(&w->log.log, "node", "witness %s is ready", w->config.name);
	uring_notify("READY=1");
	rc = uring_loop_run(loop, &w->stop);
	uring_notify("STOPPING=1");
	restart_probe_close(&w->restart_probe);
	quorum_thread_stop_member(w->quorum);
	if (quorum_thread_end(&w->quorum) < 0)
		rc = -ERR_IO;
out_signals:
	cert_watch_close(&w->cert_watch);
	uring_signals_close(&w->signals);
out_loop:
	uring_loop_close(&loop);
	return rc;
}

static void usage(FILE *out)
{
	fprintf(out,
		"Usage: twinshore-witness [--config FILE] [--check]\n"
		"       twinshore-witness --reload PID\n\n"
		"Vote in the quorum of a Twinshore cluster without storing volumes.\n\n"
		"Options:\n"
		"  --config FILE  Read FILE instead of /etc/twinshore/witness.yaml.\n"
		"  --check        Validate the configuration, print it with defaults and exit.\n"
		"  --reload PID   Make that witness reload its file, and print the result.\n"
		"  --help         Show this help.\n"
		"  --version      Show the version.\n\n"
		"Example:\n"
		"  twinshore-witness --config witness.yaml --check\n\n"
		"Exit codes: 0 stopped, 1 failed, 2 invalid configuration.\n"
		"See twinshore-witness(8).\n");
}

int main(int argc, char **argv)
{
	static const struct option options[] = {{"config", required_argument, NULL, 'c'},
						{"check", no_argument, NULL, 'k'},
						{"reload", required_argument, NULL, 'r'},
						{"version", no_argument, NULL, 'v'},
						{"help", no_argument, NULL, 'h'},
						{NULL, 0, NULL, 0}};
	static const char default_path[] = "/etc/twinshore/witness.yaml";
	struct witness *w = calloc(1, sizeof(*w));
	struct config_error error;
	const char *path = default_path;
	bool check = false;
	int opt, rc = 0;

	if (w == NULL)
		return 1;
	while ((opt = getopt_long(argc, argv, "", options, NULL)) != -1) {
		if (opt == 'c')
			path = optarg;
		else if (opt == 'k')
			check = true;
		else if (opt == 'r') {
			free(w);
			return reload_request("twinshore-witness", optarg);
		} else if (opt == 'v' || opt == 'h') {
			opt == 'v' ? (void)printf("twinshore-witness %s\n", TWINSHORE_VERSION)
				   : usage(stdout);
			free(w);
			return 0;
		} else {
			usage(stderr);
			free(w);
			return 2;
		}
	}
	if (!check)
		uring_signals_defer();
	if (config_load(path, CONFIG_WITNESS, &w->config, &error) < 0) {
		fprintf(stderr, "%stwinshore-witness: %s\n", log_priority_prefix(STDERR_FILENO, LOG_ERROR), error.text);
		free(w);
		return 2;
	}
	w->reload.path = path;
	w->reload.log = &w->log.log;
	w->reload.handlers = handlers;
	w->reload.owner = w;
	log_stderr_init(&w->log, STDERR_FILENO, (enum log_level)w->config.log_level,
			w->config.log_format == CONFIG_LOG_JSON);
	if (check)
		config_print(&w->config, stdout);
	else
		rc = witness_run(w);
	log_stderr_fini(&w->log);
	free(w);
	return rc < 0 ? 1 : 0;
}
