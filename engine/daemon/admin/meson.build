# SPDX-License-Identifier: Apache-2.0
admin_sources = files(
  'access.c',
  'admin_server.c',
  'audit.c',
  'bridge.c',
  'budget_metrics.c',
  'carry.c',
  'channel.c',
  'clients.c',
  'store_moves.c',
  'command.c',
  'explain.c',
  'forward.c',
  'look.c',
  'members.c',
  'metrics.c',
  'metrics_manual.c',
  'object_list.c',
  'problem_metrics.c',
  'problems.c', 'recent_log.c',
  'protect.c',
  'task_health.c',
  'protect_request.c',
  'service_access.c',
  'session.c',
  'settings.c',
  'shards.c',
  'startup.c',
  'status.c',
  'status_store.c',
  'text.c',
)
# The rooms it shows are parameters: programs link admin_dep, tests link admin_alone_dep and a conductor of their own.
admin_lib = static_library('ts_admin', admin_sources, c_args: admin_c_args, include_directories: root_inc, link_with: [query_lib, event_lib, diagnosis_lib], dependencies: [option_dep, admin_proto_dep])
admin_alone_dep = declare_dependency(link_with: admin_lib, include_directories: root_inc,
                                     dependencies: [proto_dep, base_dep, policy_dep, option_dep, admin_proto_dep])
admin_dep = declare_dependency(link_with: admin_lib, include_directories: root_inc,
                               dependencies: [base_dep, proto_dep, store_dep, quorum_dep, volume_dep, nbd_dep, backup_dep, admin_proto_dep])

# The commands' handlers share their files with the code that runs them.  A test's fakes come first and replace what that code calls.
admin_with_fakes_dep = declare_dependency(dependencies: admin_dep, link_args: '-Wl,--allow-multiple-definition')
