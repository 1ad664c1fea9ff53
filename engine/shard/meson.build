# SPDX-License-Identifier: Apache-2.0
shard_sources = files(
  'bulk.c', 'conductor.c', 'currency.c', 'forgotten.c', 'group_name.c', 'heard.c', 'older.c', 'orphan.c',
  'peer_space.c', 'repair.c', 'room.c', 'scrub.c', 'session.c', 'site_list.c', 'taken.c', 'tombstone.c', 'verify.c',
  'verify_row.c', 'views.c',
  'links.c', 'ownership.c', 'route.c', 'shard_map.c',
)
