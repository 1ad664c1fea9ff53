# SPDX-License-Identifier: Apache-2.0
quorum_sources = files(
  'authority/authority.c',
  'authority/authority_alone.c', 'authority/authority_changes.c', 'authority/authority_forward.c', 'authority/authority_mirror.c',
  'authority/authority_own.c', 'authority/authority_told.c',
  'raft/consensus.c', 'raft/consensus_commit.c', 'raft/consensus_election.c', 'raft/consensus_members.c',
  'fsm/fsm.c',
  'fsm/fsm_codec.c', 'fsm/fsm_roster.c', 'fsm/fsm_table.c',
  'fsm/heads.c',
  'member/member.c', 'member/member_change.c', 'member/member_seats.c',
  'member/member_form.c',
  'member/member_heads.c', 'member/member_reconcile.c', 'member/member_roster.c',
  'member/member_run.c', 'member/member_session.c', 'member/member_traffic.c', 'member/member_votes.c',
  'member/member_probe.c', 'member/member_relay.c', 'member/member_dependence.c', 'fsm/faults.c',
  'raft/memlog.c',
  'rules/membership.c', 'rules/move.c', 'rules/promotion.c',
  'member/qlink.c', 'member/qlink_call.c', 'member/qlink_check.c', 'member/qlink_offer.c',
  'raft/qlog.c',
  'raft/qlog_load.c',
  'raft/raft_conf.c',
  'raft/raft_probe.c',
  'rules/recovery.c', 'fsm/fsm_recovery.c', 'member/member_generation.c', 'member/member_recover.c', 'member/member_summary.c',
  'rules/registration.c',
  'fsm/roster.c', 'fsm/roster_change.c',
  'rules/claim.c',
  'rules/rules.c',
  'fsm/voters.c',
)
if quorum_sources.length() > 0
  quorum_lib = static_library('ts_quorum', quorum_sources, include_directories: root_inc, dependencies: [base_dep, proto_dep, dep_raft])
  quorum_dep = declare_dependency(link_with: quorum_lib, include_directories: root_inc, dependencies: [base_dep, proto_dep, dep_raft])
else
  quorum_dep = declare_dependency(include_directories: root_inc, dependencies: [base_dep, proto_dep, dep_raft])
endif
