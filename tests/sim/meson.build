# SPDX-License-Identifier: Apache-2.0
world_test = executable('world_test', 'world_test.c', dependencies: [testlib_dep, dep_check],
                        include_directories: root_inc, build_by_default: false)
test('sim-world', world_test, suite: 'unit')
oracle_test = executable('oracle_test', 'oracle_test.c', 'oracle.c', dependencies: [base_dep, dep_check],
                         include_directories: root_inc)
test('sim-oracle', oracle_test, suite: 'unit')
simlib = static_library('ts_simlib', 'client.c', 'oracle.c', dependencies: [testlib_dep, proto_dep],
                        include_directories: root_inc, build_by_default: false)
client_test = executable('client_test', 'client_test.c', '../unit/nbd/fake_volume.c', link_with: simlib,
                         dependencies: [nbd_alone_dep, testlib_dep, dep_check], include_directories: root_inc)
test('sim-client', client_test, suite: 'sim', timeout: 120)
sim_store = executable('sim_store', 'store_sim.c', 'store_sim_ops.c', 'store_sim_snap.c', 'store_sim_delta.c', 'store_sim_runs.c', 'store_sim_clone.c', 'store_sim_import.c', 'model.c', 'runner.c',
                       dependencies: [store_dep, testlib_dep], include_directories: root_inc)
sim_sparse = executable('sim_sparse', 'sim_sparse.c', 'runner.c', dependencies: [store_dep, testlib_dep],
                        include_directories: root_inc)
test('sim-sparse', sim_sparse, args: ['--seeds', '1..20', '--twice', '1'], suite: 'sim', timeout: 240)
test('sim-sparse-2', sim_sparse, args: ['--seeds', '21..200'], suite: ['sim', 'full'], timeout: 600)
sim_audit = executable('sim_audit', 'sim_audit.c', 'runner.c', dependencies: [store_dep, testlib_dep],
                       include_directories: root_inc)
test('sim-audit', sim_audit, args: ['--seeds', '1..30', '--twice', '1'], suite: 'sim', timeout: 240)
test('sim-audit-deleted-owner', sim_audit, args: ['--seeds', '164'], suite: 'sim', timeout: 60)
test('sim-audit-2', sim_audit, args: ['--seeds', '31..300'], suite: ['sim', 'full'], timeout: 600)
simsite = static_library('ts_simsite', 'site_world.c', 'site_faults.c', 'site_check.c', 'site_mutants.c', 'site_past.c',
                         'site_disk.c', 'site_etcd.c', 'site_force.c', 'site_members.c', 'site_rot.c', 'site_third.c', 'site_verify.c', 'pool_world.c',
                         'disk_check.c', 'lockout.c', 'pool_audit.c', 'shape_bed.c', 'shapes.c', 'site_audit.c',
                         '../unit/etcd/fake_etcd.c', link_with: simlib,
                         dependencies: [node_dep, testlib_dep], include_directories: root_inc, build_by_default: false)
sim_sites = executable('sim_sites', 'site_sim.c', 'runner.c', link_with: simsite,
                       dependencies: [node_dep, testlib_dep], include_directories: root_inc)
sim_operations = executable('sim_operations', 'sim_operations.c', 'operations_admin.c', 'operations_commands.c', 'operations_objects.c', 'runner.c',
                            link_with: simsite, dependencies: [node_dep, testlib_dep], include_directories: root_inc)
sim_shapes = executable('sim_shapes', 'sim_shapes.c', 'runner.c', link_with: simsite,
                        dependencies: [node_dep, testlib_dep], include_directories: root_inc)
test('sim-shapes', sim_shapes, args: ['--seeds', '3..4'], suite: ['sim', 'ci'], timeout: 240)
test('sim-shapes-2', sim_shapes, args: ['--seeds', '5..60', '--twice', '1'], suite: ['sim', 'full'], timeout: 900)
sim_stores = executable('sim_stores', 'sim_stores.c', 'stores_run.c', 'stores_site.c', 'runner.c', link_with: simsite,
                        dependencies: [node_dep, testlib_dep], include_directories: root_inc)
test('sim-stores', sim_stores, args: ['--seeds', '1..6', '--twice', '1'], suite: 'sim', timeout: 240)
sim_store_moves = executable('sim_store_moves', 'sim_store_moves.c', 'stores_run.c', 'stores_site.c', 'runner.c',
                             link_with: simsite, dependencies: [node_dep, testlib_dep], include_directories: root_inc)
test('sim-store-moves', sim_store_moves, args: ['--seeds', '1..4', '--twice', '1'], suite: 'sim', timeout: 240)
test('sim-store-moves-2', sim_store_moves, args: ['--seeds', '5..60'], suite: ['sim', 'full'], timeout: 900)
sim_load = executable('sim_load', 'sim_load.c', 'load_client.c', 'load_layouts.c', 'load_pool.c', 'load_report.c', 'runner.c', link_with: simsite,
                      dependencies: [node_dep, testlib_dep], include_directories: root_inc)
test('sim-load', sim_load, args: ['--seeds', '1..3'], suite: 'sim', timeout: 240)
test('sim-load-layouts', sim_load, args: ['--seeds', '13..17'], suite: ['sim', 'ci'], timeout: 240)
test('sim-load-third-copy', sim_load, args: ['--seeds', '34'], suite: ['sim', 'ci'], timeout: 240)
test('sim-load-full-index', sim_load, args: ['--seeds', '35'], suite: ['sim', 'full'], timeout: 400)
test('sim-load-2', sim_load, args: ['--seeds', '4..32', '--twice', '1'], suite: ['sim', 'full'], timeout: 900)
sim_pool = executable('sim_pool', 'sim_pool.c', 'runner.c', link_with: simsite,
                      dependencies: [node_dep, testlib_dep], include_directories: root_inc)
test('sim-pool', sim_pool, args: ['--seeds', '1..2'], suite: 'sim', timeout: 240)
test('sim-pool-2', sim_pool, args: ['--seeds', '3..12', '--twice', '1'], suite: ['sim', 'full'], timeout: 600)
sim_three = executable('sim_three', 'sim_three.c', 'cluster_run.c', 'runner.c', link_with: simsite,
                       dependencies: [node_dep, testlib_dep], include_directories: root_inc)
test('sim-three', sim_three, args: ['--seeds', '1..4'], suite: 'sim', timeout: 240)
test('sim-three-2', sim_three, args: ['--seeds', '5..24', '--twice', '1'], suite: ['sim', 'full'], timeout: 600)
sim_defaults = executable('sim_defaults', 'sim_defaults.c', 'cluster_run.c', 'runner.c', link_with: simsite,
                          dependencies: [node_dep, testlib_dep], include_directories: root_inc)
test('sim-defaults', sim_defaults, args: ['--seeds', '1..3', '--twice', '1'], suite: ['sim', 'ci'], timeout: 240)
test('sim-defaults-2', sim_defaults, args: ['--seeds', '4..24'], suite: ['sim', 'full'], timeout: 600)
sim_availability = executable('sim_availability', 'sim_availability.c', 'cluster_run.c', 'lasting_fault.c', 'runner.c', link_with: simsite,
                              dependencies: [node_dep, testlib_dep, dep_raft], include_directories: root_inc)
test('sim-availability', sim_availability, args: ['--seeds', '1..2'], suite: 'sim', timeout: 240)
test('sim-availability-2', sim_availability, args: ['--seeds', '3..24', '--twice', '1'], suite: ['sim', 'full'], timeout: 600)
sim_stop = executable('sim_stop', 'sim_stop.c', 'cluster_run.c', 'runner.c', link_with: simsite,
                      dependencies: [node_dep, testlib_dep], include_directories: root_inc)
test('sim-stop', sim_stop, args: ['--seeds', '1..4'], suite: ['sim', 'ci'], timeout: 240)
test('sim-stop-2', sim_stop, args: ['--seeds', '5..40', '--twice', '1'], suite: ['sim', 'full'], timeout: 600)
sim_locality = executable('sim_locality', 'sim_locality.c', 'cluster_run.c', 'lasting_fault.c', 'runner.c', link_with: simsite,
                          dependencies: [node_dep, testlib_dep, dep_raft], include_directories: root_inc)
test('sim-locality', sim_locality, args: ['--seeds', '1..10'], suite: ['sim', 'ci'], timeout: 400)
test('sim-locality-2', sim_locality, args: ['--seeds', '11..60', '--twice', '1'], suite: ['sim', 'full'], timeout: 900)
sim_silence = executable('sim_silence', 'sim_silence.c', 'cluster_run.c', 'runner.c', link_with: simsite,
                         dependencies: [node_dep, testlib_dep], include_directories: root_inc)
test('sim-silence', sim_silence, args: ['--seeds', '1..2'], suite: ['sim', 'ci'], timeout: 240)
test('sim-silence-2', sim_silence, args: ['--seeds', '3..30', '--twice', '1'], suite: ['sim', 'full'], timeout: 600)
sim_replace = executable('sim_replace', 'sim_replace.c', 'runner.c', link_with: simsite,
                         include_directories: root_inc, dependencies: [node_dep, attach_dep, testlib_dep])
test('sim-replace', sim_replace, args: ['--seeds', '3..5'], suite: ['sim', 'ci'], timeout: 240)
test('sim-replace-2', sim_replace, args: ['--seeds', '6..60', '--twice', '1'], suite: ['sim', 'full'], timeout: 900)
sim_writers = executable('sim_writers', 'sim_writers.c', 'cluster_run.c', 'runner.c', link_with: simsite,
                         include_directories: root_inc, dependencies: [node_dep, attach_dep, testlib_dep])
test('sim-writers', sim_writers, args: ['--seeds', '1..3'], suite: ['sim', 'ci'], timeout: 240)
test('sim-writers-2', sim_writers, args: ['--seeds', '4..50', '--twice', '1'], suite: ['sim', 'full'], timeout: 900)
sim_waiting = executable('sim_waiting', 'sim_waiting.c', 'cluster_run.c', 'runner.c', link_with: simsite,
                         dependencies: [node_dep, testlib_dep], include_directories: root_inc)
test('sim-waiting', sim_waiting, args: ['--seeds', '1..4'], suite: ['sim', 'ci'], timeout: 240)
test('sim-waiting-2', sim_waiting, args: ['--seeds', '5..60', '--twice', '1'], suite: ['sim', 'full'], timeout: 600)
sim_wan = executable('sim_wan', 'sim_wan.c', 'wan_run.c', 'runner.c', link_with: simsite,
                     dependencies: [node_dep, testlib_dep], include_directories: root_inc)
test('sim-wan', sim_wan, args: ['--seeds', '1..6'], suite: ['sim', 'ci'], timeout: 600)
test('sim-wan-2', sim_wan, args: ['--seeds', '7..56', '--twice', '1'], suite: ['sim', 'full'], timeout: 1800)
sim_bad_blocks = executable('sim_bad_blocks', 'sim_bad_blocks.c', 'runner.c', link_with: simsite,
                            dependencies: [node_dep, testlib_dep], include_directories: root_inc)
test('sim-bad-blocks', sim_bad_blocks, args: ['--seeds', '1..4'], suite: 'sim', timeout: 240)
test('sim-bad-blocks-2', sim_bad_blocks, args: ['--seeds', '5..60', '--twice', '1'], suite: ['sim', 'full'], timeout: 600)
sim_copies = executable('sim_copies', 'sim_copies.c', 'copies_run.c', 'runner.c', link_with: simsite,
                        dependencies: [node_dep, testlib_dep], include_directories: root_inc)
test('sim-copies', sim_copies, args: ['--seeds', '1..2'], suite: 'sim', timeout: 240)
sim_recovery = executable('sim_recovery', 'sim_recovery.c', 'runner.c', link_with: simsite,
                          dependencies: [node_dep, testlib_dep], include_directories: root_inc)
test('sim-recovery', sim_recovery, args: ['--seeds', '1..3'], suite: 'sim', timeout: 240)
sim_cluster = executable('sim_cluster', 'sim_cluster.c', 'cluster_run.c', 'runner.c', link_with: simsite,
                         dependencies: [node_dep, testlib_dep], include_directories: root_inc)
test('sim-cluster', sim_cluster, args: ['--seeds', '1..1'], suite: 'sim', timeout: 600, priority: 10)
test('sim-cluster-2', sim_cluster, args: ['--seeds', '2..5'], suite: ['sim', 'full'], timeout: 1200, priority: 10)
sim_liveness = executable('sim_liveness', 'sim_liveness.c', 'obedient.c', 'cluster_run.c', 'lasting_fault.c', 'runner.c', link_with: simsite,
                          dependencies: [node_dep, testlib_dep], include_directories: root_inc)
test('sim-liveness', sim_liveness, args: ['--seeds', '1..2'], suite: 'sim', timeout: 240)
test('sim-liveness-2', sim_liveness, args: ['--seeds', '3..32', '--twice', '1'], suite: ['sim', 'full'], timeout: 900)
test('sim-obedient', sim_liveness, args: ['--only', 'obedient', '--seeds', '33..72'], suite: ['sim', 'full'], timeout: 900)
test('sim-sick', executable('sick_test', 'sick_test.c', 'cluster_run.c', 'lasting_fault.c', link_with: simsite,
                            dependencies: [node_dep, testlib_dep, dep_check], include_directories: root_inc),
     suite: 'sim', timeout: 240)
foreach name : ['lossy', 'starved']
  test('sim-' + name, executable(name + '_test', name + '_test.c', 'cluster_run.c', link_with: simsite,
                                 dependencies: [node_dep, testlib_dep, dep_check], include_directories: root_inc),
       suite: 'sim', timeout: 240)
endforeach
test('sim-settings', executable('settings_test', 'settings_test.c', 'cluster_run.c', link_with: simsite,
                                dependencies: [node_dep, testlib_dep, dep_check], include_directories: root_inc),
     suite: 'sim', timeout: 240)
test('sim-idle-sites', executable('idle_sites_test', 'idle_sites_test.c', 'cluster_run.c', link_with: simsite,
                                  dependencies: [node_dep, testlib_dep, dep_check], include_directories: root_inc),
     suite: 'sim', timeout: 240)
test('sim-catchup', executable('catchup_test', 'catchup_test.c', link_with: simsite,
                               dependencies: [node_dep, testlib_dep, dep_check], include_directories: root_inc),
     suite: 'sim', timeout: 240)
test('sim-idle-groups', executable('idle_groups_test', 'idle_groups_test.c', link_with: simsite,
                                   dependencies: [node_dep, testlib_dep, dep_check], include_directories: root_inc),
     suite: 'sim', timeout: 240)
test('sim-commit', executable('commit_test', 'commit_test.c', link_with: simsite,
                              dependencies: [node_dep, attach_dep, testlib_dep, dep_check], include_directories: root_inc),
     suite: ['sim', 'ci'], timeout: 300)
test('sim-startup', executable('startup_test', 'startup_test.c', link_with: simsite,
                               dependencies: [node_dep, testlib_dep, dep_check], include_directories: root_inc),
     suite: 'sim', timeout: 240)
test('sim-switchover', executable('switchover_test', 'switchover_test.c', link_with: simsite,
                                  dependencies: [node_dep, testlib_dep, dep_check], include_directories: root_inc),
     suite: 'sim', timeout: 240)
sim_authority = executable('sim_authority', 'sim_authority.c', 'auth_site.c', 'auth_link.c', 'auth_check.c', 'auth_faults.c',
                           'auth_members.c', 'auth_scripts.c', 'runner.c', '../unit/quorum/cluster.c',
                           dependencies: [quorum_dep, testlib_dep], include_directories: root_inc)
sim_roster = executable('sim_roster', 'sim_roster.c', 'runner.c', '../unit/quorum/cluster.c',
                        dependencies: [quorum_dep, testlib_dep], include_directories: root_inc)
sim_etcd = executable('sim_etcd', 'site_sim.c', 'runner.c', link_with: simsite, c_args: '-DSIM_ETCD=true',
                      dependencies: [node_dep, testlib_dep], include_directories: root_inc)
scenarios = executable('scenarios', '../scenario/scenarios.c', '../scenario/checksums.c', '../scenario/clients.c', '../scenario/cold_start.c', '../scenario/crossed.c', '../scenario/deferred.c', '../scenario/duplicate.c', '../scenario/force.c', '../scenario/frozen.c', '../scenario/heal.c', '../scenario/holders.c', '../scenario/kept.c', '../scenario/members.c', '../scenario/older.c', '../scenario/policy.c', '../scenario/promotion.c', '../scenario/protection.c', '../scenario/received.c', '../scenario/restart.c', '../scenario/resync.c', '../scenario/slow.c', '../scenario/steps.c', '../scenario/third.c', '../scenario/words.c', link_with: simsite,
                       dependencies: [node_dep, testlib_dep], include_directories: root_inc)

# Fixed seeds; test_seeds.py has longer runs and the seeded bugs.  The longest begin first: both cores are busy to the end.
foreach run : [['store', sim_store, '1..6', '7..12'], ['sites', sim_sites, '1..8', '9..20'],
               ['operations', sim_operations, '1..6', '7..12'], ['etcd', sim_etcd, '171..175', '176..180']]
  test('sim-' + run[0], run[1], args: ['--seeds', run[2], '--twice', '1'], suite: 'sim', timeout: 240)
  test('sim-' + run[0] + '-2', run[1], args: ['--seeds', run[3], '--twice', '2'], suite: ['sim', 'full'], timeout: 240)
endforeach
test('sim-store-every-io', sim_store, args: ['--exhaustive', '--seeds', '1..1'], suite: ['sim', 'full'], timeout: 300)
test('sim-authority', sim_authority, args: ['--seeds', '1..25', '--twice', '2'], suite: 'sim', timeout: 240)
test('sim-roster', sim_roster, args: ['--seeds', '1..20', '--twice', '2'], suite: 'sim', timeout: 240)
test('sim-scenarios', scenarios, args: ['--seeds', '1..1'], suite: ['sim', 'ci'], timeout: 300, priority: 10)
test('sim-scenarios-2', scenarios, args: ['--seeds', '2..2'], suite: ['sim', 'full'], timeout: 300)
test('sim-scenarios-cold-start', scenarios, args: ['--seeds', '2..12', 'cold-start-after-a-takeover'],
  suite: ['sim', 'ci'], timeout: 300)
test('sim-scenarios-power-failure', scenarios, args: ['--seeds', '3..10', 'last-writes-are-lost-in-a-power-failure'],
     suite: ['sim', 'full'], timeout: 120)
test('sim-steps', scenarios, args: ['--steps', '--seeds', '1..1'], suite: ['sim', 'full'], timeout: 600, priority: 10)
sim_service = executable('sim_service', 'sim_service.c', 'cluster_run.c', 'runner.c', link_with: simsite, c_args: admin_c_args,
                         dependencies: [node_dep, service_decide_dep, testlib_dep], include_directories: root_inc)
test('sim-service', sim_service, args: ['--seeds', '1..2'], suite: ['sim', 'ci'], timeout: 240)
test('sim-service-2', sim_service, args: ['--seeds', '3..30', '--twice', '1'], suite: ['sim', 'full'], timeout: 600)
