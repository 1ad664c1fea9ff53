# SPDX-License-Identifier: Apache-2.0
controller_sources = files(
  'cluster_admit.c', 'cluster_control.c', 'cluster_release.c', 'cluster_report.c', 'cluster_summary.c', 'copy_search.c',
  'copy_choice.c', 'copy_progress.c', 'salvage.c', 'site_links.c', 'unreliable.c', 'group_recovery.c', 'locality.c',
  'loss_notice.c',
)
