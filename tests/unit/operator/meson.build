# SPDX-License-Identifier: Apache-2.0
test('operator-growth', executable('operator_growth_test', 'growth_test.c', files('../../../tools/cmd/operator/growth.c'),
                                   c_args: admin_c_args, dependencies: [kube_dep, dep_check]),
     suite: 'unit')
