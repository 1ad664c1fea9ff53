# SPDX-License-Identifier: Apache-2.0
common_deps = [client_dep, option_dep, config_dep, dep_jansson, dep_ssl, dep_yaml]
common_lib = static_library('ts_common',
  files('child.c', 'csi_config.c', 'double_failure.c', 'envelope.c', 'hooked_snapshot.c', 'jobs.c', 'region.c', 'site_cache.c', 'rehearsal.c',
        'shared_names.c', 'storage_class.c', 'util.c', 'yaml_file.c'),
  c_args: admin_c_args + ['-Wno-write-strings'] + cc.get_supported_arguments('-Wno-incompatible-pointer-types-discards-qualifiers'),
  include_directories: root_inc, dependencies: common_deps)
common_dep = declare_dependency(link_with: common_lib, include_directories: root_inc, dependencies: common_deps)
