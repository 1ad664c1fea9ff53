# SPDX-License-Identifier: Apache-2.0
test('app-objects', executable('app_objects_test', 'objects_test.c', c_args: admin_c_args, dependencies: [app_dep, dep_check]),
     suite: 'unit', timeout: 300)
test('app-rules', executable('app_rules_test', 'rules_test.c', c_args: admin_c_args, dependencies: [app_dep, dep_check]),
     suite: 'unit', timeout: 300)
test('app-answers', executable('app_answers_test', 'answers_test.c', c_args: admin_c_args, dependencies: [app_dep, dep_check],
                               link_args: ['-Wl,--wrap=site_ask', '-Wl,--wrap=cluster_locate']),
     suite: 'unit', timeout: 300)
