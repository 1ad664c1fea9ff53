# SPDX-License-Identifier: Apache-2.0
test('option-table', executable('option_test', 'option_test.c', c_args: csi_c_args, link_with: csi_common_lib,
                                dependencies: [csi_transport_dep, repository_dep, dep_check]), suite: 'unit')
