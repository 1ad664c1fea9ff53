# SPDX-License-Identifier: Apache-2.0
exe = executable('attach_parts_test', 'parts_test.c', include_directories: root_inc, dependencies: [attach_dep, nbd_alone_dep, dep_check])
test('attach-parts', exe, suite: 'unit')
exe = executable('attach_remote_test', 'remote_test.c', '../nbd/fake_volume.c', include_directories: root_inc,
                 dependencies: [attach_dep, nbd_alone_dep, testlib_dep, dep_check])
test('attach-remote', exe, suite: 'unit', timeout: 120)
exe = executable('attach_discovery_test', 'discovery_test.c', '../nbd/fake_volume.c', include_directories: root_inc,
                 dependencies: [attach_dep, nbd_alone_dep, testlib_dep, dep_check])
test('attach-discovery', exe, suite: 'unit', timeout: 120)
exe = executable('attach_direct_test', 'direct_test.c', '../nbd/fake_volume.c', '../tls/bench.c', include_directories: root_inc,
                 dependencies: [attach_helper_dep, testlib_dep, dep_check])
test('attach-direct', exe, suite: 'unit', timeout: 120)
exe = executable('attach_attachment_test', 'attachment_test.c', include_directories: root_inc, dependencies: [attach_helper_dep, dep_check])
test('attach-attachment', exe, suite: 'unit')
exe = executable('attach_device_test', 'device_test.c', include_directories: root_inc, dependencies: [attach_helper_dep, dep_check])
test('attach-device', exe, suite: 'unit')
exe = executable('attach_genl_test', 'genl_test.c', include_directories: root_inc, dependencies: [attach_helper_dep, dep_check])
test('attach-genl', exe, suite: 'unit')
