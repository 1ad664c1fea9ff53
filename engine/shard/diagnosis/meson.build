# SPDX-License-Identifier: Apache-2.0
diagnosis_lib = static_library('ts_diagnosis', files('cluster.c', 'diagnosis.c', 'forecast.c', 'group.c', 'outage.c', 'site.c'), c_args: '-Wno-cast-qual',
                               include_directories: root_inc, dependencies: [base_dep, admin_pb_dep])
diagnosis_dep = declare_dependency(link_with: diagnosis_lib, include_directories: root_inc, dependencies: [base_dep, admin_pb_dep])
