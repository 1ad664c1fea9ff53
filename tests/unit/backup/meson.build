# SPDX-License-Identifier: Apache-2.0
test('backup-archive',
     executable('backup_archive_test', 'archive_test.c', '../store/check_bench.c', '../volume/volume_bench.c',
                dependencies: [backup_dep, testlib_dep, dep_check]),
     suite: 'unit', timeout: 240)
