/* SPDX-License-Identifier: Apache-2.0 */
/* The audit as the store's worker and the offline repair drive it; see audit.c. */
#ifndef TS_STORE_AUDIT_TURN_H
#define TS_STORE_AUDIT_TURN_H

#include "engine/base/op.h"
#include "engine/store/audit.h"

struct audit;

MUST_CHECK int audit_open(struct store *s, struct audit **ret); /* -ERR_NOMEM */
void audit_close(struct audit **audit);

/* If not yet, the worker is kicked when it is time. */
bool audit_wants_turn(struct audit *a);
/* The store has just been opened unaudited, and destaging could spread its damage. */
bool audit_goes_first(const struct audit *a);
/* No batch, checkpoint or deletion may be under way.  `done` fires with 0. */
void audit_turn(struct audit *a, struct completion *done);
/* False while an audit is running or requested.  `op` is then woken at its end; NULL: nobody is. */
bool audit_is_idle(struct audit *a, struct op *op);
void audit_wake_waiter(struct audit *a);

#endif
