# SPDX-License-Identifier: Apache-2.0
admin_c_args = ['-Wno-cast-qual'] # protoc-c's initializers cast away const
admin_proto_sources = files('arena.c', 'codes.c', 'command_table.c', 'frame.c')
admin_proto_lib = static_library('ts_admin_proto', admin_proto_sources, c_args: admin_c_args, dependencies: [base_dep, admin_pb_dep])
admin_proto_dep = declare_dependency(link_with: admin_proto_lib, dependencies: [base_dep, admin_pb_dep])
