/* SPDX-License-Identifier: Apache-2.0 */
/* What holds the clients of a group back. */
#ifndef TS_STATE_LIMIT_H
#define TS_STATE_LIMIT_H

enum group_limit {
	GROUP_LIMIT_NONE,
	GROUP_LIMIT_LINK,
	GROUP_LIMIT_PEER_DISK,
	GROUP_LIMIT_DISK,
	GROUP_LIMIT_VOLUME, /* its --iops or --bandwidth */
};

static inline const char *group_limit_word(enum group_limit limit)
{
	static const char *const words[] = {"", "link", "peer-disk", "disk", "volume-limit"};

	return words[limit];
}

#endif
