/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A program that uses only the public interface of libtwinshore.
 *
 * usage: library_user ADDRESSES [CA CERT KEY]
 *
 * For each line of input, several threads create a volume each in group pg, on handles that stay
 * open.  The program then prints the primary's name and the number of volumes.
 */
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <twinshore.h>

#define THREADS 4

struct worker {
	struct ts_client *client;
	pthread_t thread;
	char volume[32];
};

static char group[] = "pg";

static void require(bool ok, const struct ts_error *error)
{
	if (ok)
		return;
	printf("unexpected result: %s: %s\n", error->code, error->message);
	exit(1);
}

static void *create_volume(void *arg)
{
	struct worker *w = arg;
	Adm__Request request = ADM__REQUEST__INIT;
	Adm__VolumeCreate create = ADM__VOLUME_CREATE__INIT;
	struct ts_error error = {0};

	request.command_case = ADM__REQUEST__COMMAND_VOLUME_CREATE;
	request.volume_create = &create;
	create.group = group;
	create.name = w->volume;
	create.bytes = 1 << 20;
	require(ts_call(w->client, &request, TS_RETRY, NULL, &error) == 0, &error);
	create.bytes *= 2;
	require(ts_call(w->client, &request, 0, NULL, &error) < 0 &&
			ts_error_is(&error, "exists") && !error.uncertain,
		&error);
	return NULL;
}

/* Abandons the stream at the first group. */
static bool print_group(const Adm__Response *response, void *client)
{
	if (response->status->n_groups == 0)
		return true;
	printf("%s %zu\n", ts_site_name(client), response->status->groups[0]->n_volumes);
	fflush(stdout);
	return false;
}

static void report(struct ts_client *client)
{
	Adm__Request request = ADM__REQUEST__INIT;
	Adm__StatusRequest status = ADM__STATUS_REQUEST__INIT;
	struct ts_error error = {0};

	request.command_case = ADM__REQUEST__COMMAND_STATUS;
	request.status = &status;
	status.group = group;
	status.watch = true;
	ts_select_site(client, "nowhere");
	require(ts_call(client, &request, 0, NULL, &error) < 0, &error);
	ts_select_site(client, NULL);
	require(ts_stream(client, &request, TS_PRIMARY, print_group, client, &error) == 0, &error);
}

int main(int argc, char **argv)
{
	struct ts_options options = {.addresses = argv[1]};
	struct worker workers[THREADS];
	struct ts_error error = {0};

	if (argc == 5) {
		options.tls_ca = argv[2];
		options.tls_cert = argv[3];
		options.tls_key = argv[4];
	}
	for (int i = 0; i < THREADS; i++)
		require(ts_open(&options, &workers[i].client, &error) == 0, &error);
	for (int round = 0; getchar() == '\n'; round++) {
		for (int i = 0; i < THREADS; i++) {
			snprintf(workers[i].volume, sizeof(workers[i].volume), "v%d-%d", round, i);
			require(pthread_create(&workers[i].thread, NULL, create_volume,
					       &workers[i]) == 0,
				&error);
		}
		for (int i = 0; i < THREADS; i++)
			pthread_join(workers[i].thread, NULL);
		report(workers[0].client);
	}
	for (int i = 0; i < THREADS; i++)
		ts_close(workers[i].client);
	return 0;
}
