# SPDX-License-Identifier: Apache-2.0
aio_lib = static_library('ts_aio', 'files.c', 'ring.c', include_directories: root_inc,
                         dependencies: [base_dep, dep_aio, dep_uring, dep_threads])
aio_dep = declare_dependency(link_with: aio_lib, include_directories: root_inc,
                             dependencies: [base_dep, dep_aio, dep_uring, dep_threads])
