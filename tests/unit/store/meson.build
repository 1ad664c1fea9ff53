# SPDX-License-Identifier: Apache-2.0
# What many tests of stores share: a store with a model beside it, its check, its snapshots, its stages.
store_bench_lib = static_library('ts_store_bench', 'check_bench.c', 'replica_bench.c', 'snapshot_bench.c', 'stage_bench.c',
                                 'scatter_bench.c',
                                 dependencies: [testlib_dep, store_dep, dep_check], build_by_default: false)
store_bench_dep = declare_dependency(link_with: store_bench_lib, dependencies: [testlib_dep, store_dep, dep_check])
# The journal over stubs of space and store: its sources, not the library, so that no symbol is twice.
journal_bench_lib = static_library('ts_journal_bench', 'journal_bench.c', '../../../engine/store/journal/journal.c',
                                   '../../../engine/store/journal/journal_chunks.c', '../../../engine/store/journal/journal_queue.c',
                                   '../../../engine/store/journal/journal_recover.c', '../../../engine/store/journal/journal_rules.c',
                                   '../../../engine/store/journal/journal_write.c', '../../../engine/store/journal/record.c',
                                   '../../../engine/store/journal/journal_segment.c', '../../../engine/store/journal/journal_salvage.c',
                                   dependencies: [testlib_dep, proto_dep, sched_dep, dep_check], build_by_default: false)
journal_bench_dep = declare_dependency(link_with: journal_bench_lib, dependencies: [testlib_dep, proto_dep, sched_dep, dep_check])
foreach name : ['journal', 'journal_chunks']
  test('store-' + name.replace('_', '-'),
       executable('store_' + name + '_test', name + '_test.c', dependencies: [journal_bench_dep]),
       suite: 'unit', timeout: 240)
endforeach
foreach name : ['map', 'share']
  test('store-' + name,
       executable('store_' + name + '_test', name + '_test.c', 'map_bench.c',
                  dependencies: [testlib_dep, store_dep, dep_check]),
       suite: 'unit', timeout: 120)
endforeach
foreach name : ['beside', 'catalog', 'check', 'check_repair', 'checkpoint', 'delta', 'fold', 'grow', 'history', 'index', 'past', 'record',
                'budget', 'group_memory', 'repair', 'replica', 'runs', 'scrub', 'snapshot', 'space', 'stage_own', 'store', 'superblock',
                'snapshot_table', 'twins', 'watermark', 'sweep', 'fill', 'pinned', 'scale', 'write_cache', 'spill', 'aging', 'trim',
                'limits']
  test('store-' + name.replace('_', '-'),
       executable('store_' + name + '_test', name + '_test.c', dependencies: [store_bench_dep]),
       suite: name == 'store' ? ['unit', 'long'] : 'unit', timeout: 240)
endforeach
test('store-layers', files('layers_test.py'), args: [files('../../../engine/LAYERS'), store_lib], suite: 'unit')
