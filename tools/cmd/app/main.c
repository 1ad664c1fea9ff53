/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The entry point of twinshore-app.
 *
 * `twinshore` executes it with a name such as "app failover" as the first argument.  The word "app"
 * is optional.  The help texts are those of tools/lib/cli/commands.tbl.
 */
#include <signal.h>

#include "tools/cmd/app/command.h"
#include "tools/cmd/app/waiting.h"
#include "tools/lib/cli/help.h"
#include "tools/lib/cli/show.h"

static const struct {
	const char *name;
	int (*run)(struct invocation *v);
} commands[] = {
	{"app agent", run_agent},	{"app drill", run_drill},
	{"app failover", run_failover}, {"app protect", run_protect},
	{"app relocate", run_relocate}, {"app restore", run_restore},
	{"app snapshot", run_snapshot}, {"app status", run_status},
	{"app undelete", run_undelete}, {"app unprotect", run_unprotect},
	{"app release", run_release},	{"app controller", run_controller},
};

/* The engine's refusal of a forced failover, with the options that would be accepted. */
static int report_loss(struct invocation *v, const Adm__Loss *loss)
{
	const char *bytes =
		loss->bytes_known ? format("%llu", (unsigned long long)loss->bytes) : "unknown";
	const char *options = format("--accept-loss %s", bytes), *hint;
	json_t *report = v->request.report, *fence = PACK("[]");

	for (size_t i = 0; i < loss->n_fence; i++) {
		options = format("%s --fenced %s", options, loss->fence[i]);
		append_text(fence, loss->fence[i]);
	}
	if (strstr(failure.hint, "--without-quorum") != NULL) {
		options = format("%s --without-quorum", options);
		set_at(report, "without_quorum", json_true());
	}
	hint = format("%s the command with %s.",
		      loss->n_fence > 0 ? "Power off or isolate the sites to fence, then repeat"
					: "Repeat",
		      options);
	set_at(report, "loss.bytes",
	       loss->bytes_known ? json_integer((json_int_t)loss->bytes) : json_string(bytes));
	set_at(report, "loss.at_least", json_integer((json_int_t)loss->at_least));
	json_object_update(report, PACK("{sO s{ss ss ss}}", "fence", fence, "error", "code",
					failure.code, "message", failure.message, "hint", hint));
	if (!command_print_json(v, report)) {
		ctl_fail(&v->ctl, CTL_REFUSED, failure.code, hint, "%s", failure.message);
		show_loss(stderr, loss);
	}
	return CTL_REFUSED;
}

static int report(struct invocation *v)
{
	int exit_code = failed_with("timeout")	 ? CTL_TIMEOUT
			: failed_with("refused") ? CTL_REFUSED
						 : failure.exit_code;

	if (v->request.refusal != NULL)
		return report_loss(v, v->request.refusal);
	/* Likewise a standby's refusal, whose report already has the loss and the cluster to fence. */
	if (v->ctl.json && failure.exit_code == CTL_REFUSED &&
	    has_key(v->request.report, "fence")) {
		json_object_set(v->request.report, "error",
				PACK("{ss ss ss}", "code", failure.code, "message", failure.message,
				     "hint", failure.hint));
		command_print_json(v, v->request.report);
		return CTL_REFUSED;
	}
	/* A job of the agent that a command has overtaken is simply repeated. */
	v->ctl.quiet = failed_with("stale") && v->ctl.error_subject != NULL;
	if (failed_with("usage") && v->ctl.error_subject == NULL)
		return ctl_usage(&v->ctl, "%s", failure.message);
	return ctl_fail(&v->ctl, MAX(exit_code, CTL_FAILED), failure.code, failure.hint, "%s",
			failure.message);
}

static int invoke(const char *name, int (*run)(struct invocation *v), int argc, char **argv)
{
	SCOPE;
	const struct command command = {name, help_command(name)->arguments};
	struct invocation v = {.argc = argc, .argv = argv, .request.consent = ADM__FAILOVER__INIT};

	ctl_init(&v.ctl);
	v.ctl.command = &command;
	if (run(&v) < 0 && v.exit_code == 0)
		v.exit_code = report(&v);
	return ctl_exit_status(v.exit_code);
}

/* The operator's helper, which is no command for users. */
static int serve_waiting_claims(const char *settings)
{
	SCOPE;
	struct ctl ctl;
	int rc;

	ctl_init(&ctl);
	rc = waiting_run(&ctl, scoped(json_loads(settings, 0, NULL)));
	if (rc < 0)
		ctl_note("cannot serve the waiting claims: %s", failure.message);
	return rc != 0;
}

int main(int argc, char **argv)
{
	signal(SIGPIPE, SIG_IGN);
	signal(SIGCHLD, SIG_DFL);
	curl_global_init(CURL_GLOBAL_DEFAULT);
	if (argc == 3 && equal(argv[1], "waiting-claims"))
		return serve_waiting_claims(argv[2]);
	for (size_t i = 0; argc > 1 && i < ARRAY_COUNT(commands); i++)
		if (equal(argv[1], commands[i].name) ||
		    equal(argv[1], commands[i].name + strlen("app ")))
			return invoke(commands[i].name, commands[i].run, argc - 1, argv + 1);
	fputs("twinshore-app is run by twinshore. See 'twinshore app --help'.\n", stderr);
	return CTL_USAGE;
}
