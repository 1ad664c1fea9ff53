# SPDX-License-Identifier: Apache-2.0
store_sources = files(
  'common/disk_depth.c', 'common/wait_set.c', 'map/map_readahead.c',
  'space/leaks.c', 'space/page_writer.c', 'space/refs.c', 'space/space.c', 'space/space_blocks.c',
  'space/space_budget.c', 'space/space_grow.c', 'space/space_names.c', 'space/space_pages.c', 'space/space_refs.c',
  'space/run_array.c', 'space/space_audit.c', 'space/space_overflow.c', 'space/table.c',
  'journal/index.c', 'journal/journal.c', 'journal/journal_chunks.c', 'journal/journal_queue.c',
  'journal/journal_recover.c', 'journal/journal_rules.c', 'journal/journal_salvage.c', 'journal/journal_segment.c', 'journal/journal_write.c',
  'journal/journal_memory.c', 'journal/record.c', 'journal/write_cache.c',
  'map/map.c', 'map/map_addresses.c', 'map/map_cache.c', 'map/map_leaf.c', 'map/map_page.c',
  'map/map_share.c', 'map/map_trim.c',
  'super/superblock.c',
  'state/audit_state.c', 'state/beside.c', 'state/crowding.c',
  'state/dormant.c', 'state/replica_list.c', 'state/replica_read_job.c', 'state/replica_store.c', 'state/requests.c',
  'state/store_parts.c', 'state/usage.c', 'state/budget.c', 'state/read_pool.c', 'state/watermark.c',
  'state/sweep.c', 'state/destage_watch.c', 'state/unreadable.c', 'state/stamps.c', 'state/checksum.c',
  'state/idle.c', 'state/pace.c', 'state/streamed_trims.c', 'state/index_budget.c', 'state/spill.c', 'space/space_scratch.c',
  'log/log_append.c', 'log/log_drain.c', 'log/log_half.c', 'log/log_load.c', 'log/shared_log.c',
  'snapshot/block_match.c', 'snapshot/copy_size.c', 'snapshot/duplicates.c',
  'snapshot/delta.c', 'snapshot/labels.c', 'snapshot/names.c', 'snapshot/past_state.c', 'snapshot/replica_anchor.c',
  'snapshot/replica_history.c', 'snapshot/replica_keep.c', 'snapshot/replica_mark.c', 'snapshot/replica_snap.c',
  'snapshot/release_size.c',
  'snapshot/snapshot.c', 'snapshot/snapshot_catalog.c', 'snapshot/snapshot_owned.c', 'snapshot/volume_create.c',
  'snapshot/snapshot_index.c', 'snapshot/snapshot_limit.c', 'snapshot/snapshot_roots.c', 'snapshot/snapshot_slots.c',
  'repair/repair.c',
  'replica/admission.c', 'replica/charges.c', 'replica/page_charge.c', 'replica/digest.c', 'replica/extents.c', 'replica/import.c', 'replica/journal_pool.c', 'replica/journal_turn.c',
  'replica/journal_pinned.c',
  'replica/journal_run.c', 'replica/replica.c', 'replica/replica_branch.c', 'replica/replica_commit.c',
  'replica/replica_compare.c', 'replica/replica_journal_read.c', 'replica/replica_life.c', 'replica/replica_moment.c',
  'replica/replica_read.c', 'replica/replica_root.c', 'replica/runs.c', 'replica/shelve.c', 'replica/stage.c',
  'replica/donors.c', 'replica/import_share.c',
  'checkpoint/checkpoint.c', 'checkpoint/label_table.c', 'checkpoint/root_codec.c', 'checkpoint/snapshot_table.c',
  'checkpoint/limits.c', 'checkpoint/root_cache.c', 'checkpoint/snapshot_load.c', 'checkpoint/table_assign.c', 'checkpoint/table_capture.c',
  'scrub/audit.c', 'scrub/tree_walk.c', 'scrub/scrub.c', 'scrub/scrub_data.c', 'scrub/scrub_order.c', 'scrub/twins.c',
  'destage/backlog.c', 'destage/fold.c', 'destage/fold_batch.c', 'destage/fold_batch_io.c', 'destage/merge.c', 'destage/pack.c', 'destage/past.c',
  'core/format.c', 'core/grow.c', 'core/open.c', 'core/stall.c', 'core/store.c',
  'core/discard.c', 'core/floors.c', 'space/space_idle.c',
  'fsck/check.c', 'fsck/check_digest.c', 'fsck/check_leaf.c', 'fsck/check_repair.c',
  'fsck/inspect.c', 'fsck/inspect_print.c', 'fsck/inspect_walk.c',
)
if store_sources.length() > 0
  store_lib = static_library('ts_store', store_sources, include_directories: root_inc, dependencies: [base_dep, proto_dep, sched_dep])
  store_dep = declare_dependency(link_with: store_lib, include_directories: root_inc, dependencies: [base_dep, proto_dep, sched_dep])
else
  store_dep = declare_dependency(include_directories: root_inc, dependencies: [base_dep, proto_dep, sched_dep])
endif
