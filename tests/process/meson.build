# SPDX-License-Identifier: Apache-2.0
# The programs that the process tests use.  pytest finds the tests themselves.
executable('wan_relay', 'lib/wan_relay.c')
dep_nbd = dependency('libnbd', include_type: sys, required: false)
if dep_nbd.found()
  executable('ack_writer', 'lib/ack_writer.c', dependencies: [dep_nbd])
endif
if get_option('tests')
  executable('library_typed_user', 'lib/library_typed_user.c', link_with: client_stable,
             include_directories: include_directories('../../tools/lib/client'))
  executable('library_user', 'lib/library_user.c', admin_pb[1], c_args: admin_c_args, link_with: client_shared,
             include_directories: [root_inc, '../../tools/lib/client'], dependencies: [dep_protobuf, dep_threads])
  executable('library_follower', 'lib/library_user.c', 'lib/library_follow.c', admin_pb[1], c_args: admin_c_args,
             link_with: client_shared, link_args: '-Wl,--wrap=ts_open',
             include_directories: [root_inc, '../../tools/lib/client'], dependencies: [dep_protobuf, dep_threads])
  executable('nbd_timeout', 'lib/nbd_timeout.c', dependencies: attach_helper_dep)
  shared_module('clock_step', 'lib/clock_step.c', override_options: ['b_sanitize=none'])
  shared_module('slow_answers', 'lib/slow_answers.c', override_options: ['b_sanitize=none'])
  shared_module('refusing_curl', 'lib/refusing_curl.c', dependencies: dep_curl, override_options: ['b_sanitize=none'])
  shared_module('fake_nbd_driver', 'lib/fake_nbd_driver.c', override_options: ['b_sanitize=none'])
endif
