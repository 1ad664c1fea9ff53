# SPDX-License-Identifier: Apache-2.0
test('setting-set', executable('setting_set_test', 'setting_set_test.c', c_args: admin_c_args, dependencies: [settings_dep, dep_check]), suite: 'unit')
