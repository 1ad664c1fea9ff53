# SPDX-License-Identifier: Apache-2.0
# With sanitizers a fault is tried at some places only (every.h); the gcc build tries all of them.
fault_env = ['MALLOC_PERTURB_=0']
if get_option('b_sanitize') != 'none'
  fault_env += 'TS_FAULT_EVERY=7'
endif
test('fault-journal-crash',
     executable('journal_crash_test', 'journal_crash_test.c', dependencies: [journal_bench_dep]),
     suite: 'fault', timeout: 240)
test('fault-journal-writes',
     executable('journal_writes_test', 'journal_writes_test.c', dependencies: [journal_bench_dep]),
     env: fault_env, suite: 'fault', timeout: 240)
test('fault-store-fail',
     executable('store_fail_test', 'store_fail_test.c', dependencies: [store_bench_dep]),
     suite: 'fault', timeout: 400)
test('fault-shared-log',
     executable('shared_log_test', 'shared_log_test.c', dependencies: [store_bench_dep]),
     env: fault_env, suite: 'fault', timeout: 600)
test('fault-store-crash',
     executable('store_crash_test', 'store_crash_test.c', dependencies: [store_bench_dep]),
     env: fault_env, suite: ['fault', 'ci'], timeout: 600, priority: 5)
test('fault-store-rot',
     executable('store_rot_test', 'store_rot_test.c', dependencies: [store_bench_dep]),
     env: fault_env, suite: ['fault', 'ci'], timeout: 400, priority: 5)
# Length 2 takes a quarter of an hour with sanitizers: there it is length 1, and tools/test --full runs both builds.
sequences_env = ['MALLOC_PERTURB_=0']
if get_option('b_sanitize') != 'none'
  sequences_env += 'TS_FAULT_LENGTH=1'
endif
store_sequences = executable('store_sequences_test', 'store_sequences_test.c', dependencies: [store_bench_dep])
# By far the longest, so in two parts, and begun first: both cores are busy to the end.
foreach part : ['1/2', '2/2']
  test('fault-store-sequences-' + part.split('/')[0], store_sequences, args: ['--part', part],
       env: sequences_env, suite: ['fault', 'ci'], timeout: 900, priority: 10)
endforeach
# Nine hundred stores of 96 MiB: filling each with a pattern at malloc would be most of its work.
test('fault-snapshot-crash',
     executable('snapshot_crash_test', 'snapshot_crash_test.c', dependencies: [store_bench_dep]),
     env: fault_env, suite: 'fault', timeout: 600)
chunks_image = custom_target(input: '../images/v1/shared_chunks.xz', output: 'shared_chunks', capture: true,
                             command: ['xz', '--decompress', '--stdout', '@INPUT@'], build_by_default: true)
test('fault-space-crash',
     executable('space_crash_test', 'space_crash_test.c', dependencies: [store_bench_dep]),
     args: [chunks_image], env: fault_env, suite: 'fault', timeout: 600)
