# SPDX-License-Identifier: Apache-2.0
# The sources under test are instrumented; the engine's libraries supply whatever else they call.
# Run: nbd_server_fuzz -max_len=4096 CORPUS
fuzz_args = ['-fsanitize=fuzzer,address,undefined', '-fno-sanitize-recover=all', '-DTS_SLOW_ASSERTS']
fuzz_base = static_library('ts_fuzz_base', base_sources, link_whole: xxh3_avx2, include_directories: root_inc, dependencies: [dep_isal, dep_jansson, dep_xxhash, dep_zstd],
                           c_args: fuzz_args)
fuzz_nbd = static_library('ts_fuzz_nbd', '../unit/nbd/fake_volume.c', nbd_sources, include_directories: root_inc,
                          dependencies: [dep_isal, dep_jansson, dep_xxhash, dep_zstd], c_args: fuzz_args)
foreach name : ['nbd_handshake_fuzz', 'nbd_server_fuzz']
  executable(name, name + '.c', link_with: [fuzz_nbd, fuzz_base],
             include_directories: root_inc, dependencies: proto_dep, c_args: fuzz_args, link_args: fuzz_args,
             build_by_default: true)
endforeach
fuzz_extension = files('../../proto/labels.c', '../../proto/record_extension.c', '../../proto/volume_options.c')
executable('labels_fuzz', 'labels_fuzz.c', fuzz_extension,
           files('../../proto/label_terms.c', '../../proto/record.c', '../../proto/record_snap.c'), link_with: fuzz_base,
           include_directories: root_inc, dependencies: proto_dep, c_args: fuzz_args, link_args: fuzz_args,
           build_by_default: true)
executable('journal_fuzz', 'journal_fuzz.c', fuzz_extension,
           files('../../proto/record.c', '../../proto/record_place.c', '../../proto/record_snap.c',
                 '../../proto/segment.c'), link_with: fuzz_base,
           include_directories: root_inc, dependencies: proto_dep, c_args: fuzz_args, link_args: fuzz_args,
           build_by_default: true)
executable('archive_fuzz', 'archive_fuzz.c', fuzz_extension, files('../../proto/archive.c', '../../proto/record.c', '../../proto/record_snap.c'), link_with: fuzz_base,
           include_directories: root_inc, dependencies: proto_dep, c_args: fuzz_args, link_args: fuzz_args,
           build_by_default: true)
executable('repl_fuzz', 'repl_fuzz.c', files('../../proto/repl.c', '../../proto/block_version.c', '../../proto/volume_options.c', '../../engine/repl/link.c'), link_with: fuzz_base,
           include_directories: root_inc, dependencies: proto_dep, c_args: fuzz_args, link_args: fuzz_args,
           build_by_default: true)
fuzz_tables = files('../../engine/quorum/fsm/fsm_table.c', '../../engine/quorum/fsm/roster.c')
executable('quorum_fuzz', 'quorum_fuzz.c', fuzz_tables,
           files('../../proto/quorum.c', '../../engine/quorum/raft/consensus.c', '../../engine/quorum/raft/consensus_members.c',
                 '../../engine/quorum/raft/raft_conf.c', '../../engine/quorum/fsm/fsm.c',
                 '../../engine/quorum/fsm/heads.c', '../../engine/quorum/member/member_seats.c', '../../engine/quorum/member/member_summary.c',
                 '../../engine/quorum/fsm/fsm_codec.c', '../../engine/quorum/raft/memlog.c'), link_with: fuzz_base,
           include_directories: root_inc, dependencies: quorum_dep, c_args: fuzz_args, link_args: fuzz_args,
           build_by_default: true)
executable('etcd_fuzz', 'etcd_fuzz.c', fuzz_tables,
           files('../../engine/daemon/etcd/base64.c', '../../engine/daemon/etcd/value.c', '../../engine/daemon/etcd/wire.c',
                 '../../engine/quorum/fsm/fsm.c', '../../engine/quorum/fsm/fsm_codec.c'), link_with: fuzz_base,
           include_directories: root_inc, dependencies: etcd_dep, c_args: fuzz_args, link_args: fuzz_args,
           build_by_default: true)
executable('store_fuzz', 'store_fuzz.c', files('../../proto/store.c', '../../proto/volume_options.c', '../../engine/store/checkpoint/root_codec.c'), link_with: fuzz_base,
           include_directories: root_inc, dependencies: proto_dep, c_args: fuzz_args, link_args: fuzz_args,
           build_by_default: true)
executable('pack_fuzz', 'pack_fuzz.c', link_with: fuzz_base,
           include_directories: root_inc, dependencies: proto_dep, c_args: fuzz_args, link_args: fuzz_args,
           build_by_default: true)
executable('expand_fuzz', 'expand_fuzz.c', files('../../engine/repl/compress.c', '../../proto/repl.c'), link_with: fuzz_base,
           dependencies: repl_dep, c_args: fuzz_args, link_args: fuzz_args, build_by_default: true)
executable('tls_fuzz', 'tls_fuzz.c', '../unit/tls/bench.c', tls_sources, link_with: fuzz_base,
           include_directories: root_inc, dependencies: [dep_isal, dep_jansson, dep_xxhash, dep_zstd, dep_ssl], c_args: fuzz_args, link_args: fuzz_args,
           build_by_default: true)
executable('local_fuzz', 'local_fuzz.c', '../unit/tls/bench.c', '../../tools/lib/attach/talk.c', tls_sources, link_with: fuzz_base,
           include_directories: root_inc, dependencies: [endpoints_dep, dep_ssl], c_args: fuzz_args, link_args: fuzz_args,
           build_by_default: true)
executable('admin_fuzz', 'admin_fuzz.c', '../unit/admin/fake_conductor.c', '../unit/admin/fake_rooms.c', '../unit/admin/fake_archive.c', admin_sources, admin_proto_sources, ops_sources, option_sources, testlib_sources,
           link_with: fuzz_base, include_directories: root_inc, dependencies: [admin_with_fakes_dep],
           c_args: fuzz_args + admin_c_args, link_args: fuzz_args, build_by_default: true)
executable('grpc_fuzz', 'grpc_fuzz.c', csi_framing_sources, link_with: fuzz_base, dependencies: csi_transport_dep,
           c_args: fuzz_args + csi_c_args, link_args: fuzz_args, build_by_default: true)
executable('protect_fuzz', 'protect_fuzz.c', scheduler_sources,
           files('../../tools/lib/backup/block_pack.c', '../../tools/lib/backup/metadata.c', '../../tools/lib/backup/s3_reply.c'),
           link_with: fuzz_base, dependencies: repository_dep, c_args: fuzz_args + admin_c_args, link_args: fuzz_args,
           build_by_default: true)
executable('app_fuzz', 'app_fuzz.c', app_parsing_sources, kube_parsing_sources, link_with: fuzz_base, dependencies: app_dep,
           c_args: fuzz_args + admin_c_args, link_args: fuzz_args, build_by_default: true)
