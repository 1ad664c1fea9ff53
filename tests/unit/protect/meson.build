# SPDX-License-Identifier: Apache-2.0
test('policy-year', executable('policy_year_test', 'year_test.c', c_args: admin_c_args, dependencies: [scheduler_dep, dep_check]),
     suite: 'unit', timeout: 300)
test('backup-lineage', executable('lineage_test', 'lineage_test.c', c_args: admin_c_args, dependencies: [scheduler_dep, dep_check]),
     suite: 'unit')
test('retention-rule', executable('retention_rule_test', 'retention_test.c', c_args: admin_c_args, dependencies: [scheduler_dep, dep_check]),
     suite: 'unit')
