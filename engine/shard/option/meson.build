# SPDX-License-Identifier: Apache-2.0
option_sources = files('message.c', 'option.c')
option_lib = static_library('ts_option', option_sources, c_args: ['-Wno-cast-qual'], dependencies: [base_dep, admin_pb_dep])
option_dep = declare_dependency(link_with: option_lib, dependencies: [base_dep, admin_pb_dep])
