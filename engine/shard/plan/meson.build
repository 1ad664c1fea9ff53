# SPDX-License-Identifier: Apache-2.0
plan_lib = static_library('ts_plan', files('locality.c', 'peers.c', 'place.c', 'rebalance.c', 'relocation.c', 'release.c', 'salvage.c', 'stop.c', 'words.c'),
                          include_directories: root_inc, dependencies: [base_dep])
plan_dep = declare_dependency(link_with: plan_lib, include_directories: root_inc, dependencies: [base_dep])
