# SPDX-License-Identifier: Apache-2.0
test('quorum-cluster',
     executable('quorum_cluster_test', 'cluster_test.c', 'cluster.c',
                dependencies: [quorum_dep, testlib_dep, dep_check]),
     suite: 'unit', timeout: 300)
# Sanitizers make the storms of it seven times as long: two thirds of them there.
test('quorum-members',
     executable('quorum_members_test', 'members_test.c', 'cluster.c',
                dependencies: [quorum_dep, testlib_dep, dep_check]),
     env: get_option('b_sanitize') == 'none' ? [] : ['TS_QUORUM_SEEDS=8'],
     suite: 'unit', timeout: 120)
test('quorum-slow-link',
     executable('quorum_slow_link_test', 'slow_link_test.c', 'cluster.c', dependencies: [quorum_dep, testlib_dep, dep_check]),
     suite: 'unit', timeout: 120)
test('quorum-qlog',
     executable('quorum_qlog_test', 'qlog_test.c', dependencies: [quorum_dep, dep_check]),
     suite: 'unit', timeout: 120)
test('quorum-fsm',
     executable('quorum_fsm_test', 'fsm_test.c', dependencies: [quorum_dep, dep_check]),
     suite: 'unit', timeout: 60)
test('quorum-heads',
     executable('quorum_heads_test', 'heads_test.c', dependencies: [quorum_dep, dep_check]),
     suite: 'unit', timeout: 60)
test('quorum-alone',
     executable('quorum_alone_test', 'alone_test.c', dependencies: [quorum_dep, testlib_dep, dep_check]),
     suite: 'unit', timeout: 60)
test('quorum-told',
     executable('quorum_told_test', 'told_test.c', dependencies: [quorum_dep, testlib_dep, dep_check]),
     suite: 'unit', timeout: 60)
test('quorum-rules',
     executable('quorum_rules_test', 'rules_test.c', 'rules_fixture.c', dependencies: [quorum_dep, dep_check]),
     suite: 'unit', timeout: 60)
test('quorum-rules-three',
     executable('quorum_rules_three_test', 'rules_three_test.c', 'rules_fixture.c',
                dependencies: [quorum_dep, dep_check]),
     suite: 'unit', timeout: 60)
test('quorum-rules-join',
     executable('quorum_rules_join_test', 'rules_join_test.c', 'rules_fixture.c',
                dependencies: [quorum_dep, dep_check]),
     suite: 'unit', timeout: 60)
test('quorum-consensus',
     executable('quorum_consensus_test', 'consensus_test.c', dependencies: [quorum_dep, dep_check]),
     suite: 'unit', timeout: 60)
test('quorum-rules-solo',
     executable('quorum_rules_solo_test', 'rules_solo_test.c', dependencies: [quorum_dep, dep_check]),
     suite: 'unit', timeout: 60)
test('quorum-membership',
     executable('quorum_membership_test', 'membership_test.c', 'rules_fixture.c', dependencies: [quorum_dep, dep_check]),
     suite: 'unit', timeout: 60)
test('quorum-roster',
     executable('quorum_roster_test', 'roster_test.c', 'cluster.c', dependencies: [quorum_dep, testlib_dep, dep_check]),
     suite: 'unit', timeout: 120)
