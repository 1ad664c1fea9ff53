/* SPDX-License-Identifier: Apache-2.0 */
/* Requests by libcurl while the name server does not answer. */
#include <netdb.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#include "engine/base/err.h"
#include "engine/daemon/etcd/http.h"
#include "tests/lib/test_main.h"

#define NAMES_SECONDS 6

/* In the place of libc's: libcurl asks it in a thread. */
int getaddrinfo(const char *node, const char *service, const struct addrinfo *hints,
		struct addrinfo **res)
{
	(void)node, (void)service, (void)res;
	if ((hints->ai_flags & AI_NUMERICHOST) != 0)
		return EAI_NONAME; /* that asks no server */
	sleep(NAMES_SECONDS);
	return EAI_AGAIN;
}

static double now(void)
{
	struct timespec ts;

	clock_gettime(CLOCK_MONOTONIC, &ts);
	return (double)ts.tv_sec + (double)ts.tv_nsec / 1e9;
}

/* Neither the call nor the end waits for the name: the other endpoints are to be asked meanwhile. */
START_TEST(a_silent_name_server_holds_up_nothing)
{
	const struct http_opts o = {.endpoint = {"http://etcd.example:1"},
				    .endpoint_count = 1,
				    .ca = "",
				    .cert = "",
				    .key = "",
				    .connect_ms = 100};
	char body[] = "{}";
	struct http_call late = {.path = "/", .timeout_ms = 100, .token = "", .body = body};
	struct http_call canceled = {.path = "/", .timeout_ms = 60000, .token = "", .body = body};
	struct http_call *call = NULL;
	double began = now();
	struct http *h;

	ck_assert_int_eq(http_open(&o, &h), 0);
	http_port(h)->start(http_port(h), &late);
	while (call == NULL && now() < began + NAMES_SECONDS) {
		http_run(h, 50);
		call = http_take(h);
	}
	ck_assert_ptr_eq(call, &late);
	ck_assert_int_lt(late.rc, 0);
	http_port(h)->start(http_port(h), &canceled);
	http_run(h, 10);
	http_cancel(h);
	ck_assert_ptr_nonnull(http_take(h));
	(void)http_take(h);
	http_close(&h);
	ck_assert_double_lt(now() - began, NAMES_SECONDS / 2.0);
}
END_TEST

Suite *make_suite(SRunner *r)
{
	Suite *s = suite_create("etcd http");
	TCase *t = tcase_create("http");

	tcase_add_test(t, a_silent_name_server_holds_up_nothing);
	tcase_set_timeout(t, 30);
	suite_add_tcase(s, t);
	return s;
}
