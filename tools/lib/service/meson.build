# SPDX-License-Identifier: Apache-2.0
# The decisions do no I/O, and the simulator links them alone.
service_decide_lib = static_library('ts_service_decide', 'backoff.c', 'decide.c', 'verdict.c', include_directories: root_inc,
                                    dependencies: [admin_pb_dep])
service_decide_dep = declare_dependency(link_with: service_decide_lib, dependencies: [admin_pb_dep])
service_deps = [service_decide_dep, common_dep, attach_helper_dep, proto_dep, dep_mount,
                dependency('expat', include_type: 'system')]
service_lib = static_library('ts_service',
  files('address.c', 'definition.c', 'evict.c', 'guest_state.c', 'health_port.c', 'install.c', 'migration.c', 'monitor.c',
        'primary.c', 'resources.c', 'runner.c', 'task.c', 'units.c'),
  c_args: admin_c_args, include_directories: root_inc, dependencies: service_deps)
service_dep = declare_dependency(link_with: service_lib, dependencies: service_deps)
