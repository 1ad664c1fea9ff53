/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A program that uses only twinshore_stable.h.
 *
 * usage: library_typed_user ADDRESSES list | lookup GROUP | promote GROUP SITE | owner GROUP CLUSTER |
 *                                     hold GROUP VOLUME NODE FLAGS | release GROUP VOLUME [NODE]
 *
 * It prints the numbers of the enums, or "error CODE".
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <twinshore_stable.h>

static void print_group(const ts_status *status, const ts_group *g)
{
	const ts_peer *peer = ts_group_peer(g, 0);

	printf("%s %s %d %d %d %d %d %d %d\n", ts_status_site(status), ts_group_name(g),
	       ts_group_role(g), ts_group_state(g), ts_group_reason(g), ts_group_mode(g),
	       peer != NULL ? (int)ts_peer_state(peer) : 0,
	       ts_quorum_state(ts_status_quorum(status)), ts_store_state(ts_status_store(status)));
}

static int run(struct ts_client *client, char **args, struct ts_error *error)
{
	enum ts_ownership ownership;
	char token[TS_HOLDER_TOKEN_BYTES];
	ts_status *status;

	if (strcmp(args[0], "hold") == 0)
		return ts_holder_set(client, args[1], args[2], args[3],
				     (unsigned)strtoul(args[4], NULL, 10), token, error) < 0
			       ? -1
			       : puts(token);
	if (strcmp(args[0], "release") == 0)
		return ts_holder_release(client, args[1], args[2], args[3], error);
	if (strcmp(args[0], "promote") == 0)
		return ts_promote(client, args[1], args[2], error);
	if (strcmp(args[0], "owner") == 0)
		return ts_ownership_get(client, args[1], args[2], &ownership, error) < 0
			       ? -1
			       : printf("%d\n", ownership);
	if ((args[1] != NULL ? ts_status_lookup : ts_status_get)(client, args[1], &status, error) <
	    0)
		return -1;
	for (size_t i = 0; ts_status_group(status, i) != NULL; i++)
		print_group(status, ts_status_group(status, i));
	ts_status_free(status);
	return 0;
}

int main(int argc, char **argv)
{
	struct ts_client *client;
	struct ts_error error;

	if (argc < 3)
		return 2;
	if (ts_open(&(struct ts_options){.addresses = argv[1]}, &client, &error) < 0 ||
	    run(client, argv + 2, &error) < 0)
		printf("error %s\n", error.code);
	ts_close(client);
	return 0;
}
