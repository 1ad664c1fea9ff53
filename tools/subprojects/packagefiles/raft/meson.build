# SPDX-License-Identifier: Apache-2.0
# The core of the library, without its libuv backend.  The version 0 interface stays enabled as in the distributions'
# builds, because it changes the core's behavior too.
project('raft', 'c', version: '0.22.1', license: 'LGPL-3.0-only WITH LGPL-3.0-linking-exception')

# The sources include "../include/raft.h", which the directory "include" of the build satisfies.
subdir('include')

sources = []
foreach name : ['byte', 'client', 'configuration', 'convert', 'election', 'entry', 'err', 'heap', 'legacy', 'log',
                'membership', 'message', 'progress', 'raft', 'random', 'recv', 'recv_append_entries',
                'recv_append_entries_result', 'recv_install_snapshot', 'recv_request_vote', 'recv_request_vote_result',
                'recv_timeout_now', 'replication', 'restore', 'snapshot', 'state', 'timeout', 'tracing', 'trail']
  sources += 'src' / name + '.c'
endforeach

# The library was written for the defaults of older compilers.
language_args = ['-std=gnu17'] + meson.get_compiler('c').get_supported_arguments('-fzero-init-padding-bits=unions')
headers = include_directories('include', is_system: true)
raft_dep = declare_dependency(include_directories: headers, link_with: static_library(
  'raft', sources, include_directories: headers,
  c_args: language_args + ['-D_GNU_SOURCE', '-DV0_ENABLED', '-fno-strict-aliasing', '-fstack-protector-strong', '-w']))
