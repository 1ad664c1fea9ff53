# SPDX-License-Identifier: Apache-2.0
test('option-table', executable('option_test', 'option_test.c', c_args: admin_c_args, dependencies: [common_dep, dep_check]), suite: 'unit')
