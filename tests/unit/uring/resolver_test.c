/* SPDX-License-Identifier: Apache-2.0 */
/* The resolver, with a getaddrinfo that answers, fails or stays silent as the test says. */
#include <arpa/inet.h>
#include <netdb.h>
#include <semaphore.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <unistd.h>

#include "engine/base/err.h"
#include "engine/os/posix/resolver_curl.h"
#include "tests/lib/test_main.h"

#define NAME "west.twinshore.test"
#define POLL_US 20000

struct found {
	struct addrinfo info;
	struct sockaddr_in address;
};

static atomic_uint last_byte; /* of the answer, 127.0.0.x; 0: the lookup fails */
static atomic_uint lookups;
static atomic_bool silent;
static sem_t may_answer;
static struct resolver *resolver;
static struct address west = {.host = NAME, .port = 1};

/* NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name) */
int getaddrinfo(const char *node, const char *service, const struct addrinfo *hints,
		struct addrinfo **ret)
{
	struct found *f;

	if ((hints->ai_flags & AI_NUMERICHOST) != 0)
		return EAI_NONAME;
	lookups++;
	if (silent)
		sem_wait(&may_answer);
	f = last_byte != 0 ? calloc(1, sizeof(*f)) : NULL;
	if (f == NULL)
		return EAI_AGAIN;
	f->address = (struct sockaddr_in){.sin_family = AF_INET,
					  .sin_port = htons((uint16_t)strtoul(service, NULL, 10)),
					  .sin_addr.s_addr = htonl(0x7f000000u + last_byte)};
	f->info =
		(struct addrinfo){.ai_addr = (void *)&f->address, .ai_addrlen = sizeof(f->address)};
	*ret = &f->info;
	return 0;
}

/* NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name) */
void freeaddrinfo(struct addrinfo *info)
{
	free(info);
}

static void setup(void)
{
	last_byte = 1;
	lookups = 0;
	silent = false;
	sem_init(&may_answer, 0, 0);
	ck_assert_int_eq(resolver_open(&resolver), 0);
}

static void teardown(void)
{
	resolver_close(&resolver);
}

static const char *lookup(uint64_t limit_ns)
{
	static char text[RESOLVER_CURL_ADDRESS_BYTES + 8];
	char address[RESOLVER_CURL_ADDRESS_BYTES];
	struct resolver_answer answer;

	resolver_lookup(resolver, &west, limit_ns, &answer);
	if (answer.count < 0)
		return "unresolved";
	address_format(&answer.sockets[0], address, sizeof(address));
	snprintf(text, sizeof(text), "%s%s", answer.stale ? "stale " : "", address);
	return text;
}

/* Until the time limit of the test. */
static void await(const char *expected)
{
	while (strcmp(lookup(RESOLVER_FIRST_NS), expected) != 0)
		usleep(POLL_US);
}

START_TEST(a_lookup_that_outlasts_its_caller_serves_the_next_one)
{
	silent = true;
	for (int i = 0; i < 3; i++)
		ck_assert_str_eq(lookup(MS_NS), "unresolved");
	sem_post(&may_answer);
	ck_assert_str_eq(lookup(RESOLVER_FIRST_NS), "127.0.0.1:1");
	ck_assert_uint_eq(lookups, 1);
}
END_TEST

START_TEST(the_last_good_address_serves_until_a_server_answers_again)
{
	ck_assert_str_eq(lookup(RESOLVER_FIRST_NS), "127.0.0.1:1");
	silent = true;
	while (lookups == 1) {
		ck_assert_str_eq(lookup(RESOLVER_FIRST_NS), "127.0.0.1:1");
		usleep(POLL_US);
	}
	ck_assert_uint_le(resolver_refresh(resolver, &west, NULL), RESOLVER_GRACE_NS);
	last_byte = 0;
	silent = false;
	sem_post(&may_answer);
	await("stale 127.0.0.1:1");
	last_byte = 2;
	await("127.0.0.2:1");
}
END_TEST

static void never_called(struct resolver_waiter *waiter)
{
	ck_abort();
}

START_TEST(closing_does_not_wait_for_a_silent_server)
{
	struct resolver_waiter waiter = {.done = never_called};

	silent = true;
	ck_assert_uint_gt(resolver_refresh(resolver, &west, &waiter), 0);
	ck_assert(resolver_cancel(resolver, &waiter));
	resolver_close(&resolver);
	sem_post(&may_answer);
}
END_TEST

/* Nothing listens on port 1, so a refused connection shows that libcurl had an address. */
START_TEST(libcurl_takes_the_known_address)
{
	const char *url = "http://" NAME ":1/";
	struct resolver_curl storage;
	CURL *curl = curl_easy_init();

	ck_assert_str_eq(lookup(RESOLVER_FIRST_NS), "127.0.0.1:1");
	last_byte = 0;
	curl_easy_setopt(curl, CURLOPT_URL, url);
	curl_easy_setopt(curl, CURLOPT_PROXY, "");
	ck_assert_int_eq(curl_easy_perform(curl), CURLE_COULDNT_RESOLVE_HOST);
	resolver_curl_supply(resolver, curl, url, 0, &storage);
	ck_assert_int_eq(curl_easy_perform(curl), CURLE_COULDNT_CONNECT);
	curl_easy_cleanup(curl);
}
END_TEST

Suite *make_suite(SRunner *runner)
{
	Suite *suite = suite_create("uring/resolver");
	TCase *tcase = tcase_create("resolver");

	tcase_add_checked_fixture(tcase, setup, teardown);
	tcase_add_test(tcase, a_lookup_that_outlasts_its_caller_serves_the_next_one);
	tcase_add_test(tcase, the_last_good_address_serves_until_a_server_answers_again);
	tcase_add_test(tcase, closing_does_not_wait_for_a_silent_server);
	tcase_add_test(tcase, libcurl_takes_the_known_address);
	tcase_set_timeout(tcase, 20);
	suite_add_tcase(suite, tcase);
	return suite;
}
