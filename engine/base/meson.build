# SPDX-License-Identifier: Apache-2.0
base_sources = files(
  'allow.c',
  'assert.c',
  'buf.c',
  'checksum.c',
  'counters.c',
  'crc.c',
  'duplicate.c',
  'err.c',
  'heap.c',
  'hist.c',
  'log.c',
  'loss.c',
  'memory.c',
  'op.c',
  'pack.c',
  'placeholder.c',
  'quantity.c',
  'size.c',
  'suggest.c',
  'utf8.c',
  'uuid.c',
)
base_lib = static_library('ts_base', base_sources, include_directories: root_inc, c_args: xxhash_args,
                          dependencies: [dep_isal, dep_jansson, dep_xxhash, dep_zstd])
base_dep = declare_dependency(link_with: base_lib, include_directories: root_inc, dependencies: [dep_isal, dep_jansson, dep_xxhash, dep_zstd])
