# SPDX-License-Identifier: Apache-2.0
uring_sources = files('call.c', 'clock.c', 'socket.c', 'spin.c', 'connect.c', 'device_discard.c', 'disk.c', 'host_memory.c', 'listener.c', 'loop.c',
  'mailbox.c', 'net.c', 'offload.c', 'random.c', 'signals.c', 'step_watch.c', 'thread.c', 'ticker.c',
)
if uring_sources.length() > 0
  uring_lib = static_library('ts_uring', uring_sources, include_directories: root_inc, dependencies: [base_dep, posix_dep, aio_dep, dep_uring, dep_threads])
  uring_dep = declare_dependency(link_with: uring_lib, include_directories: root_inc, dependencies: [base_dep, posix_dep, aio_dep, dep_uring, dep_threads])
else
  uring_dep = declare_dependency(include_directories: root_inc, dependencies: [base_dep, posix_dep, aio_dep, dep_uring, dep_threads])
endif
