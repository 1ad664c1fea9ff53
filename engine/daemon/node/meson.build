# SPDX-License-Identifier: Apache-2.0
node_deps = [base_dep, proto_dep, store_dep, quorum_dep, etcd_dep, repl_dep, volume_dep, nbd_dep, site_dep, admin_dep, uring_dep, tls_dep, config_dep, web_dep, settings_dep, dep_curl]
node_lib = static_library('ts_node', files('advertise.c', 'alerts.c', 'cert_watch.c', 'client_certificates.c', 'crl_guard.c', 'desk.c', 'etcd_thread.c', 'event_file.c', 'io_flusher.c', 'listen_check.c', 'log_queue.c', 'log_recent.c', 'log_stderr.c', 'memory_limit.c', 'quorum_thread.c', 'reload.c', 'reload_reply.c', 'restart_probe.c', 'seal.c', 'shard_threads.c', 'store_watch.c', 'supervisor.c', 'watchdog.c', 'webhook.c'), include_directories: root_inc,
                          dependencies: node_deps)
node_dep = declare_dependency(link_with: node_lib, include_directories: root_inc, dependencies: node_deps)

sbin = get_option('sbindir')
twinshored_exe = executable('twinshored', 'twinshored.c', 'daemon_reload.c', 'daemon_report.c', 'daemon_settings.c', 'daemon_sites.c', dependencies: [node_dep, site_roster_dep, crash_log_dep], install: true, install_dir: sbin)
witness_exe = executable('twinshore-witness', 'witness.c', dependencies: [node_dep, crash_log_dep], install: true, install_dir: sbin)
