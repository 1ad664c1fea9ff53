# SPDX-License-Identifier: Apache-2.0
test('tools-common', executable('common_test', 'common_test.c', c_args: admin_c_args, dependencies: [common_dep, dep_check]),
     suite: 'unit', timeout: 300)
