# SPDX-License-Identifier: Apache-2.0
# The simulated world; unit tests use it through fakes.h: add testlib_dep to their dependencies.
testlib_sources = files(
  'fakes.c',
  '../sim/sim_disk.c',
  '../sim/sim_net.c',
  '../sim/sim_pages.c',
  '../sim/verdict.c',
  '../sim/world.c',
)
testlib_lib = static_library('ts_testlib', testlib_sources, include_directories: root_inc,
                             dependencies: [base_dep], build_by_default: false)
testlib_dep = declare_dependency(link_with: testlib_lib, include_directories: root_inc, dependencies: [base_dep])
test('sim-verdict', executable('verdict_test', '../sim/verdict_test.c', dependencies: [testlib_dep]), suite: 'unit')

alloc_fault_lib = static_library('ts_alloc_fault', 'alloc_fault.c', include_directories: root_inc,
                                 build_by_default: false)
alloc_fault_dep = declare_dependency(link_with: alloc_fault_lib, include_directories: root_inc,
                                     link_args: ['-Wl,--wrap=malloc', '-Wl,--wrap=calloc', '-Wl,--wrap=realloc',
                                                 '-Wl,--wrap=aligned_alloc'])

mark_lib = static_library('ts_mark', 'mark.c', 'one_case.c', 'test_main.c', include_directories: root_inc, dependencies: [dep_check],
                          build_by_default: false)
dep_check = declare_dependency(dependencies: dep_check, link_with: mark_lib, include_directories: root_inc,
                               link_args: '-Wl,--wrap=_mark_point,--wrap=_tcase_add_test')
