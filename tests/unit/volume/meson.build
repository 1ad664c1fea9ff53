# SPDX-License-Identifier: Apache-2.0
test('volume-gate',
     executable('volume_gate_test', 'gate_test.c', dependencies: [volume_dep, testlib_dep, dep_check]),
     suite: 'unit', timeout: 60)
test('volume-volume',
     executable('volume_volume_test', 'volume_test.c', 'volume_bench.c',
                dependencies: [volume_dep, testlib_dep, dep_check]),
     suite: 'unit', timeout: 120)
test('volume-batch',
     executable('volume_batch_test', 'batch_test.c', 'volume_bench.c',
                dependencies: [volume_dep, testlib_dep, dep_check]),
     suite: 'unit', timeout: 120)
test('volume-space-wait',
     executable('volume_space_wait_test', 'space_wait_test.c', 'volume_bench.c',
                dependencies: [volume_dep, testlib_dep, dep_check]),
     suite: 'unit', timeout: 120)
test('volume-extents',
     executable('volume_extents_test', 'extents_test.c', 'volume_bench.c',
                dependencies: [volume_dep, testlib_dep, dep_check]),
     suite: 'unit', timeout: 120)
test('volume-options',
     executable('volume_options_test', 'options_test.c', 'volume_bench.c',
                dependencies: [volume_dep, testlib_dep, dep_check]),
     suite: 'unit', timeout: 120)
test('volume-snapshot',
     executable('volume_snapshot_test', 'snapshot_test.c', 'volume_bench.c',
                dependencies: [volume_dep, testlib_dep, dep_check]),
     suite: 'unit', timeout: 120)
test('volume-earlier',
     executable('volume_earlier_test', 'earlier_test.c', dependencies: [volume_dep, testlib_dep, dep_check]),
     suite: 'unit', timeout: 60)
test('volume-lag',
     executable('volume_lag_test', 'lag_test.c', dependencies: [volume_dep, testlib_dep, dep_check]),
     suite: 'unit', timeout: 60)
test('volume-verify',
     executable('volume_verify_test', 'verify_test.c', 'volume_bench.c',
                dependencies: [volume_dep, testlib_dep, dep_check]),
     suite: 'unit', timeout: 120)
test('volume-objects',
     executable('volume_objects_test', 'objects_test.c', 'volume_bench.c', '../store/check_bench.c',
                dependencies: [volume_dep, testlib_dep, dep_check]),
     suite: 'unit', timeout: 240)
test('volume-dormant',
     executable('volume_dormant_test', 'dormant_test.c', 'volume_bench.c', '../store/check_bench.c',
                dependencies: [volume_dep, testlib_dep, dep_check]),
     suite: 'unit', timeout: 240)
test('volume-scrub-resume',
     executable('volume_scrub_resume_test', 'scrub_resume_test.c', 'volume_bench.c',
                dependencies: [volume_dep, testlib_dep, dep_check]),
     suite: 'unit', timeout: 240)
test('volume-store-choice',
     executable('volume_store_choice_test', 'store_choice_test.c', dependencies: [volume_dep, testlib_dep, dep_check]),
     suite: 'unit', timeout: 60)
