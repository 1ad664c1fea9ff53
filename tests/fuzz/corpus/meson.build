# SPDX-License-Identifier: Apache-2.0
# Each corpus is replayed by its fuzz target, linked to the ordinary libraries (../replay.c).
replays = {
  'admin_fuzz': [files('../../unit/admin/fake_rooms.c', '../../unit/admin/fake_archive.c'), [admin_with_fakes_dep, testlib_dep]],
  'nbd_handshake_fuzz': [files('../../unit/nbd/fake_volume.c'), [nbd_alone_dep]],
  'nbd_server_fuzz': [files('../../unit/nbd/fake_volume.c'), [nbd_alone_dep]],
  'protect_fuzz': [scheduler_sources, [repository_dep]],
}
foreach name, parts : replays
  test('corpus-' + name,
       executable(name + '_replay', '../replay.c', '../' + name + '.c', parts[0], include_directories: root_inc,
                  c_args: admin_c_args, dependencies: parts[1]),
       args: [meson.current_source_dir() / name], suite: 'corpus', timeout: 120)
endforeach
