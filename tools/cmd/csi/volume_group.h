/* SPDX-License-Identifier: Apache-2.0 */
/* csi-addons volume groups: named subsets of a consistency group. */
#ifndef TS_CSI_VOLUME_GROUP_H
#define TS_CSI_VOLUME_GROUP_H

#include "tools/cmd/csi/catalog.h"

/* With the id appended, a label of the consistency group.  It has one of the following values. */
#define LABEL_VOLUME_GROUP_PREFIX "csi/volume-group/"
#define VOLUME_GROUP_PLAIN "plain"
#define VOLUME_GROUP_REPLICATED "replicated"

/* The consistency group that records the volume group: a registry if it has never had a member. */
MUST_CHECK int volume_group_locate(struct call *call, const struct survey *survey, const char *id,
				   Adm__Object **ret);

#endif
