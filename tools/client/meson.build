# SPDX-License-Identifier: Apache-2.0
client_sources = files('client.c', 'connection.c', 'error.c')
client_lib = static_library('ts_client', client_sources, c_args: admin_c_args, include_directories: root_inc,
                            dependencies: [admin_alone_dep, certs_dep])
client_dep = declare_dependency(link_with: client_lib, include_directories: root_inc,
                                dependencies: [admin_alone_dep, certs_dep])
