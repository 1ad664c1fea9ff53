# SPDX-License-Identifier: Apache-2.0
# The configuration is a library of its own: its tests and its fuzzer need no other room.
certs_lib = static_library('ts_certs', files('cert_poll.c', 'certs.c'), include_directories: root_inc, dependencies: [base_dep, uring_dep, tls_dep])
certs_dep = declare_dependency(link_with: certs_lib, include_directories: root_inc, dependencies: [base_dep, uring_dep, tls_dep])
config_lib = static_library('ts_config',
                            files('config.c', 'config_access.c', 'config_check.c', 'config_diff.c', 'config_print.c', 'config_stores.c', 'config_table.c', 'protect_path.c', 'socket_access.c', 'config_yaml.c'),
                            include_directories: root_inc, dependencies: [certs_dep, dep_yaml])
config_dep = declare_dependency(link_with: config_lib, include_directories: root_inc, dependencies: [certs_dep, dep_yaml])
site_roster_lib = static_library('ts_site_roster', files('site_roster.c'), dependencies: [config_dep, quorum_dep])
site_roster_dep = declare_dependency(link_with: site_roster_lib)

subdir('web')
node_deps = [base_dep, proto_dep, store_dep, quorum_dep, etcd_dep, repl_dep, volume_dep, nbd_dep, site_dep, admin_dep, uring_dep, tls_dep, config_dep, dep_microhttpd, dep_curl]
node_lib = static_library('ts_node', web_files, files('advertise.c', 'cert_watch.c', 'dashboard.c', 'dashboard_cluster.c', 'dashboard_history.c', 'dashboard_objects.c', 'desk.c', 'etcd_thread.c', 'event_file.c', 'event_json.c', 'http_routes.c', 'http_server.c', 'io_flusher.c', 'listen_check.c', 'log_memory.c', 'log_queue.c', 'log_stderr.c', 'page_links.c', 'quorum_thread.c', 'reload.c', 'reload_reply.c', 'seal.c', 'shard_threads.c', 'supervisor.c', 'ticker.c', 'watchdog.c', 'webhook.c'), include_directories: root_inc,
                          dependencies: node_deps)
node_dep = declare_dependency(link_with: node_lib, include_directories: root_inc, dependencies: node_deps)

sbin = get_option('sbindir')
twinshored_exe = executable('twinshored', 'twinshored.c', 'daemon_reload.c', 'daemon_sites.c', dependencies: [node_dep, site_roster_dep], install: true, install_dir: sbin)
witness_exe = executable('twinshore-witness', 'witness.c', dependencies: [node_dep], install: true, install_dir: sbin)
