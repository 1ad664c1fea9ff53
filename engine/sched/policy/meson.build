# SPDX-License-Identifier: Apache-2.0
policy_sources = files(
  'bucket.c', 'bypass.c', 'catchup.c', 'commit_delay.c', 'disk_health.c', 'health.c', 'hours.c', 'ship.c', 'slow.c',
  'rounds.c', 'starvation.c', 'transfer.c', 'uplink.c',
)
if policy_sources.length() > 0
  policy_lib = static_library('ts_policy', policy_sources, include_directories: root_inc, dependencies: [base_dep])
  policy_dep = declare_dependency(link_with: policy_lib, include_directories: root_inc, dependencies: [base_dep])
else
  policy_dep = declare_dependency(include_directories: root_inc, dependencies: [base_dep])
endif
