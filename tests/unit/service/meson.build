# SPDX-License-Identifier: Apache-2.0
test('service-verdict', executable('verdict_test', 'verdict_test.c', c_args: admin_c_args, include_directories: root_inc,
                                   dependencies: [service_decide_dep, base_dep, dep_check]), suite: 'unit')
test('service-units', executable('units_test', 'units_test.c', c_args: admin_c_args, include_directories: root_inc,
                                 dependencies: [service_dep, dep_check]), suite: 'unit')
