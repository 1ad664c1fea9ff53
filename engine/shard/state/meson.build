# SPDX-License-Identifier: Apache-2.0
state_sources = files(
  'lag.c', 'link.c', 'lookup.c', 'peer_table.c', 'proposal.c', 'shard_map.c', 'view.c',
)
