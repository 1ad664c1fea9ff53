# SPDX-License-Identifier: Apache-2.0
repl_sources = files(
  'base.c',
  'branch.c', 'callback.c',
  'compare.c',
  'compress.c', 'compress_source.c',
  'conn.c',
  'dormant.c',
  'earlier_base.c',
  'follower.c',
  'intake.c',
  'link.c',
  'pace.c',
  'path.c',
  'probe.c', 'rejection.c',
  'peer.c',
  'peer_list.c', 'progress.c',
  'readahead.c',
  'receipt.c',
  'repair.c', 'repeat.c',
  'repl.c',
  'round.c',
  'schedule.c',
  'shards.c',
  'ship.c',
  'source.c',
  'stage.c',
  'tail.c',
  'transit.c',
  'unpack.c',
  'walk.c',
  'walk_leaf.c',
)
if repl_sources.length() > 0
  repl_lib = static_library('ts_repl', repl_sources, include_directories: root_inc, dependencies: [base_dep, proto_dep, store_dep, policy_dep, sched_dep])
  repl_dep = declare_dependency(link_with: repl_lib, include_directories: root_inc, dependencies: [base_dep, proto_dep, store_dep, policy_dep, sched_dep])
else
  repl_dep = declare_dependency(include_directories: root_inc, dependencies: [base_dep, proto_dep, store_dep, policy_dep, sched_dep])
endif
