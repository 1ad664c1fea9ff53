# SPDX-License-Identifier: Apache-2.0
volume_sources = files(
  'branch.c', 'heard.c', 'request_force.c',
  'conductor.c', 'currency.c', 'site_list.c', 'recovery_point.c', 'tenure.c', 'earlier.c',
  'earlier_msg.c', 'event_history.c',
  'fence.c', 'objects.c', 'record_draft.c', 'request_label.c', 'request_provision.c', 'sweep.c',
  'export.c', 'gate.c', 'group.c', 'group_io.c', 'group_repl.c', 'repair.c', 'relay.c', 'request.c', 'request_last.c', 'request_past.c', 'request_role.c', 'request_site.c', 'request_snap.c',
  'adopt.c', 'handover.c', 'request_promote.c', 'split_brain.c', 'survey.c', 'tombstone.c',
  'extents.c', 'group_name.c', 'damage.c', 'snapshot_sync.c', 'flow.c', 'isr_cause.c',
  'forgotten.c', 'lag.c', 'older.c', 'orphan.c', 'outlook.c', 'ping.c', 'in_place.c', 'request_space.c', 'peer_space.c', 'room.c', 'scrub.c', 'session.c', 'ship.c', 'shortage.c', 'slow_peer.c', 'status.c', 'taken.c', 'verify.c', 'verify_row.c', 'views.c', 'volume.c',
  'away.c', 'bdev.c', 'bulk.c', 'fair.c', 'limit.c', 'options.c', 'throttle.c', 'request_resync.c',
)
volume_deps = [base_dep, proto_dep, store_dep, policy_dep, quorum_dep, repl_dep]
volume_lib = static_library('ts_volume', volume_sources, include_directories: root_inc, dependencies: volume_deps)
volume_dep = declare_dependency(link_with: volume_lib, include_directories: root_inc, dependencies: volume_deps)
