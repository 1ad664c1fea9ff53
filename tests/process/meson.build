# SPDX-License-Identifier: Apache-2.0
# Real processes.  The scripts take the build folder; tools/test runs them as suite 'process'.
wan_relay = executable('wan_relay', 'wan_relay.c')
dep_nbd = dependency('libnbd', include_type: sys, required: false)
if dep_nbd.found()
  ack_writer = executable('ack_writer', 'ack_writer.c', dependencies: [dep_nbd])
  if get_option('tests')
    test('failover', find_program('failover_test.py'),
         args: [meson.project_build_root(), '--rounds', '12'],
         suite: 'process', timeout: 1200, depends: [ack_writer])
    test('chaos', find_program('chaos.py'), args: ['--build', meson.project_build_root(), '--rounds', '4', '--seed', '3'],
         suite: ['process', 'full'], timeout: 300, depends: [ack_writer, wan_relay, twinshored_exe, witness_exe, twinshore_exe])
    test('switchover', find_program('failover_test.py'),
         args: [meson.project_build_root(), '--rounds', '6', '--kinds', 'switch,switch,takeover'],
         suite: ['process', 'full'], timeout: 300, depends: [ack_writer])
    test('io', find_program('io_test.py'), args: [meson.project_build_root()], suite: 'process', timeout: 300,
         depends: [ack_writer, twinshored_exe, witness_exe, twinshore_exe])
    test('many', find_program('many_test.py'), args: [meson.project_build_root(), '--groups', '100'], suite: 'process', priority: 10, timeout: 600,
         depends: [ack_writer, twinshored_exe, witness_exe, twinshore_exe])
    test('many-200', find_program('many_test.py'), args: [meson.project_build_root(), '--groups', '200'], suite: 'timing',
         timeout: 600, depends: [ack_writer, twinshored_exe, witness_exe, twinshore_exe])
    test('hang', find_program('hang_test.py'), args: [meson.project_build_root()], suite: 'process', timeout: 300,
         depends: [ack_writer, twinshored_exe, witness_exe, twinshore_exe])
    test('members', find_program('members_test.py'), args: [meson.project_build_root()], suite: 'process', timeout: 300,
         depends: [ack_writer, twinshored_exe, witness_exe, twinshore_exe])
    test('roster', find_program('roster_test.py'), args: [meson.project_build_root()], suite: 'process', timeout: 900,
         depends: [twinshored_exe, witness_exe, twinshore_exe])
    test('roster-4096', find_program('roster_test.py'), suite: ['process', 'full'], is_parallel: false, timeout: 1800,
         args: [meson.project_build_root(), 'cluster_takes_the_most_groups_with_a_witness', 'cluster_takes_the_most_groups_with_etcd'],
         depends: [twinshored_exe, witness_exe, twinshore_exe])
    test('previous-roster', find_program('roster_test.py'), suite: ['upgrade', 'full'], is_parallel: false, timeout: 1200,
         args: [meson.project_build_root(), 'upgraded_cluster_grows_with_a_witness', 'upgraded_cluster_grows_with_etcd'],
         depends: [twinshored_exe, witness_exe, twinshore_exe])
    test('move', find_program('move_test.py'), args: [meson.project_build_root()], suite: 'process', timeout: 300,
         depends: [ack_writer, twinshored_exe, twinshore_exe])
    test('etcd', find_program('etcd_test.py'), args: [meson.project_build_root()], suite: 'process', priority: 10, timeout: 300,
         depends: [ack_writer, twinshored_exe, twinshore_exe])
    test('restart', find_program('restart_test.py'), args: [meson.project_build_root()],
         suite: ['process', 'timing'], priority: 10, timeout: 600, depends: [ack_writer, twinshored_exe])
    test('tls', find_program('tls_test.py'), args: [meson.project_build_root()],
         suite: 'process', timeout: 300, depends: [ack_writer, twinshored_exe, witness_exe, twinshore_exe])
    test('placement', find_program('placement_test.py'), args: [meson.project_build_root()], suite: 'process', timeout: 900,
         depends: [ack_writer, twinshored_exe, witness_exe, twinshore_exe])
    test('placement-100', find_program('placement_test.py'), suite: ['process', 'full'], timeout: 900,
         args: [meson.project_build_root(), 'destroyed_site_with_100_groups_is_replaced'],
         depends: [ack_writer, twinshored_exe, witness_exe, twinshore_exe])
    test('fleet', find_program('fleet_test.py'), args: [meson.project_build_root()], suite: 'process', timeout: 900,
         depends: [ack_writer, twinshored_exe, witness_exe, twinshore_exe])
    foreach quorum : ['a_witness', 'etcd']
      test('fleet-' + quorum, find_program('fleet_test.py'), suite: ['process', 'full'], timeout: 1800, is_parallel: false,
           args: [meson.project_build_root(), 'all_sites_are_replaced_with_' + quorum],
           depends: [ack_writer, twinshored_exe, witness_exe, twinshore_exe])
    endforeach
    test('previous-placement', find_program('placement_test.py'), suite: ['upgrade', 'full'], is_parallel: false, timeout: 1200,
         args: [meson.project_build_root(), 'placement_is_refused_until_all_are_upgraded'],
         depends: [twinshored_exe, twinshore_exe])
    test('attach', find_program('attach_test.py'), args: [meson.project_build_root()],
         suite: 'process', timeout: 300, depends: [ack_writer, twinshored_exe, twinshore_exe])
    test('attach-tls', find_program('attach_tls_test.py'), args: [meson.project_build_root()],
         suite: 'process', timeout: 300, depends: [ack_writer, twinshored_exe, twinshore_exe])
    test('received', find_program('received_test.py'), args: [meson.project_build_root()],
         suite: 'process', timeout: 300, depends: [ack_writer, twinshored_exe, twinshore_exe])
    test('snapshot', find_program('snapshot_test.py'), args: [meson.project_build_root()],
         suite: ['process', 'timing'], timeout: 600, depends: [ack_writer, twinshored_exe, twinshore_exe])
    test('async', find_program('async_test.py'), args: [meson.project_build_root(), '--south', 'distant', '--south', 'pair'],
         suite: ['process', 'timing'], timeout: 600, depends: [ack_writer, twinshored_exe, twinshore_exe])
    test('previous', find_program('upgrade_test.py'), args: [meson.project_build_root()], suite: 'upgrade', timeout: 1200,
         depends: [ack_writer, twinshored_exe, witness_exe, twinshore_exe])
    test('previous-0bc6048', find_program('upgrade_test.py'), args: [meson.project_build_root()], suite: 'upgrade',
         env: {'TS_RELEASE': '0bc6048'}, timeout: 1200, depends: [ack_writer, twinshored_exe, witness_exe, twinshore_exe])
    test('previous-0.3.0', find_program('upgrade_test.py'), args: [meson.project_build_root()], suite: ['upgrade', 'full'],
         env: {'TS_RELEASE': 'bfeeb35a'}, timeout: 1200, depends: [ack_writer, twinshored_exe, witness_exe, twinshore_exe])
    test('previous-0.3.1', find_program('upgrade_test.py'), args: [meson.project_build_root()], suite: ['upgrade', 'full'],
         env: {'TS_RELEASE': 'e3b38c16'}, timeout: 1200, depends: [ack_writer, twinshored_exe, witness_exe, twinshore_exe])
    test('previous-stalled', find_program('large_volume_test.py'), suite: ['upgrade', 'full'], timeout: 1200,
         args: [meson.project_build_root(), 'store_that_the_release_cannot_free_recovers',
                'scattered_writes_replicate_to_and_from_the_release',
                'store_that_reached_the_releases_reference_limit_recovers'], depends: [twinshored_exe, twinshore_exe])
    test('previous-stores', find_program('upgrade_store_test.py'), args: [meson.project_build_root()], suite: ['upgrade', 'full'],
         timeout: 1200, depends: [twinshored_exe, witness_exe, twinshore_exe])
    test('previous-shards', find_program('upgrade_shards_test.py'), args: [meson.project_build_root()], suite: ['upgrade', 'full'],
         is_parallel: false, timeout: 1200, depends: [twinshored_exe, witness_exe, twinshore_exe])
    test('previous-oldest', find_program('previous_test.py'), args: [meson.project_build_root()], suite: ['upgrade', 'full'],
         timeout: 1200, depends: [ack_writer, twinshored_exe, twinshore_exe])
    foreach name : ['attach_identity', 'auxiliary', 'http']
      test(name.replace('_', '-'), find_program(name + '_test.py'), args: [meson.project_build_root()], suite: 'process',
           timeout: 300, depends: [ack_writer, twinshored_exe, witness_exe, twinshore_exe])
    endforeach
    test('http-10000-volumes', find_program('http_test.py'), args: [meson.project_build_root(), 'many_volumes_are_scraped'],
         env: ['TS_VOLUMES=10000'], suite: ['process', 'full'], timeout: 900, depends: [twinshored_exe, twinshore_exe])
    test('dashboard', find_program('dashboard_test.py'), args: [meson.project_build_root()], suite: ['process', 'full'],
         timeout: 600, depends: [ack_writer, protect_exe, twinshored_exe, witness_exe, twinshore_exe])
    test('heal', find_program('heal_test.py'), args: [meson.project_build_root()], suite: 'process', timeout: 400,
         depends: [ack_writer, wan_relay, twinshored_exe, twinshore_exe])
    test('ship', find_program('ship_test.py'), args: [meson.project_build_root()], suite: ['process', 'timing'], timeout: 300,
         depends: [ack_writer, twinshored_exe, twinshore_exe])
    test('wan', find_program('wan_test.py'), args: [meson.project_build_root()], suite: ['process', 'timing'], timeout: 300,
         depends: [ack_writer, wan_relay, twinshored_exe, twinshore_exe])
    test('archive', find_program('archive_test.py'), args: [meson.project_build_root()],
         suite: 'process', timeout: 300, depends: [twinshored_exe, twinshore_exe])
    test('verify', find_program('verify_test.py'), args: [meson.project_build_root()],
         suite: 'process', timeout: 300, depends: [twinshored_exe, twinshore_exe])
    test('force', find_program('force_test.py'), args: [meson.project_build_root()],
         suite: 'process', timeout: 600, depends: [twinshored_exe, twinshore_exe])
    test('taken', find_program('taken_test.py'), args: [meson.project_build_root()],
         suite: 'process', timeout: 600, depends: [twinshored_exe, twinshore_exe])
    test('clients-of-two-sites', find_program('clients_test.py'), args: [meson.project_build_root()],
         suite: 'clients', timeout: 900)
    foreach points : ['20', '40']
      test('power-cut-' + points, find_program('power_cut_test.py'), args: [meson.project_build_root(), '--points', points],
           suite: points == '20' ? 'power-cut' : ['power-cut', 'full'], timeout: 600,
           depends: [ack_writer, twinshored_exe, twinshore_exe])
    endforeach
  endif
endif
if get_option('tests')
  foreach name : ['setup', 'tutorial']
    test(name, find_program(name + '_test.py'), args: [meson.project_build_root()], suite: 'process', timeout: 300,
         depends: [twinshored_exe, twinshore_exe, witness_exe])
  endforeach
  typed_user = executable('library_typed_user', 'library_typed_user.c', link_with: client_stable,
                          include_directories: include_directories('../../tools/client'))
  test('library', find_program('library_test.py'), args: [meson.project_build_root()], suite: 'process', timeout: 300,
       depends: [typed_user, client_shared, twinshored_exe, twinshore_exe, witness_exe])
  library_user = executable('library_user', 'library_user.c', admin_pb[1], c_args: admin_c_args, link_with: client_shared,
                            include_directories: [root_inc, '../../tools/client'], dependencies: [dep_protobuf, dep_threads])
  test('remote-admin', find_program('remote_admin_test.py'), args: [meson.project_build_root()], suite: 'process', timeout: 300,
       depends: [library_user, twinshored_exe, twinshore_exe, witness_exe])
  library_follower = executable('library_follower', 'library_user.c', 'library_follow.c', admin_pb[1], c_args: admin_c_args,
                                link_with: client_shared, link_args: '-Wl,--wrap=ts_open',
                                include_directories: [root_inc, '../../tools/client'], dependencies: [dep_protobuf, dep_threads])
  test('follow', find_program('follow_test.py'), args: [meson.project_build_root()], suite: 'process', timeout: 300,
       depends: [library_follower, twinshored_exe, twinshore_exe, witness_exe])
  test('app', find_program('app_commands_test.py'), args: [meson.project_build_root()], suite: 'process', timeout: 300,
       depends: [app_exe, twinshored_exe, twinshore_exe, witness_exe])
  test('input', find_program('input_test.py'), args: [meson.project_build_root()], suite: 'process', timeout: 300,
       depends: [app_exe, protect_exe, twinshored_exe, twinshore_exe, witness_exe])
  topologies = ['async-pair', 'async-pair-snapshots', 'standalone-to-metro', 'sync-distant']
  foreach name : topologies + ['standalone', 'async-witness', 'async-witness-snapshots', 'sync-pair',
                               'sync-distant-snapshots', 'three-members', 'etcd']
    test('topology-' + name, find_program('topology_test.py'), args: [meson.project_build_root(), name],
         suite: name in topologies ? 'process' : ['process', 'full'],
         timeout: 400, depends: [twinshored_exe, twinshore_exe, witness_exe])
  endforeach
  test('async-mishaps', find_program('async_mishaps_test.py'), args: [meson.project_build_root()], suite: ['process', 'full'],
       timeout: 600, depends: [twinshored_exe, twinshore_exe])
  test('operations', find_program('operations_test.py'), args: [meson.project_build_root(), '--seeds', '1', '--steps', '30'],
       suite: 'process', priority: 10, timeout: 600, depends: [wan_relay, twinshored_exe, twinshore_exe, witness_exe])
  test('operations-2', find_program('operations_test.py'), args: [meson.project_build_root(), '--seeds', '2..3', '--steps', '30'],
       suite: ['process', 'full'], timeout: 600, depends: [twinshored_exe, twinshore_exe, witness_exe])
  test('operations-stores', find_program('operations_test.py'),
       args: [meson.project_build_root(), '--seeds', '3', '--steps', '20', '--stores', '2'],
       suite: ['process', 'full'], timeout: 600, depends: [twinshored_exe, twinshore_exe, witness_exe])
  test('stores', find_program('stores_test.py'), args: [meson.project_build_root()], suite: 'process', timeout: 600,
       depends: [twinshored_exe, twinshore_exe, witness_exe])
  test('store-move', find_program('store_move_test.py'), args: [meson.project_build_root()], suite: 'process', timeout: 900,
       depends: [twinshored_exe, twinshore_exe, ack_writer])
  test('degrade', find_program('degrade_test.py'), args: [meson.project_build_root()], suite: 'process', timeout: 300,
       depends: [twinshored_exe, twinshore_exe])
  foreach name : ['views', 'signals', 'duplicate', 'lone_restart', 'etcd_refusals', 'recovery_point', 'advice', 'reload_sites',
                  'nightly', 'redundancy', 'truth', 'way_out', 'reload', 'remove_site', 'webhook', 'any_site']
    test(name, find_program(name + '_test.py'), args: [meson.project_build_root()], suite: 'process', timeout: 400,
         depends: [twinshored_exe, twinshore_exe, witness_exe])
  endforeach
  foreach name : ['store_limits', 'damage', 'snapshot_sync', 'client_access']
    test(name.replace('_', '-'), find_program(name + '_test.py'), args: [meson.project_build_root()], suite: 'process',
         timeout: 400, depends: [twinshored_exe, twinshore_exe, witness_exe])
  endforeach
  test('space', find_program('space_test.py'), args: [meson.project_build_root()], suite: 'process', priority: 10,
       timeout: 600, depends: [twinshored_exe, twinshore_exe, witness_exe])
  test('large-volume', find_program('large_volume_test.py'), args: [meson.project_build_root()], suite: 'process',
       timeout: 600, depends: [twinshored_exe, twinshore_exe, witness_exe])
  test('resync-sharing', find_program('resync_sharing_test.py'), args: [meson.project_build_root()], suite: 'process',
       timeout: 600, depends: [twinshored_exe, twinshore_exe])
  test('snapshot-limit', find_program('snapshot_limit_test.py'), args: [meson.project_build_root()],
       suite: ['process', 'full'], timeout: 1800, depends: [twinshored_exe, twinshore_exe])
  test('discard', find_program('discard_test.py'), args: [meson.project_build_root()], suite: 'process',
       timeout: 300, depends: [twinshored_exe, twinshore_exe])
  test('ship-delta', find_program('ship_delta_test.py'), args: [meson.project_build_root()], suite: 'process',
       timeout: 400, depends: [wan_relay, twinshored_exe, twinshore_exe])
  test('slow-link', find_program('slow_link_test.py'), args: [meson.project_build_root()], suite: 'process',
       timeout: 600, depends: [twinshored_exe, twinshore_exe])
  test('store-mounts', find_program('store_limits_test.py'), suite: ['process', 'full'], depends: [twinshore_exe],
       args: [meson.project_build_root(), 'mistyped_device_is_refused', 'btrfs_files_are_not_copied_on_write'])
  test('admin-values', find_program('admin_values_test.py'), args: [meson.project_build_root()], suite: ['process', 'full'],
       timeout: 400, depends: [twinshored_exe, twinshore_exe, witness_exe])
  test('explain', find_program('explain_test.py'), args: [meson.project_build_root()], suite: 'process', timeout: 400,
       depends: [twinshored_exe, twinshore_exe, witness_exe])
  test('options', find_program('options_test.py'), args: [meson.project_build_root()], suite: 'process', timeout: 300,
       depends: [twinshored_exe, twinshore_exe])
  test('backup', find_program('backup_test.py'), args: [meson.project_build_root()], suite: 'process', timeout: 300,
       depends: [twinshored_exe, twinshore_exe])
  foreach name : ['activity', 'backup_directory', 'backup_s3', 'drill', 'events', 'interface', 'monitoring', 'policy', 'rename', 'seed']
    test(name.replace('_', '-'), find_program(name + '_test.py'), args: [meson.project_build_root()], suite: 'process',
         timeout: 600, depends: [protect_exe, twinshored_exe, twinshore_exe, witness_exe])
  endforeach
  clock_step = shared_module('clock_step', 'clock_step.c', override_options: ['b_sanitize=none'])
  foreach name : ['backup_target', 'retention']
    test(name.replace('_', '-'), find_program(name + '_test.py'), args: [meson.project_build_root()], suite: 'process',
         timeout: 900, depends: [clock_step, protect_exe, twinshored_exe, twinshore_exe, witness_exe])
  endforeach
  foreach name, arguments : {'protection-model': ['--steps', '7'], 'protection-model-seeds': ['--seeds', '2..4', '--steps', '22']}
    test(name, find_program('protection_model_test.py'), args: [meson.project_build_root(), arguments],
         suite: name == 'protection-model' ? 'process' : ['process', 'full'], timeout: 2400,
         depends: [clock_step, protect_exe, twinshored_exe, twinshore_exe, witness_exe])
  endforeach
  foreach name : ['backup_serve', 'backup_transfer', 'mount']
    test(name.replace('_', '-'), find_program(name + '_test.py'), args: [meson.project_build_root()], suite: 'process',
         timeout: 600, depends: [protect_exe, twinshored_exe, twinshore_exe, witness_exe])
  endforeach
  test('repair', find_program('repair_test.py'), args: [meson.project_build_root()], suite: 'process', timeout: 300,
       depends: [twinshored_exe, twinshore_exe])
  test('limits', find_program('limits_test.py'), args: [meson.project_build_root()], suite: ['process', 'full'], timeout: 300,
       depends: [twinshored_exe, twinshore_exe])
  test('admin', find_program('admin_test'), args: [twinshored_exe, twinshore_exe], suite: 'process', timeout: 300)
  test('labels', find_program('labels_test.py'), args: [meson.project_build_root()], suite: 'process', timeout: 400,
       depends: [twinshored_exe, twinshore_exe, witness_exe])
  test('holders', find_program('holders_test.py'), args: [meson.project_build_root()], suite: 'process', timeout: 400,
       depends: [twinshored_exe, twinshore_exe, witness_exe, typed_user])
  test('previous-holders', find_program('holders_test.py'), args: [meson.project_build_root(), 'an_older_site_allows_only_one'],
       suite: 'upgrade', is_parallel: false, timeout: 1200, depends: [twinshored_exe, twinshore_exe, witness_exe])
  test('libvirt', find_program('../vm/libvirt_test.py'), args: [meson.project_build_root()], suite: ['process', 'full'],
       timeout: 900, depends: [twinshored_exe, twinshore_exe, witness_exe])
  test('previous-rename', find_program('rename_test.py'), args: [meson.project_build_root(), 'an_older_site_prevents_it'],
       suite: 'upgrade', is_parallel: false, timeout: 1200, depends: [twinshored_exe, twinshore_exe, witness_exe])
  test('previous-labels', find_program('upgrade_labels_test.py'), args: [meson.project_build_root()], suite: 'upgrade',
       is_parallel: false, timeout: 1200, depends: [twinshored_exe, twinshore_exe, witness_exe])
endif
