# SPDX-License-Identifier: Apache-2.0
site_sources = files('acceptor.c', 'directory.c', 'disk_probe.c', 'exchange.c', 'move.c', 'move_cleanup.c', 'move_plan.c',
                     'nbd_front.c', 'placement.c', 'shard.c', 'shard_set.c', 'site.c', 'store_job.c', 'store_rebuild.c',
                     'store_reopen.c')
site_lib = static_library('ts_site', site_sources, include_directories: root_inc, dependencies: [volume_dep, nbd_dep])
site_dep = declare_dependency(link_with: site_lib, dependencies: [volume_dep, nbd_dep])
