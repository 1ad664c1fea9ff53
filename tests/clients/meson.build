# SPDX-License-Identifier: Apache-2.0
# nbd_mem: the NBD server over volumes in memory; run tests/clients/nbd_matrix against it, or the daemon.
nbd_mem_exe = executable('nbd_mem', 'nbd_mem.c', '../unit/nbd/fake_volume.c', include_directories: root_inc,
                         dependencies: [nbd_alone_dep, uring_dep], build_by_default: false)
test('nbd-clients', find_program('nbd_matrix'), args: ['--mem', nbd_mem_exe], suite: ['clients', 'ci'], timeout: 600)
