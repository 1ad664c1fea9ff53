/* SPDX-License-Identifier: Apache-2.0 */
/* Child processes, jobs, regions, YAML errors and the envelope, with real processes and files. */
#include <poll.h>
#include <signal.h>
#include <sys/mman.h>
#include <unistd.h>

#include "tests/lib/test_main.h"
#include "tools/lib/common/child.h"
#include "tools/lib/common/csi_config.h"
#include "tools/lib/common/envelope.h"
#include "tools/lib/common/jobs.h"
#include "tools/lib/common/yaml_file.h"

#define SHELL(command) ((const char *[]){"sh", "-c", command, NULL})
#define LONG_MS 60000

static struct ts_error error;

static void expect_error(const char *code, const char *text)
{
	ck_assert_str_eq(error.code, code);
	ck_assert_msg(strstr(error.message, text) != NULL, "'%s' lacks '%s'", error.message, text);
}

START_TEST(a_failure_quotes_the_end_of_the_output)
{
	char output[8];
	struct child c = {"it",
			  SHELL("seq 100000; echo last >&2; exit 3"),
			  NULL,
			  LONG_MS,
			  .guarded = _i,
			  .output = output,
			  .output_bytes = sizeof(output)};

	ck_assert_int_eq(child_run(&c, &error), -1);
	expect_error("failed", "it failed with status 3: ");
	expect_error("failed", "100000 last");
	ck_assert_int_eq(c.exit_status, 3);
	ck_assert_str_eq(output, "0\nlast\n");

	c.argv = SHELL("kill -TERM $$");
	ck_assert_int_eq(child_run(&c, &error), -1);
	expect_error("failed", "signal 15");
	c.argv = (const char *[]){"/no/such/program", NULL};
	ck_assert_int_eq(child_run(&c, &error), -1);
	expect_error("not_found", "cannot run /no/such/program");
	c.argv = SHELL("exec sleep 600");
	c.timeout_ms = 50;
	ck_assert_int_eq(child_run(&c, &error), -1);
	expect_error("timeout", "did not finish");
	ck_assert_int_eq(c.exit_status, CHILD_NO_STATUS);
}
END_TEST

START_TEST(variables_are_added_to_the_environment_or_replace_it)
{
	char output[64];
	struct child c = {NULL,
			  SHELL("echo $KEPT/$SET"),
			  json_pack("{ss}", "SET", "new"),
			  LONG_MS,
			  .clean_environment = _i,
			  .output = output,
			  .output_bytes = sizeof(output)};

	setenv("KEPT", "kept", 1);
	setenv("SET", "old", 1);
	ck_assert_int_eq(child_run(&c, &error), 0);
	ck_assert_str_eq(output, _i ? "/new\n" : "kept/new\n");
	json_decref(c.environment);
}
END_TEST

/* The pipe ends when the last process that has inherited it is gone. */
START_TEST(a_check_leaves_no_process_behind)
{
	int ends[2];

	ck_assert_int_eq(pipe(ends), 0);
	ck_assert_int_eq(child_run_check(_i ? "sleep 600 & wait" : "sleep 600 &", NULL,
					 _i ? 100 : LONG_MS, &error),
			 -_i);
	close(ends[1]);
	ck_assert_int_eq(poll(&(struct pollfd){ends[0], POLLIN}, 1, LONG_MS), 1);
}
END_TEST

static struct {
	char order[16];
	int reports;
} * seen;

static int run_job(const struct context *c, const struct job *job, _Atomic uint64_t *activity,
		   struct ts_error *failure)
{
	seen->order[strlen(seen->order)] = job->group[0];
	return job->group[0] == 'f' ? FAIL(failure, "io", "no luck") : 0;
}

static void report_job(const struct context *c, const char *group, const char *subject,
		       const char *text)
{
	seen->reports++;
}

static void run_round(struct jobs *j, const char *groups, uint64_t version)
{
	for (const char *g = groups; *g != '\0'; g++)
		jobs_offer(j, &(struct job){0, "kind", (char[]){*g, '\0'}, "name", version});
	jobs_forget_unneeded(j);
	for (; jobs_running(j) > 0; sleep_ns(MS_NS))
		jobs_reap(j);
}

static void open_jobs(struct jobs *j, const struct job_queue_rules *rules)
{
	static struct job_host host = {NULL, SIGKILL, run_job, report_job};

	seen = mmap(NULL, sizeof(*seen), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	host.queues = rules;
	ck_assert_int_eq(jobs_open(j, &host, NULL, &error), 0);
}

START_TEST(a_failed_job_backs_off_until_its_version_changes)
{
	static struct jobs j;

	open_jobs(&j, &(struct job_queue_rules){1, 1, 900, .backoff_s_min = 900});
	run_round(&j, "f", 1);
	run_round(&j, "f", 1);
	ck_assert_str_eq(seen->order, "f");
	ck_assert_str_eq(jobs_error(&j, "kind", "f", NULL), "no luck");
	run_round(&j, "f", 2);
	ck_assert_str_eq(seen->order, "ff");
	ck_assert_int_eq(seen->reports, 1);
	run_round(&j, "", 2);
	ck_assert_str_eq(jobs_error(&j, "kind", "f", "name"), "");
	jobs_close(&j);
}
END_TEST

START_TEST(resting_jobs_run_once_for_each_version_and_take_turns)
{
	static struct jobs j;
	uint64_t version = 1;

	open_jobs(&j, &(struct job_queue_rules){1, 1, 900, .rest_s = 1});
	for (int i = 0; i < 20; i++)
		run_round(&j, "abc", version);
	ck_assert_str_eq(seen->order, "abc");
	for (; strlen(seen->order) < 9; sleep_ns(50 * MS_NS))
		run_round(&j, "abc", ++version);
	ck_assert(strchr(seen->order + 3, 'b') != NULL && strchr(seen->order + 3, 'c') != NULL);
	jobs_close(&j);
}
END_TEST

static void mark(void *item)
{
	static char next = '0';

	*(char *)item = next++;
}

START_TEST(a_region_releases_the_newest_item_first)
{
	struct region r = {0};
	char order[] = "...";

	for (int i = 0; i < 3; i++)
		region_own(&r, order + i, mark);
	ck_assert_int_eq(((char *)region_allocate(&r, 100))[99], 0);
	region_release(&r, 1);
	ck_assert_str_eq(order, ".10");
	region_release(&r, 0);
	ck_assert_str_eq(order, "210");
}
END_TEST

START_TEST(an_error_may_quote_itself_and_escapes_control_characters)
{
	error_set(&error, "io", "hint", "a\033b");
	error_set(&error, error.code, error.hint, "outer: %s", error.message);
	expect_error("io", "outer: a");
	ck_assert_ptr_null(strchr(error.message, '\033'));
	ck_assert_str_eq(error.hint, "hint");
}
END_TEST

static const char *file_with(const char *text)
{
	static char path[64];
	int fd = memfd_create("yaml", 0);

	ck_assert_int_eq(write(fd, text, strlen(text)), (ssize_t)strlen(text));
	FORMAT(path, "/proc/self/fd/%d", fd);
	return path;
}

static const struct {
	const char *text, *message;
} mistakes[] = {
	{"a: 1\nb:\n\tc: 2\n", ":3: indent with spaces"},
	{"a: 1\nb: \"open\nc: 2\n", ":2: a quote is not closed"},
	{"a: [1, 2\nb: 3\n", ":1: a '[' is not closed"},
	{"a: 1\nb: {x: 1\nc: 3\n", ":2: a '{' is not closed"},
	{"a: 1\nb:2\nc: 3\n", ":2: expected 'key: value'"},
	{"a: 1\n  b: 2\n", ":2: a colon is not expected"},
	{"a:\n    b: 1\n  c: 2\n", ":3: the indentation does not match"},
	{"a:\n  - b\n  c: 1\n", ":3: the indentation does not match"},
	{"a: - b\n", ":1: a list must begin"},
	{"a: 1\nb: @c\n", ":2: a value that begins with '@'"},
	{"a: \"C:\\Users\"\n", ":1: a backslash"},
	{"a: \"C:\\dir\"\n", ":1: a backslash"},
	{"a: *b\n", ":1: '*' refers to no"},
	{"a: *.example.com\n", ":1: a value that begins with '*'"},
	{"a: 1\nb: caf\xe9\nc: 1\n", ":2: contains a control character or invalid text"},
	{"a: 1\nb:\xc2\xa0"
	 "2\nc: 1\n",
	 ":2: contains a no-break space"},
	{"```yaml\na: 1\n```\n", ":1: contains a Markdown"},
};

START_TEST(a_yaml_error_names_the_line_and_the_cause)
{
	const char *path = file_with(mistakes[_i].text);
	struct region r = {0};

	ck_assert_ptr_null(yaml_file_load(&r, path, &error));
	expect_error("config", path);
	expect_error("config", mistakes[_i].message);
	region_release(&r, 0);
}
END_TEST

START_TEST(the_csi_configuration_accepts_windows_text_and_merge_keys)
{
	struct csi_config config = {0};
	struct region r = {0};

	ck_assert_int_eq(
		csi_config_load(
			&r,
			file_with(
				"\xef\xbb\xbf"
				"cluster: c\r\npools:\r\n- name: p\r\n  sites:\r\n"
				"  - &east {name: east, admin: a, nbd: b}\r\n  - {<<: *east, name: west, local: true}\r\n"),
			&config, &error),
		0);
	ck_assert_str_eq(config.pools[0]->sites[0]->name, "west");
	ck_assert_str_eq(config.pools[0]->sites[0]->nbd, "b");
	ck_assert_int_eq(csi_config_load(&r, "/", &(struct csi_config){0}, &error), -1);
	expect_error("config", "cannot read /: Is a directory");
	region_release(&r, 0);
}
END_TEST

/* Test case 14 of the GCM specification. */
START_TEST(the_envelope_is_aes_256_gcm_and_authenticates_the_name)
{
	uint8_t key[32] = {0}, body[16] = {0}, tag[ENVELOPE_TAG_BYTES];
	struct envelope e = {key, "", 0, "", body, sizeof(body), tag};
	char hex[2 * sizeof(tag) + 1];

	ck_assert(envelope_cipher(e, true));
	hex_format(tag, sizeof(tag), hex);
	ck_assert_str_eq(hex, "d0d1c8a799996bf0265b98b5d48ab919");
	ck_assert(envelope_cipher(e, false));
	ck_assert(envelope_cipher(e, true));
	e.name = "other";
	ck_assert(!envelope_cipher(e, false));
}
END_TEST

Suite *make_suite(SRunner *r)
{
	Suite *s = suite_create("tools/lib/common");
	TCase *c = tcase_create("all");

	tcase_set_timeout(c, 120);
	tcase_add_loop_test(c, a_failure_quotes_the_end_of_the_output, 0, 2);
	tcase_add_loop_test(c, variables_are_added_to_the_environment_or_replace_it, 0, 2);
	tcase_add_loop_test(c, a_check_leaves_no_process_behind, 0, 2);
	tcase_add_test(c, a_failed_job_backs_off_until_its_version_changes);
	tcase_add_test(c, resting_jobs_run_once_for_each_version_and_take_turns);
	tcase_add_test(c, a_region_releases_the_newest_item_first);
	tcase_add_test(c, an_error_may_quote_itself_and_escapes_control_characters);
	tcase_add_loop_test(c, a_yaml_error_names_the_line_and_the_cause, 0, ARRAY_COUNT(mistakes));
	tcase_add_test(c, the_csi_configuration_accepts_windows_text_and_merge_keys);
	tcase_add_test(c, the_envelope_is_aes_256_gcm_and_authenticates_the_name);
	suite_add_tcase(s, c);
	return s;
}
