# SPDX-License-Identifier: Apache-2.0
quorum_sources = files(
  'authority.c',
  'authority_alone.c', 'authority_changes.c', 'authority_forward.c', 'authority_mirror.c',
  'authority_own.c', 'authority_told.c',
  'consensus.c', 'consensus_commit.c', 'consensus_election.c', 'consensus_members.c',
  'fsm.c',
  'fsm_codec.c', 'fsm_roster.c', 'fsm_table.c',
  'heads.c',
  'member.c', 'member_change.c', 'member_seats.c',
  'member_form.c',
  'member_heads.c', 'member_reconcile.c', 'member_roster.c',
  'member_run.c', 'member_session.c', 'member_traffic.c', 'member_votes.c',
  'member_probe.c', 'member_relay.c', 'member_dependence.c', 'faults.c',
  'memlog.c',
  'membership.c', 'move.c', 'promotion.c',
  'qlink.c', 'qlink_call.c',
  'qlog.c',
  'qlog_load.c',
  'raft_conf.c',
  'raft_probe.c',
  'recovery.c', 'fsm_recovery.c', 'member_generation.c', 'member_recover.c', 'member_summary.c',
  'registration.c',
  'roster.c', 'roster_change.c',
  'claim.c',
  'rules.c',
  'voters.c',
)
if quorum_sources.length() > 0
  quorum_lib = static_library('ts_quorum', quorum_sources, include_directories: root_inc, dependencies: [base_dep, proto_dep, dep_raft])
  quorum_dep = declare_dependency(link_with: quorum_lib, include_directories: root_inc, dependencies: [base_dep, proto_dep, dep_raft])
else
  quorum_dep = declare_dependency(include_directories: root_inc, dependencies: [base_dep, proto_dep, dep_raft])
endif
