# SPDX-License-Identifier: Apache-2.0
operator_exe = executable('twinshore-operator',
  files('admin.c', 'budget.c', 'certificates.c', 'events.c', 'main.c', 'membership.c', 'memory_file.c', 'objects.c',
        'readiness.c', 'roster.c', 'startup.c', 'workloads.c'),
  c_args: admin_c_args, install: true, install_dir: get_option('sbindir'), dependencies: [kube_dep, config_dep, tls_dep])
