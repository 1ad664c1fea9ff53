# SPDX-License-Identifier: Apache-2.0
test('sched-share',
     executable('sched_share_test', 'share_test.c', dependencies: [testlib_dep, sched_dep, dep_check]),
     suite: 'unit', timeout: 60)
