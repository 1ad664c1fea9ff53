# SPDX-License-Identifier: Apache-2.0
store_sources = files(
  'space/page_writer.c', 'space/refs.c', 'space/space.c', 'space/space_blocks.c', 'space/space_budget.c',
  'space/space_grow.c', 'space/space_names.c', 'space/space_pages.c', 'space/space_refs.c', 'space/table.c',
  'journal/index.c', 'journal/journal.c', 'journal/journal_chunks.c', 'journal/journal_queue.c',
  'journal/journal_recover.c', 'journal/journal_rules.c', 'journal/journal_segment.c', 'journal/journal_write.c',
  'journal/record.c', 'journal/write_cache.c',
  'map/map.c', 'map/map_addresses.c', 'map/map_cache.c', 'map/map_leaf.c', 'map/map_page.c',
  'replica/extents.c', 'replica/import.c', 'replica/journal_pool.c', 'replica/journal_run.c', 'replica/label_table.c',
  'replica/labels.c', 'replica/replica.c', 'replica/replica_commit.c', 'replica/replica_compare.c',
  'replica/replica_journal_read.c', 'replica/replica_life.c', 'replica/replica_read.c', 'replica/replica_read_job.c',
  'replica/replica_root.c', 'replica/replica_store.c', 'replica/runs.c', 'replica/stage.c', 'replica/volume_create.c',
  'snapshot/delta.c', 'snapshot/digest.c', 'snapshot/past.c', 'snapshot/replica_anchor.c', 'snapshot/replica_branch.c',
  'snapshot/replica_history.c', 'snapshot/replica_keep.c', 'snapshot/replica_mark.c', 'snapshot/replica_moment.c',
  'snapshot/replica_snap.c', 'snapshot/shelve.c', 'snapshot/snapshot.c', 'snapshot/snapshot_catalog.c',
  'snapshot/snapshot_owned.c', 'snapshot/snapshot_table.c',
  'checkpoint/checkpoint.c', 'checkpoint/root_codec.c', 'checkpoint/superblock.c',
  'destage/beside.c', 'destage/fold.c', 'destage/fold_batch.c', 'destage/fold_batch_io.c', 'destage/merge.c',
  'scrub/repair.c', 'scrub/scrub.c', 'scrub/twins.c',
  'core/admission.c', 'core/format.c', 'core/grow.c', 'core/open.c', 'core/stall.c', 'core/store.c', 'core/usage.c',
  'fsck/check.c', 'fsck/check_digest.c', 'fsck/check_leaf.c', 'fsck/check_repair.c', 'fsck/check_suspect.c',
  'fsck/inspect.c', 'fsck/inspect_print.c', 'fsck/inspect_walk.c',
)
if store_sources.length() > 0
  store_lib = static_library('ts_store', store_sources, include_directories: root_inc, dependencies: [base_dep, proto_dep])
  store_dep = declare_dependency(link_with: store_lib, include_directories: root_inc, dependencies: [base_dep, proto_dep])
else
  store_dep = declare_dependency(include_directories: root_inc, dependencies: [base_dep, proto_dep])
endif
