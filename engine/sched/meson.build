# SPDX-License-Identifier: Apache-2.0
sched_lib = static_library('ts_sched', 'admission.c', 'budget.c', 'contention.c', 'destage.c', 'jobs.c', 'queue.c', 'return_path.c',
                           'share.c', 'stream.c', 'window.c',
                           include_directories: root_inc, dependencies: base_dep)
sched_dep = declare_dependency(link_with: sched_lib, include_directories: root_inc, dependencies: base_dep)
