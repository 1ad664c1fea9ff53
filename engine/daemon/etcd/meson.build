# SPDX-License-Identifier: Apache-2.0
etcd_deps = [base_dep, proto_dep, quorum_dep, posix_dep, dep_curl, dep_jansson, dep_ssl]
etcd_lib = static_library('ts_etcd', files('base64.c', 'http.c', 'keeper.c', 'keeper_ask.c', 'keeper_ended.c', 'keeper_probe.c', 'keeper_index.c', 'keeper_read.c', 'keeper_roster.c', 'value.c', 'wire.c'),
                          include_directories: root_inc, dependencies: etcd_deps)
etcd_dep = declare_dependency(link_with: etcd_lib, include_directories: root_inc, dependencies: etcd_deps)
