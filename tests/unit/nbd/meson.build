# SPDX-License-Identifier: Apache-2.0
foreach name : ['chunk', 'handshake', 'request']
  exe = executable('nbd_@0@_test'.format(name), '@0@_test.c'.format(name), include_directories: root_inc,
                   dependencies: [nbd_alone_dep, dep_check])
  test('nbd-' + name, exe, suite: 'unit')
endforeach
exe = executable('nbd_structured_test', 'structured_test.c', 'raw_client.c', 'fake_volume.c', include_directories: root_inc,
                 dependencies: [nbd_alone_dep, testlib_dep, dep_check])
test('nbd-structured', exe, suite: 'unit', timeout: 300)
exe = executable('nbd_hostile_test', 'hostile_test.c', 'raw_client.c', 'fake_volume.c', include_directories: root_inc,
                 dependencies: [nbd_alone_dep, testlib_dep, dep_check])
test('nbd-hostile', exe, suite: 'unit', timeout: 300)
exe = executable('nbd_server_test', 'server_test.c', 'raw_client.c', 'fake_volume.c', include_directories: root_inc,
                 dependencies: [nbd_alone_dep, testlib_dep, dep_check])
test('nbd-server', exe, suite: 'unit', timeout: 300)
exe = executable('nbd_tls_test', 'tls_test.c', 'raw_client.c', 'fake_volume.c', '../tls/bench.c', include_directories: root_inc,
                 dependencies: [nbd_alone_dep, tls_dep, testlib_dep, dep_check])
test('nbd-tls', exe, suite: 'unit', timeout: 120)
exe = executable('nbd_session_test', 'session_test.c', 'raw_client.c', 'fake_volume.c', include_directories: root_inc,
                 dependencies: [nbd_alone_dep, testlib_dep, dep_check])
test('nbd-session', exe, suite: 'unit')
exe = executable('nbd_egress_test', 'egress_test.c', include_directories: root_inc,
                 dependencies: [nbd_alone_dep, testlib_dep, dep_check])
test('nbd-egress', exe, suite: 'unit')
exe = executable('nbd_stall_test', 'stall_test.c', 'raw_client.c', 'fake_volume.c', include_directories: root_inc,
                 dependencies: [nbd_alone_dep, testlib_dep, dep_check])
test('nbd-stall', exe, suite: 'unit')
