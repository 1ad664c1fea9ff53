# SPDX-License-Identifier: Apache-2.0
certs_lib = static_library('ts_certs', files('cert_poll.c', 'certs.c'), include_directories: root_inc, dependencies: [base_dep, posix_dep, tls_dep])
certs_dep = declare_dependency(link_with: certs_lib, include_directories: root_inc, dependencies: [base_dep, posix_dep, tls_dep])
config_lib = static_library('ts_config',
                            files('config.c', 'config_access.c', 'config_check.c', 'config_diff.c', 'config_print.c', 'config_stores.c', 'config_table.c', 'config_tree.c', 'member_list.c', 'protect_path.c', 'site_files.c', 'socket_access.c', 'config_yaml.c'),
                            include_directories: root_inc, dependencies: [certs_dep, dep_yaml])
config_dep = declare_dependency(link_with: config_lib, include_directories: root_inc, dependencies: [certs_dep, dep_yaml])
site_roster_lib = static_library('ts_site_roster', files('site_roster.c'), dependencies: [config_dep, quorum_dep])
site_roster_dep = declare_dependency(link_with: site_roster_lib)
