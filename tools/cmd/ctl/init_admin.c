/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The administrator's directory of `twinshore init --cluster`.
 *
 * It holds a certificate of its own, so that no site's key has admin rights.  The addresses come last
 * in client.yaml, where `init --add` appends to them.
 */
#include <string.h>

#include "engine/os/posix/file.h"
#include "tools/cmd/ctl/init.h"

#define CONFIG_BYTES_MAX 16384U

static void print_addresses(FILE *out, const struct init_plan *plan)
{
	for (const struct init_machine *m = plan->machines; m < plan->machines + plan->count; m++) {
		if (m->role > INIT_ASYNC)
			continue;
		fputs("  - ", out);
		init_print_address(out, m->address.host, PORT_ADMIN + m->port_offset);
		fputc('\n', out);
	}
}

void init_print_client_config(FILE *out, const struct init_plan *plan, const struct init_machine *m)
{
	fputs("# Created by 'twinshore init'. See CLIENT CONFIGURATION in twinshore(1).\n"
	      "cluster: true\nca: ca-cert.pem\ncert: client-cert.pem\nkey: client-key.pem\n"
	      "addresses:\n",
	      out);
	print_addresses(out, plan);
}

bool init_extend_client_config(const struct init_plan *plan)
{
	char path[INIT_PATH_BYTES], text[CONFIG_BYTES_MAX];
	const char *last;
	FILE *out;
	int bytes;

	snprintf(path, sizeof(path), "%s/" INIT_ADMIN_NAME "/client.yaml", plan->dir);
	bytes = file_read(path, text, sizeof(text) - 1);
	if (bytes <= 0 || text[bytes - 1] != '\n')
		return false;
	text[bytes - 1] = '\0';
	last = strrchr(text, '\n');
	out = last != NULL && strncmp(last, "\n  - ", 5) == 0 ? fopen(path, "ae") : NULL;
	if (out == NULL)
		return false;
	print_addresses(out, plan);
	return fclose(out) == 0;
}
