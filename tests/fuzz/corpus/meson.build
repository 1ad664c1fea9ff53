# SPDX-License-Identifier: Apache-2.0
# Each corpus is replayed by its fuzz target, linked to the ordinary libraries (../replay.c).
replays = {
  'admin_fuzz': [files('../../unit/admin/fake_conductor.c', '../../unit/admin/fake_rooms.c', '../../unit/admin/fake_archive.c'), [admin_with_fakes_dep, testlib_dep]],
  'app_fuzz': [[], [app_dep]],
  'archive_fuzz': [[], [proto_dep]],
  'etcd_fuzz': [[], [etcd_dep]],
  'grpc_fuzz': [csi_framing_sources, [csi_transport_dep]],
  'journal_fuzz': [[], [proto_dep]],
  'labels_fuzz': [[], [proto_dep]],
  'local_fuzz': [files('../../unit/tls/bench.c'), [attach_dep]],
  'nbd_handshake_fuzz': [files('../../unit/nbd/fake_volume.c'), [nbd_alone_dep]],
  'nbd_server_fuzz': [files('../../unit/nbd/fake_volume.c'), [nbd_alone_dep]],
  'expand_fuzz': [[], [repl_dep]],
  'pack_fuzz': [[], [base_dep]],
  'protect_fuzz': [scheduler_sources, [repository_dep]],
  'quorum_fuzz': [[], [quorum_dep]],
  'repl_fuzz': [[], [repl_dep]],
  'store_fuzz': [[], [store_dep]],
  'tls_fuzz': [files('../../unit/tls/bench.c'), [tls_dep]],
}
foreach name, parts : replays
  test('corpus-' + name,
       executable(name + '_replay', '../replay.c', '../' + name + '.c', parts[0], include_directories: root_inc,
                  c_args: name == 'grpc_fuzz' ? csi_c_args : admin_c_args, dependencies: parts[1]),
       args: [meson.current_source_dir() / name], suite: 'corpus', timeout: 120)
endforeach
