# SPDX-License-Identifier: Apache-2.0
base_sources = files(
  'allow.c',
  'assert.c',
  'buf.c',
  'checksum.c',
  'counters.c',
  'calendar.c', 'crc.c',
  'duplicate.c',
  'err.c',
  'heap.c',
  'hist.c',
  'log.c',
  'loss.c',
  'memory.c',
  'op.c',
  'pack.c',
  'pack_stream.c',
  'placeholder.c',
  'quantity.c',
  'rate_hours.c', 'size.c',
  'shell_word.c',
  'suggest.c',
  'utf8.c',
  'uuid.c',
)
xxh3_avx2 = []
if host_machine.cpu_family() == 'x86_64'
  xxh3_avx2 = static_library('ts_xxh3_avx2', 'xxh3_avx2.c', include_directories: root_inc, dependencies: dep_xxhash,
                             implicit_include_directories: false, # our assert.h would hide the system's
                             c_args: ['-mavx2', '-mno-avx512f', '-O2', '-fno-sanitize=all'])
endif
base_lib = static_library('ts_base', base_sources, include_directories: root_inc, link_whole: xxh3_avx2,
                          dependencies: [dep_isal, dep_jansson, dep_xxhash, dep_zstd])
base_dep = declare_dependency(link_with: base_lib, include_directories: root_inc, dependencies: [dep_isal, dep_jansson, dep_xxhash, dep_zstd])
