# SPDX-License-Identifier: Apache-2.0
operator_exe = executable('twinshore-operator',
  files('admin.c', 'admission.c', 'budget.c', 'certificates.c', 'companion.c', 'cordon.c', 'events.c', 'growth.c',
        'inspection.c', 'main.c', 'manifests.c', 'membership.c', 'memory_file.c', 'objects.c', 'outage.c', 'pods.c',
        'readiness.c', 'reinstall.c', 'roster.c', 'startup.c', 'workloads.c'),
  files('backups.c', 'distant.c', 'guards.c', 'schedules.c', 'survey.c', 'warnings.c'),
  c_args: admin_c_args, install: true, install_dir: get_option('sbindir'),
  dependencies: [kube_dep, config_dep, tls_dep, crash_log_dep, dep_mount])
