/* SPDX-License-Identifier: Apache-2.0 */
/* How the `pki` commands use the cluster's records; see machine_pki.c. */
#ifndef TS_CTL_MACHINE_PKI_H
#define TS_CTL_MACHINE_PKI_H

#include "tools/lib/cli/ctl.h"
#include "tools/lib/client/twinshore.h"

/* Exchanges the records with the cluster, before and after a certificate is issued.  False if it was not reached. */
bool ca_synchronize(struct ctl *ctl, const char *directory);

struct ca_revocation {
	const char *directory, *name;
	bool previous, publish, offline, yes;
	int refusal;	       /* the exit code, if it was not confirmed */
	uint32_t found, added; /* the results: certificates, and those that were not listed yet */
};

/* These return 0 or an exit code.  The first changes only the directory's list. */
int ca_revoke(struct ctl *ctl, struct ca_revocation *r);
/* After the publication: fails if a client of that name stays connected. */
int ca_check_disconnected(struct ctl *ctl, const char *directory, const char *name);
/* Merges the lists, and asks before withdrawn entries return.  `ret_escape` says why a name keeps its access, if so. */
int ca_prepare_publication(struct ctl *ctl, const char *directory, bool force, bool yes,
			   struct ts_error *ret_escape);
/* After a withdrawal or a forced publication: signs that the entries of `before` may be gone. */
void ca_note_readmitted(struct ctl *ctl, const char *directory, const char *before);

#endif
