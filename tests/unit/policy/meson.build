# SPDX-License-Identifier: Apache-2.0
test('policy-slow',
     executable('policy_slow_test', 'slow_test.c', dependencies: [testlib_dep, policy_dep, dep_check]),
     suite: 'unit', timeout: 60)
foreach t : ['bucket', 'commit_delay', 'health', 'hours', 'rounds', 'ship', 'transfer', 'uplink']
  test('policy-' + t,
       executable('policy_' + t + '_test', t + '_test.c', dependencies: [testlib_dep, policy_dep, dep_check]),
       suite: 'unit', timeout: 60)
endforeach
