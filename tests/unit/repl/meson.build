# SPDX-License-Identifier: Apache-2.0
# Tests of repl alone: the store is a fake (fake_store.c), so repl's sources are compiled in without it.
repl_test_lib = static_library('repl_under_test', repl_sources, '../../../engine/store/journal/record.c',
                               'fake_labels.c', 'fake_space.c', 'fake_store.c', 'sites.c', include_directories: root_inc,
                               dependencies: [base_dep, proto_dep, policy_dep, sched_dep, testlib_dep, dep_check],
                               build_by_default: false)
foreach name : ['frame', 'raw', 'repl', 'async', 'transit']
  test('repl-' + name,
       executable('repl_' + name + '_test', name + '_test.c', link_with: repl_test_lib,
                  dependencies: [base_dep, proto_dep, policy_dep, sched_dep, testlib_dep, dep_check]),
       suite: 'unit', timeout: 120)
endforeach
foreach name : ['store', 'compare', 'branch', 'ship', 'distance', 'compress']
  test('repl-' + name,
       executable('repl_' + name + '_test', name + '_test.c', 'duo.c',
                  dependencies: [base_dep, proto_dep, store_dep, repl_dep, testlib_dep, dep_check]),
       suite: 'unit', timeout: 120)
endforeach
