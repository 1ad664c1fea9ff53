# SPDX-License-Identifier: Apache-2.0
backup_sources = files(
  'archive_base.c',
  'archive_read.c',
  'archive_space.c',
  'archive_resume.c',
  'archive_slots.c',
  'archive_write.c',
)
backup_deps = [base_dep, proto_dep, store_dep, volume_dep]
backup_lib = static_library('ts_backup', backup_sources, include_directories: root_inc, dependencies: backup_deps)
backup_dep = declare_dependency(link_with: backup_lib, include_directories: root_inc, dependencies: backup_deps)
