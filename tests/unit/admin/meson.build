# SPDX-License-Identifier: Apache-2.0
admin_test_sources = {
  'frame': [],
  'moment': [],
  'progress': [],
  'timestamp': [],
  'outlook': ['fake_conductor.c', 'fake_rooms.c'],
  'show': ['fake_conductor.c', 'fake_rooms.c'],
  'server': ['fake_archive.c', 'fake_conductor.c', 'fake_rooms.c', '../nbd/raw_client.c'],
}
foreach name, more : admin_test_sources
  test('admin-' + name,
       executable('admin_' + name + '_test', [name + '_test.c'] + more, c_args: admin_c_args,
                  include_directories: root_inc,
                  dependencies: [ctl_show_dep, admin_with_fakes_dep, testlib_dep, dep_check]),
       suite: 'unit', timeout: 120)
endforeach

# For tests/process/monitoring/test_problem_alerts.py.
executable('cause_scrapes', ['cause_scrapes.c', 'fake_conductor.c', 'fake_rooms.c'], c_args: admin_c_args, include_directories: root_inc,
           dependencies: [admin_with_fakes_dep, testlib_dep, dep_check])
