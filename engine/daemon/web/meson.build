# SPDX-License-Identifier: Apache-2.0
subdir('page')
web_deps = [admin_dep, config_dep, uring_dep, dep_jansson, dep_microhttpd]
web_lib = static_library('ts_web', web_files,
  files('dashboard.c', 'dashboard_cluster.c', 'dashboard_history.c', 'dashboard_objects.c',
        'dashboard_reports.c', 'event_json.c', 'http_routes.c', 'http_server.c', 'page_links.c'),
  c_args: admin_c_args, dependencies: web_deps)
web_dep = declare_dependency(link_with: web_lib, dependencies: web_deps)
