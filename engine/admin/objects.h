/* SPDX-License-Identifier: Apache-2.0 */
/* The admin commands for labels, holders, deny lists, holds and listings of objects. */
#ifndef TS_ADMIN_OBJECTS_H
#define TS_ADMIN_OBJECTS_H

#include "engine/admin/session.h"

/* object_change.c.  Functions that return false have refused the request. */
void label_change(struct session *s, const Adm__LabelChange *m, uint32_t timeout_ms);
void holder_change(struct session *s, const Adm__HolderChange *m, uint32_t timeout_ms);
void deny_change(struct session *s, const Adm__DenyChange *m, uint32_t timeout_ms);
void snapshot_hold_until(struct session *s, const Adm__SnapshotHold *m, uint32_t timeout_ms);
void volume_ensure(struct session *s, const Adm__VolumeCreate *m, uint32_t timeout_ms);
/* These add to s->change, which is then answered with its object. */
bool object_take_group(struct session *s, const Adm__GroupCreate *m);
bool object_take_snapshot(struct session *s, const Adm__SnapshotCreate *m);
bool object_take_tests(struct session *s, struct label_terms *terms, Adm__LabelMatch *const *tests,
		       size_t count);
bool limits_ok(struct session *s, uint32_t iops, uint64_t bandwidth_bytes_s);

/* object_list.c */
void object_list(struct session *s, const Adm__ObjectList *m, uint32_t timeout_ms);
void object_answer(struct session *s); /* s->change has succeeded */

#endif
