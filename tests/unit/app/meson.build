# SPDX-License-Identifier: Apache-2.0
test('app-rules', executable('app_rules_test', 'rules_test.c', c_args: admin_c_args, dependencies: [app_dep, dep_check]),
     suite: 'unit', timeout: 300)
