# SPDX-License-Identifier: Apache-2.0
foreach name : ['disk', 'loop', 'net', 'spin']
  test('uring-' + name,
       executable('uring_' + name + '_test', name + '_test.c', dependencies: [uring_dep, dep_check]),
       suite: 'unit', timeout: 120)
endforeach
test('uring-resolver', executable('uring_resolver_test', 'resolver_test.c', dependencies: [uring_dep, dep_curl, dep_check]),
     suite: 'unit', timeout: 120)
