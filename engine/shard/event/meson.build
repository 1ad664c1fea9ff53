# SPDX-License-Identifier: Apache-2.0
event_lib = static_library('ts_event', 'event_history.c', 'event_log.c', include_directories: root_inc)
event_dep = declare_dependency(link_with: event_lib, dependencies: base_dep)
