# SPDX-License-Identifier: Apache-2.0
shard_sources = files(
  'budgets.c', 'bulletin.c', 'changes.c', 'conductor.c', 'currency.c', 'endpoints.c', 'forgotten.c', 'group_name.c', 'links.c', 'move_end.c', 'move_pipe.c', 'move_replica.c', 'move_source.c', 'move_target.c',
  'orphan.c', 'ownership.c',
  'repair.c', 'repair_fetch.c', 'settings_exchange.c', 'site_list.c', 'taken.c', 'tombstone.c', 'unfinished.c', 'views.c',
)
