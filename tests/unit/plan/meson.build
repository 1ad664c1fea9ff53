# SPDX-License-Identifier: Apache-2.0
test('plan', executable('plan_test', 'plan_test.c', dependencies: [plan_dep, quorum_dep, dep_check]), suite: 'unit', timeout: 60)
