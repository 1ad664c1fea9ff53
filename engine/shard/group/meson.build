# SPDX-License-Identifier: Apache-2.0
group_sources = files(
  'away.c', 'branch.c', 'damage.c', 'lost_data.c', 'earlier.c', 'earlier_msg.c', 'exchange.c', 'flow.c', 'group.c', 'group_repl.c', 'handover.c',
  'health.c', 'heard.c', 'in_place.c', 'limit.c', 'namesake.c', 'older.c', 'peer_wait.c', 'ping.c', 'ping_list.c', 'recovery_point.c', 'remember.c',
  'notify.c', 'policy_expiry.c', 'rivals.c', 'round_snapshots.c', 'rounds.c', 'route.c', 'session.c', 'ship.c',
  'shortage.c', 'sick_site.c', 'slow_peer.c', 'snapshot_name.c', 'snapshot_sync.c', 'split_brain.c', 'store_choice.c', 'store_move.c', 'survey.c', 'tenure.c',
  'peer_journals.c', 'sync_peer.c', 'tail_query.c', 'tombstone_sync.c', 'transfer_watch.c',
)
