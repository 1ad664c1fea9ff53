# SPDX-License-Identifier: Apache-2.0
foreach t : ['admission', 'destage', 'jobs', 'return_path', 'share']
  test('sched-' + t,
       executable('sched_' + t + '_test', t + '_test.c', dependencies: [testlib_dep, sched_dep, dep_check]),
       suite: 'unit', timeout: 60)
endforeach
