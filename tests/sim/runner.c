/* SPDX-License-Identifier: Apache-2.0 */
/* tests/sim/runner.c: see runner.h. */
#include "tests/sim/runner.h"

#include <malloc.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <time.h>
#include <unistd.h>

#include "tests/sim/verdict.h"

#define HEAP_BYTES (896ull << 20) /* below M_TRIM_THRESHOLD, or free gives it back */
#define HEAP_BLOCK_BYTES (8ull << 20)

/* What a killed process had asked of its store in that moment: control objects of a simulated crash,
 * which ends no real process. */
const char *__lsan_default_suppressions(void);
const char *__lsan_default_suppressions(void)
{
	return "leak:store_format\nleak:store_check\nleak:replica_life.c\nleak:replica_stage_switch\n";
}

static uint64_t real_ms(void)
{
	struct timespec t;

	clock_gettime(CLOCK_MONOTONIC, &t);
	return (uint64_t)t.tv_sec * 1000 + (uint64_t)t.tv_nsec / 1000000;
}

/*
 * Worlds fill hundreds of megabytes, again and again.  With large pages under the heap a fifth of the time is saved.  Sanitizers
 * have their own heap: nothing is done there.
 */
static void use_large_pages(void)
{
	static void *blocks[HEAP_BYTES / HEAP_BLOCK_BYTES];
	uint8_t *begin = sbrk(0);
	uintptr_t page = 2u << 20, from;

	for (uint32_t i = 0; i < sizeof(blocks) / sizeof(blocks[0]); i++) {
		blocks[i] = malloc(HEAP_BLOCK_BYTES);
		if ((uint8_t *)sbrk(0) == begin)
			break;
	}
	from = ((uintptr_t)begin + page - 1) / page * page;
	if ((uintptr_t)sbrk(0) > from)
		(void)madvise((void *)from, (uintptr_t)sbrk(0) - from, MADV_HUGEPAGE);
	for (uint32_t i = sizeof(blocks) / sizeof(blocks[0]); i-- > 0;)
		free(blocks[i]);
}

static int usage(const struct runner *r)
{
	fprintf(stderr,
		"usage: %s [--seeds A..B] [--twice [N]] [--mutant NAME] [--exhaustive] [--limit SECONDS] "
		"[--only SCENE] [--verbose] [--list-mutants]\n",
		r->name);
	return 2;
}

static bool parse_seeds(struct runner_opts *o, const char *text)
{
	char *end;

	o->seed_first = strtoull(text, &end, 10);
	if (*end == '\0') {
		o->seed_last = o->seed_first;
		return true;
	}
	if (strncmp(end, "..", 2) != 0)
		return false;
	o->seed_last = strtoull(end + 2, &end, 10);
	return *end == '\0' && o->seed_last >= o->seed_first;
}

static bool parse_mutant(struct runner *r, const char *name)
{
	for (uint32_t i = 0; r->mutants[i] != NULL; i++) {
		if (strcmp(r->mutants[i], name) == 0) {
			r->opts.mutant = i;
			return true;
		}
	}
	return false;
}

/* -1: go on; else the exit code. */
static int parse(struct runner *r, int argc, char **argv)
{
	for (int i = 1; i < argc; i++) {
		const char *a = argv[i], *v = i + 1 < argc ? argv[i + 1] : NULL;

		if (strcmp(a, "--seeds") == 0 && v != NULL && parse_seeds(&r->opts, v)) {
			i++;
		} else if (strcmp(a, "--mutant") == 0 && v != NULL && parse_mutant(r, v)) {
			i++;
		} else if (strcmp(a, "--twice") == 0) {
			r->opts.twice = UINT32_MAX;
			if (v != NULL && v[0] >= '0' && v[0] <= '9')
				r->opts.twice = (uint32_t)strtoul(argv[++i], NULL, 10);
		} else if (strcmp(a, "--limit") == 0 && v != NULL) {
			r->opts.limit_ms = strtoull(argv[++i], NULL, 10) * 1000;
		} else if (strcmp(a, "--only") == 0 && v != NULL && r->scene != NULL &&
			   strcmp(v, r->scene) == 0) {
			r->opts.only_scene = true;
			i++;
		} else if (strcmp(a, "--exhaustive") == 0) {
			r->opts.exhaustive = true;
		} else if (strcmp(a, "--verbose") == 0) {
			r->opts.verbose = true;
		} else if (strcmp(a, "--list-mutants") == 0) {
			for (uint32_t k = 1; r->mutants[k] != NULL; k++)
				printf("%s\n", r->mutants[k]);
			return 0;
		} else {
			if (strcmp(a, "--help") != 0)
				fprintf(stderr, "cannot use '%s%s%s': unknown option or value\n", a,
					v != NULL ? " " : "", v != NULL ? v : "");
			return usage(r);
		}
	}
	return -1;
}

static volatile uint64_t runner_seed; /* that is running; the handler of SIGABRT reads it */

static void on_abort(int sig)
{
	char text[64];
	int n = snprintf(text, sizeof(text), "aborted in seed %llu\n",
			 (unsigned long long)runner_seed);

	(void)sig;
	if (write(STDOUT_FILENO, text, (size_t)n) < 0)
		_exit(3);
}

static bool seed_passes(const void *runner, uint64_t seed, uint32_t mutant)
{
	const struct runner *r = runner;
	struct runner_opts opts = r->opts;
	struct runner_result result = {0};

	opts.seeks_bug = true;
	opts.mutant = mutant;
	r->run(&opts, seed, &result);
	if (result.failed)
		printf("seed %llu: FAILED: %s\n", (unsigned long long)seed, result.what);
	return !result.failed;
}

static int find_mutant(struct runner *r)
{
	enum verdict verdict = VERDICT_MISSED;

	for (runner_seed = r->opts.seed_first;
	     runner_seed <= r->opts.seed_last && verdict == VERDICT_MISSED; runner_seed++)
		verdict = verdict_of(seed_passes, r, runner_seed, r->opts.mutant);
	printf("mutant %s: %s after %llu seeds\n", r->mutants[r->opts.mutant],
	       verdict == VERDICT_FOUND ? "found" : "NOT FOUND",
	       (unsigned long long)(runner_seed - r->opts.seed_first));
	return verdict != VERDICT_FOUND;
}

static bool run_one(struct runner *r, uint64_t seed, uint64_t index, uint64_t *sim_ns)
{
	struct runner_result a, b;

	memset(&a, 0, sizeof(a));
	memset(&b, 0, sizeof(b));
	runner_seed = seed;
	r->run(&r->opts, seed, &a);
	*sim_ns += a.sim_ns;
	if (a.failed) {
		printf("seed %llu: FAILED: %s\n", (unsigned long long)seed, a.what);
		return false;
	}
	if (r->opts.verbose)
		printf("seed %llu: ok, hash %016llx\n", (unsigned long long)seed,
		       (unsigned long long)a.hash);
	if (index >= r->opts.twice)
		return true;
	r->run(&r->opts, seed, &b);
	*sim_ns += b.sim_ns;
	if (a.hash == b.hash && !b.failed)
		return true;
	printf("seed %llu: FAILED: the same seed gave another trace (%016llx, %016llx)\n",
	       (unsigned long long)seed, (unsigned long long)a.hash, (unsigned long long)b.hash);
	return false;
}

static bool kinds_report(const struct runner *r, uint64_t seeds)
{
	bool ok = true;

	for (uint32_t i = r->opts.only_scene ? r->kind_count - r->scene_kinds : 0; i < r->kind_count;
	     i++) {
		const struct runner_kind *k = &r->kinds[i];
		bool bad = k->must && k->count == 0 && seeds >= r->kinds_from;

		printf("  %-28s %12llu%s\n", k->name, (unsigned long long)k->count,
		       bad ? "  NEVER HAPPENED" : "");
		ok = ok && !bad;
	}
	return ok;
}

int runner_main(struct runner *r, int argc, char **argv)
{
	uint64_t start = real_ms(), sim_ns = 0, failed = 0, seeds = 0;
	bool kinds_ok;
	int rc;

	setvbuf(stdout, NULL, _IOLBF, 0);
	/* arenas come and go with every boot of a node: keep their pages */
	mallopt(M_MMAP_THRESHOLD, 1 << 30);
	mallopt(M_TRIM_THRESHOLD, 1 << 30);
	use_large_pages();
	signal(SIGABRT, on_abort);
	if (r->opts.seed_last == 0) {
		r->opts.seed_first = 1;
		r->opts.seed_last = 20;
	}
	rc = parse(r, argc, argv);
	if (rc >= 0)
		return rc;
	if (r->opts.mutant != 0)
		return find_mutant(r);
	for (uint64_t s = r->opts.seed_first; s <= r->opts.seed_last; s++) {
		if (r->opts.limit_ms > 0 && real_ms() - start > r->opts.limit_ms)
			break;
		seeds++;
		failed += !run_one(r, s, s - r->opts.seed_first, &sim_ns);
	}
	printf("%s: %llu seeds, %llu failed, %.1f s simulated in %.1f s\n", r->name,
	       (unsigned long long)seeds, (unsigned long long)failed, (double)sim_ns / 1e9,
	       (double)(real_ms() - start) / 1e3);
	kinds_ok = kinds_report(r, seeds);
	printf("%llu passed, %llu failed, 0 skipped\n", (unsigned long long)(seeds - failed),
	       (unsigned long long)(failed + !kinds_ok));
	return failed > 0 || !kinds_ok || seeds == 0;
}
