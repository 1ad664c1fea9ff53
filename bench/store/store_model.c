/* SPDX-License-Identifier: Apache-2.0 */
/*
 * store_model: the store library on a modelled disk, at sizes that no test machine has.
 *
 * The arguments are a script of settings and actions.  Each `show` prints one line of JSON, in which
 * disk operations and bytes are per client request if there were any.  All figures are reproducible
 * except cpu_us and step_ms, which are real CPU time and include the model's own.
 */
#include <inttypes.h>
#include <malloc.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

#include "bench/store/model.h"
#include "engine/base/crc.h"
#include "engine/base/err.h"
#include "engine/base/saturate.h"
#include "engine/store/state/store_state.h"

#define MMAP_BYTES (128 << 10) /* as in the daemon, so that calloc does not clear large tables */

static const struct word {
	const char *name, *help;
	void (*action)(struct model *m, uint64_t n); /* NULL: a setting */
	size_t offset;
	uint64_t initial;
} words[] = {
#define SETTING(name, member, value, help) \
	{#name, help, NULL, offsetof(struct model, member), value},
#define ACTION(name, help) {#name, help, model_##name, 0, 0},
	MODEL_SETTINGS(SETTING) MODEL_ACTIONS(ACTION)};

static NORETURN void usage(const char *problem, const char *argument)
{
	fprintf(stderr, "store_model: %s%s\n", problem, argument);
	fputs("usage: store_model { SETTING=N | ACTION[:N] | show:LABEL | [ ... ] }...\n"
	      "       store_model --fill STOPPED_SCRATCH_STORE\n"
	      "show prints and resets the counts. Brackets work on a copy of the state.\n",
	      stderr);
	for (const struct word *w = words; w < words + ARRAY_COUNT(words); w++) {
		fprintf(stderr, "  %-11s %s", w->name, w->help);
		if (w->action == NULL)
			fprintf(stderr, " (default %" PRIu64 ")", w->initial);
		fputc('\n', stderr);
	}
	exit(2);
}

void model_zero(struct model *m, uint64_t n)
{
	model_disk_reset_counts(&m->disk);
	m->requests = m->log_writes = m->slowest_write_ns = 0;
	m->began_ns = m->disk.now_ns;
	m->began_cpu_ns = model_cpu_ns();
}

static void print_ratio(const char *key, uint64_t value, uint64_t unit)
{
	double ratio = (double)value / (double)max_u64(unit, 1);

	printf(ratio < 1000 ? ",\"%s\":%.4g" : ",\"%s\":%.0f", key, ratio);
}

static void show(struct model *m, const char *label)
{
	static const char *const classes[IO_CLASSES] = {"journal", "data",	"map",
							"other",   "read_data", "read_page"};
	const struct disk_counts *c = &m->disk.counts;
	uint64_t per = max_u64(m->requests, 1), ns = m->disk.now_ns - m->began_ns;
	uint64_t operations = 0, written = 0;

	printf("{\"label\":\"%s\"", label);
	print_ratio("seconds", ns, SEC_NS);
	print_ratio("rate", m->requests * SEC_NS, ns);
	if (m->log_writes > 0)
		print_ratio("log_rate", m->log_writes * SEC_NS, ns);
	for (uint32_t i = 0; i < IO_CLASSES; i++) {
		operations += c->operations[i];
		written += i < IO_READ_DATA ? c->bytes[i] : 0;
		if (c->operations[i] > 0)
			print_ratio(classes[i], c->operations[i], per);
	}
	print_ratio("operations", operations, per);
	print_ratio("written_kib", written, per << 10);
	print_ratio("read_kib", c->bytes[IO_READ_DATA] + c->bytes[IO_READ_PAGE], per << 10);
	print_ratio("spilled_kib", m->disk.env.counters->v[CTR_SPILL_BYTES], per << 10);
	print_ratio("depth", c->busy_ns, ns);
	print_ratio("peak_depth", c->peak_depth, 1);
	print_ratio("slowest_ms", m->slowest_write_ns, MS_NS);
	print_ratio("checkpoints", m->disk.env.counters->v[CTR_CHECKPOINTS], 1);
	print_ratio("used_mib", space_data_bytes(m->store->space), 1 << 20);
	print_ratio("tables_mib", space_memory_bytes(m->store->space), 1 << 20);
	print_ratio("cpu_us", model_cpu_ns() - m->began_cpu_ns, per * 1000);
	print_ratio("step_ms", c->longest_step_ns, MS_NS);
	puts("}");
	fflush(stdout);
	model_zero(m, 0);
}

static void set(struct model *m, const struct word *w, uint64_t value)
{
	memcpy((char *)m + w->offset, &value, sizeof(value));
}

static void run_word(struct model *m, const char *argument)
{
	size_t length = strcspn(argument, ":=");
	const char *digits = argument + length + (argument[length] != '\0');
	uint64_t n = strtoull(digits, NULL, 10);

	if (digits[strspn(digits, "0123456789")] != '\0')
		usage("not a number in ", argument);
	for (const struct word *w = words; w < words + ARRAY_COUNT(words); w++) {
		if (strlen(w->name) != length || strncmp(w->name, argument, length) != 0)
			continue;
		if (w->action == NULL)
			set(m, w, n);
		else if (w->action == model_make ? m->store == NULL : m->replica != NULL)
			w->action(m, n);
		else
			usage("actions belong between one make and delete: ", argument);
		return;
	}
	usage("unknown argument ", argument);
}

/* A child continues inside the bracket.  The parent waits for it, and returns the closing one. */
static char **run_copy(struct model *m, char **bracket)
{
	pid_t child = fork();
	int status;

	if (child == 0) {
		model_zero(m, 0);
		return bracket;
	}
	if (child < 0 || waitpid(child, &status, 0) < 0 || status != 0)
		model_check(-ERR_FAILED, "the actions in brackets");
	for (int open = 1; open > 0;) {
		if (*++bracket == NULL)
			usage("missing ", "]");
		open += (strcmp(*bracket, "[") == 0) - (strcmp(*bracket, "]") == 0);
	}
	return bracket;
}

static void on_wake(struct op *op)
{
}

int main(int argc, char **argv)
{
	static struct model m;

	if (argc < 2)
		usage("no arguments", "");
	(void)mallopt(M_MMAP_THRESHOLD, MMAP_BYTES);
	model_disk_init(&m.disk);
	op_init(&m.op, m.disk.env.ready, on_wake);
	for (const struct word *w = words; w->action == NULL; w++)
		set(&m, w, w->initial);
	if (argc == 3 && strcmp(argv[1], "--fill") == 0) {
		model_fill_file(&m, argv[2]);
		return 0;
	}
	m.payload = buf_take(m.disk.env.bufs, IO_BYTES_MAX);
	memset(m.payload->data, MODEL_DATA_BYTE, IO_BYTES_MAX);
	for (uint32_t i = 0; i < MIB_BLOCKS; i++)
		m.crcs[i] = crc32c(m.payload->data, BLOCK_BYTES);
	while (*++argv != NULL && strcmp(*argv, "]") != 0) {
		if (strcmp(*argv, "[") == 0)
			argv = run_copy(&m, argv);
		else if (strncmp(*argv, "show:", strlen("show:")) != 0)
			run_word(&m, *argv);
		else if (m.store != NULL)
			show(&m, *argv + strlen("show:"));
		else
			usage("make must come before ", *argv);
	}
	return 0;
}
