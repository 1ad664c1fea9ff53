# SPDX-License-Identifier: Apache-2.0
test('diagnosis-causes',
     executable('diagnosis_causes_test', 'causes_test.c', c_args: admin_c_args, dependencies: [diagnosis_dep, dep_check]),
     suite: 'unit', timeout: 120)
