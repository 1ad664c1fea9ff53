# SPDX-License-Identifier: Apache-2.0
kube_deps = [common_dep, dep_curl, dep_yaml]
kube_parsing_sources = files('document.c')
kube_metrics_sources = files('metrics_listener.c') # for the programs that link libmicrohttpd
kube_lib = static_library('ts_kube', kube_parsing_sources, files('event.c', 'kube.c', 'kubeconfig.c', 'node_taint.c', 'scope.c',
  'volume_manifest.c', 'waiting.c'),
  c_args: admin_c_args, dependencies: kube_deps)
kube_dep = declare_dependency(link_with: kube_lib, dependencies: kube_deps)
