# SPDX-License-Identifier: Apache-2.0
settings_deps = [config_dep, uring_dep, admin_pb_dep]
settings_lib = static_library('ts_settings', files('allow_list.c', 'setting_files.c', 'setting_set.c', 'site_settings.c'),
                              c_args: admin_c_args, include_directories: root_inc, dependencies: settings_deps)
settings_dep = declare_dependency(link_with: settings_lib, dependencies: settings_deps)
