/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Whether a site may register a group that the quorum does not know (rule R18).
 *
 * The site's own record of the group can be arbitrarily old, because its machine may have been
 * restored from an image.  Since then the group may have moved to any site, or have been deleted.
 * A member without a log knows of neither, and a quorum lists only its latest deletions.  So the
 * quorum must be one that would remember the group, and every site must deny having anything later.
 * Only a group that has never been under a quorum needs no such proof.
 * tests/model/registration.pml checks these conditions.
 */
#include "engine/quorum/rules/registration.h"

#include "engine/base/seeded_bug.h"

enum registration registration_decide(const struct registration_facts *f)
{
	if (!f->standalone && !f->confirmed)
		return SEEDED_BUG(f->mutant, REGISTRATION_MUTANT_EMPTY) ? REGISTRATION_ALLOWED
									: REGISTRATION_PENDING;
	if (!f->standalone && f->forgetful && !SEEDED_BUG(f->mutant, REGISTRATION_MUTANT_FORGETFUL))
		return REGISTRATION_MAYBE_DELETED;
	if (SEEDED_BUG(f->mutant, REGISTRATION_MUTANT_UNASKED))
		return REGISTRATION_ALLOWED;
	if (f->newer != 0)
		return REGISTRATION_OUTDATED;
	if (f->deleted != 0)
		return REGISTRATION_MAYBE_DELETED;
	if (!f->standalone && f->namesake != 0)
		return REGISTRATION_NAME_CONTESTED;
	if (!f->standalone && f->silent != 0)
		return REGISTRATION_SITE_SILENT;
	return f->asked ? REGISTRATION_ALLOWED : REGISTRATION_PENDING;
}
