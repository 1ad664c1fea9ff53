# SPDX-License-Identifier: Apache-2.0
test('csi-failover-rules', executable('csi_failover_rules_test', 'failover_rules_test.c', '../../../tools/cmd/csi/failover_rules.c',
                                      include_directories: root_inc, dependencies: dep_check), suite: 'unit', timeout: 60)
