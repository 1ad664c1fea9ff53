/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Supervision of `twinshore-protect agent`.
 *
 * A thread checks once a second whether the agent has work: a hook directory, a group with policy
 * labels, or results and leftovers in the state directory.  It then keeps the agent running.  A site
 * that uses none of this has no second process.  The agent's standard input is a pipe from us, whose
 * end tells it that the daemon has stopped or died.
 */
#include "engine/daemon/node/supervisor.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <spawn.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "engine/base/log.h"
#include "engine/config/config_stores.h"
#include "engine/config/protect_path.h"
#include "engine/config/site_files.h"
#include "engine/daemon/admin/shards.h"
#include "engine/daemon/node/io_flusher.h"
#include "engine/os/uring/call.h"
#include "engine/os/uring/loop.h"
#include "engine/shard/ops/objects.h"
#include "engine/store/labels.h"
#include "proto/protect.h"
#include "proto/settings.h"

#define CHECK_MS 1000
#define ENGINE_TIMEOUT_S 5u
#define EXIT_WAIT_MS 5000
#define EXIT_POLL_MS 10

struct supervisor {
	struct agent_settings settings; /* belongs to the engine's thread */
	char state[2 * PATH_MAX], hooks[2 * PATH_MAX], nbd_socket[CONFIG_ADDRESS_BYTES];
	char admin[CONFIG_PATH_BYTES + 16];
	struct admin_server *const *server;
	struct log *log;
	struct call_queue *engine;
	pthread_t thread;
	int lifeline[2];
	pid_t agent;
	bool wanted;
	bool reconfigured; /* the engine's thread tells ours in an exchange */
	char fault[AGENT_FAULT_BYTES];
};

static void find_policies(const struct admin_server *shard, void *arg)
{
	struct supervisor *s = arg;

	for (struct group_catalog g = {0};
	     !s->wanted && conductor_catalog_next(admin_options(shard)->conductor, &g);) {
		struct label_range range = {0};

		if (g.replica != NULL)
			range = label_set_range(replica_labels(g.replica), NULL, PROTECT_PREFIX);
		s->wanted = range.begin != range.end;
	}
}

/* Runs in the engine's thread while ours waits. */
static void exchange(void *arg)
{
	struct supervisor *s = arg;

	if (s->fault[0] != '\0' && strcmp(s->fault, s->settings.fault) != 0)
		log_error(s->log, "node", "%s", s->fault);
	memcpy(s->settings.fault, s->fault, sizeof(s->fault));
	if (s->reconfigured && s->agent != 0)
		kill(s->agent, SIGHUP);
	s->reconfigured = false;
	s->wanted |= s->hooks[0] != '\0';
	if (!s->wanted)
		admin_visit_all(*s->server, find_policies, s);
}

static bool has_local_work(const struct supervisor *s)
{
	static const char *const directories[] = {"results", "drills", "post", SETTINGS_DIRECTORY};
	char path[sizeof(s->state) + 16];

	for (size_t i = 0; i < ARRAY_COUNT(directories); i++) {
		snprintf(path, sizeof(path), "%s/%.15s", s->state, directories[i]);
		if (access(path, F_OK) == 0)
			return true;
	}
	return false;
}

static void agent_start(struct supervisor *s)
{
	char program[PATH_MAX], command[] = "agent";
	char *argv[] = {program, command, s->admin, NULL};
	posix_spawn_file_actions_t files;

	protect_path(program);
	posix_spawn_file_actions_init(&files);
	posix_spawn_file_actions_adddup2(&files, s->lifeline[0], STDIN_FILENO);
	posix_spawn_file_actions_addclosefrom_np(&files, STDERR_FILENO + 1);
	errno = posix_spawnp(&s->agent, program, &files, NULL, argv, environ);
	if (errno != 0) {
		s->agent = 0;
		snprintf(s->fault, sizeof(s->fault),
			 "policies and hooks are not running: cannot start %.200s: %m", program);
	}
	posix_spawn_file_actions_destroy(&files);
}

static void agent_check(struct supervisor *s)
{
	int status = 0;

	s->fault[0] = '\0';
	if (waitpid(s->agent, &status, WNOHANG) == 0)
		return;
	s->agent = 0;
	snprintf(s->fault, sizeof(s->fault),
		 "policies and hooks are not running: the agent ended with %s %d; restarting it",
		 WIFSIGNALED(status) ? "signal" : "status",
		 WIFSIGNALED(status) ? WTERMSIG(status) : WEXITSTATUS(status));
}

static void *supervise(void *arg)
{
	struct supervisor *s = arg;
	struct pollfd stopped = {.fd = s->lifeline[0], .events = POLLIN};

	(void)io_flusher_set(false); /* the agent and hooks write to filesystems like any program */
	do {
		if (s->agent != 0)
			agent_check(s);
		s->wanted = s->wanted || has_local_work(s);
		if (call_queue_run(s->engine, exchange, s, ENGINE_TIMEOUT_S) == 0 && s->wanted &&
		    s->agent == 0)
			agent_start(s);
	} while (poll(&stopped, 1, CHECK_MS) <= 0);
	for (int ms = 0; s->agent != 0 && ms < EXIT_WAIT_MS; ms += EXIT_POLL_MS) {
		poll(NULL, 0, EXIT_POLL_MS);
		agent_check(s);
	}
	return NULL;
}

/* Commands use these paths from other working directories. */
static void make_absolute(const char *path, const char *suffix, char ret[2 * PATH_MAX])
{
	char directory[PATH_MAX];
	bool relative =
		path[0] != '/' && path[0] != '\0' && getcwd(directory, sizeof(directory)) != NULL;

	snprintf(ret, 2 * PATH_MAX, "%s%s%s%s", relative ? directory : "", relative ? "/" : "",
		 path, suffix);
}

static void read_settings(struct supervisor *s, const struct config *c)
{
	char state[SITE_PATH_BYTES];

	site_protect_path(c, state, sizeof(state));
	make_absolute(state, "", s->state);
	snprintf(s->admin, sizeof(s->admin), "--admin=%s", c->admin);
	s->settings = (struct agent_settings){s->state, s->hooks, s->nbd_socket};
	supervisor_configure(s, c);
}

void supervisor_configure(struct supervisor *s, const struct config *c)
{
	make_absolute(c->hooks_directory, "", s->hooks);
	s->nbd_socket[0] = '\0';
	for (uint32_t i = c->nbd_listen_count; i-- > 0;)
		if (strncmp(c->nbd_listen[i], "unix:", 5) == 0)
			snprintf(s->nbd_socket, sizeof(s->nbd_socket), "%s", c->nbd_listen[i] + 5);
	s->settings.hook_timeout_ms = c->hook_timeout_ms;
	s->reconfigured = true;
}

struct supervisor *supervisor_start(struct uring_loop *loop, const struct config *config,
				    struct admin_server *const *server)
{
	struct supervisor *s = calloc(1, sizeof(*s));

	if (s == NULL || pipe2(s->lifeline, O_CLOEXEC) < 0) {
		free(s);
		return NULL;
	}
	s->server = server;
	s->log = uring_loop_env(loop)->log;
	read_settings(s, config);
	if (call_queue_open(loop, &s->engine) == 0) {
		if (pthread_create(&s->thread, NULL, supervise, s) == 0)
			return s;
		call_queue_stop(s->engine);
		call_queue_close(&s->engine);
	}
	close(s->lifeline[0]);
	close(s->lifeline[1]);
	free(s);
	return NULL;
}

const struct agent_settings *supervisor_settings(const struct supervisor *s)
{
	return &s->settings;
}

void supervisor_stop(struct supervisor *s)
{
	if (s->lifeline[1] < 0)
		return;
	call_queue_stop(s->engine);
	close(s->lifeline[1]);
	s->lifeline[1] = -1;
}

void supervisor_close(struct supervisor **sp)
{
	struct supervisor *s = *sp;

	*sp = NULL;
	supervisor_stop(s);
	pthread_join(s->thread, NULL);
	call_queue_close(&s->engine);
	close(s->lifeline[0]);
	free(s);
}
