/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Metrics.
 *
 * Each call is counted in a fixed table under a mutex.  A node also reports its attachments, from the
 * state files that their helpers keep.  A scrape contacts no site and touches no device, so it works
 * during an outage, and the unauthenticated listener cannot put load on the storage.
 */
#include "tools/cmd/csi/metrics.h"

#include <inttypes.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>

#include "engine/base/assert.h"
#include "tools/cmd/csi/staging.h"
#include "tools/cmd/csi/system.h"
#include "tools/lib/kube/metrics_listener.h"

#define PREFIX "twinshore_csi_"
#define METHODS_MAX 96u

static const char *const code_names[] = {
	"OK",	    "Canceled",	     "Unknown",		 "InvalidArgument",   "DeadlineExceeded",
	"NotFound", "AlreadyExists", "PermissionDenied", "ResourceExhausted", "FailedPrecondition",
	"Aborted",  "OutOfRange",    "Unimplemented",	 "Internal",	      "Unavailable"};
static const uint32_t bounds_ms[] = {10, 100, 1000, 5000, 15000, 60000, 300000};

struct method {
	const char *name;
	uint64_t running, ended, total_ms;
	uint64_t by_code[ARRAY_COUNT(code_names)], within[ARRAY_COUNT(bounds_ms)];
};

static struct {
	pthread_mutex_t mutex;
	struct method methods[METHODS_MAX];
	size_t count;
} calls = {PTHREAD_MUTEX_INITIALIZER};

static struct {
	atomic_bool runs, works;
	atomic_ulong moves, restarts;
} failover;

static struct method *method_named(const char *name)
{
	for (size_t i = 0; i < calls.count; i++)
		if (streq(calls.methods[i].name, name))
			return &calls.methods[i];
	assert(calls.count < METHODS_MAX); /* only the names in our own tables get here */
	calls.methods[calls.count].name = name;
	return &calls.methods[calls.count++];
}

void metrics_call_began(const char *method)
{
	pthread_mutex_lock(&calls.mutex);
	method_named(method)->running++;
	pthread_mutex_unlock(&calls.mutex);
}

void metrics_call_ended(const char *method, int status, uint64_t duration_ms)
{
	struct method *m;

	pthread_mutex_lock(&calls.mutex);
	m = method_named(method);
	m->running--;
	m->ended++;
	m->total_ms += duration_ms;
	m->by_code[(size_t)status < ARRAY_COUNT(code_names) ? status : GRPC_INTERNAL]++;
	for (size_t i = 0; i < ARRAY_COUNT(bounds_ms); i++)
		m->within[i] += duration_ms <= bounds_ms[i];
	pthread_mutex_unlock(&calls.mutex);
}

void metrics_failover_round(bool complete)
{
	failover.works = complete;
	failover.runs = true;
}

void metrics_pod_deleted(bool restart)
{
	(void)atomic_fetch_add(restart ? &failover.restarts : &failover.moves, 1);
}

static void family(FILE *out, const char *name, const char *type, const char *help)
{
	fprintf(out, "# HELP " PREFIX "%s %s\n# TYPE " PREFIX "%s %s\n", name, help, name, type);
}

static void write_durations(FILE *out, const struct method *m)
{
	const char *name = PREFIX "call_duration_seconds";

	for (size_t i = 0; i < ARRAY_COUNT(bounds_ms); i++)
		fprintf(out, "%s_bucket{method=\"%s\",le=\"%g\"} %" PRIu64 "\n", name, m->name,
			bounds_ms[i] / 1e3, m->within[i]);
	fprintf(out, "%s_bucket{method=\"%s\",le=\"+Inf\"} %" PRIu64 "\n", name, m->name, m->ended);
	fprintf(out, "%s_sum{method=\"%s\"} %.3f\n", name, m->name, (double)m->total_ms / 1e3);
	fprintf(out, "%s_count{method=\"%s\"} %" PRIu64 "\n", name, m->name, m->ended);
}

static void write_calls(FILE *out)
{
	const struct method *end;

	pthread_mutex_lock(&calls.mutex);
	end = calls.methods + calls.count;
	family(out, "calls_total", "counter", "Completed calls, by gRPC status.");
	for (const struct method *m = calls.methods; m < end; m++)
		for (size_t code = 0; code < ARRAY_COUNT(code_names); code++)
			if (m->by_code[code] != 0)
				fprintf(out,
					PREFIX "calls_total{method=\"%s\",code=\"%s\"} %" PRIu64
					       "\n",
					m->name, code_names[code], m->by_code[code]);
	family(out, "calls_in_progress", "gauge", "Calls that are running.");
	for (const struct method *m = calls.methods; m < end; m++)
		fprintf(out, PREFIX "calls_in_progress{method=\"%s\"} %" PRIu64 "\n", m->name,
			m->running);
	family(out, "call_duration_seconds", "histogram", "Time taken by completed calls.");
	for (const struct method *m = calls.methods; m < end; m++)
		write_durations(out, m);
	pthread_mutex_unlock(&calls.mutex);
}

/* The names of groups and volumes need no escaping. */
static void write_attachments(struct call *call, FILE *out)
{
	const char *directory = staging_attachments(call);
	struct attachment a;

	family(out, "attachment_served", "gauge",
	       "1 if a site serves the staged volume; 0 if its I/O is paused or has failed.");
	for (void *at = NULL; attachment_next(directory, &at, &a);)
		fprintf(out, PREFIX "attachment_served{volume=\"%s\"} %d\n", a.key,
			a.running && a.state == REMOTE_SERVED);
	family(out, "attachment_failed", "gauge",
	       "1 if the hold was revoked or acknowledged writes were discarded.");
	for (void *at = NULL; attachment_next(directory, &at, &a);)
		fprintf(out, PREFIX "attachment_failed{volume=\"%s\"} %d\n", a.key,
			a.state == REMOTE_FAILED);
	family(out, "attachment_pauses_total", "counter", "Times that I/O waited for a primary.");
	for (void *at = NULL; attachment_next(directory, &at, &a);)
		fprintf(out, PREFIX "attachment_pauses_total{volume=\"%s\"} %" PRIu64 "\n", a.key,
			a.pauses);
}

static void write_failover(FILE *out)
{
	family(out, "node_failover_ok", "gauge",
	       "1 if the Kubernetes API served every request of the last round.");
	fprintf(out, PREFIX "node_failover_ok %d\n", failover.works);
	family(out, "pod_failovers_total", "counter", "Pods that were moved off a failed node.");
	fprintf(out, PREFIX "pod_failovers_total %lu\n", failover.moves);
	family(out, "pod_restarts_total", "counter",
	       "Pods that were restarted for a failed attachment.");
	fprintf(out, PREFIX "pod_restarts_total %lu\n", failover.restarts);
}

static void write_page(const void *arg, FILE *out)
{
	const struct csi_config *config = arg;
	struct call call = {.config = config};

	family(out, "build_info", "gauge", "The version of the driver.");
	fputs(PREFIX "build_info{version=\"" CSI_VENDOR_VERSION "\"} 1\n", out);
	write_calls(out);
	if (failover.runs)
		write_failover(out);
	if (config->is_node)
		write_attachments(&call, out);
	call_end(&call);
}

int metrics_serve(struct call *call, const char *address)
{
	static struct metrics_page page = {write_page};
	struct ts_error error;

	page.arg = call->config;
	if (metrics_listen(address, &page, &error) == 0)
		return 0;
	return call_fail(call, ts_error_is(&error, "usage") ? GRPC_INVALID_ARGUMENT : GRPC_INTERNAL,
			 "%s", error.message);
}
