# SPDX-License-Identifier: Apache-2.0
# Also for programs that need no other format.
endpoints_lib = static_library('ts_endpoints', 'endpoints.c', include_directories: root_inc)
endpoints_dep = declare_dependency(link_with: endpoints_lib, include_directories: root_inc)

proto_sources = files(
  'archive.c',
  'block_version.c',
  'labels.c',
  'label_catalog.c',
  'holders.c',
  'service_label.c',
  'fence_labels.c',
  'writer_label.c',
  'label_terms.c',
  'record_extension.c',
  'quorum.c',
  'record.c',
  'record_place.c',
  'record_snap.c',
  'repl.c',
  'restore_state.c',
  'saved_labels.c',
  'segment.c', 'shared_log.c',
  'store.c',
  'store_leaf.c',
  'volume_options.c',
)
if proto_sources.length() > 0
  proto_lib = static_library('ts_proto', proto_sources, include_directories: root_inc, dependencies: [base_dep, dep_protobuf])
  proto_dep = declare_dependency(link_with: [proto_lib, endpoints_lib], include_directories: root_inc, dependencies: [base_dep, dep_protobuf])
else
  proto_dep = declare_dependency(include_directories: root_inc, dependencies: [base_dep, dep_protobuf])
endif

# The admin protocol: generated, so its warnings are not ours.
protoc_c = find_program('protoc-c')
admin_include = get_option('includedir') / 'twinshore/proto'
admin_pb = custom_target('admin.pb-c', input: ['admin.proto', 'admin_objects.proto', 'admin_codes.proto'],
                         output: ['admin.pb-c.c', 'admin.pb-c.h', 'admin_objects.pb-c.c', 'admin_objects.pb-c.h',
                                  'admin_codes.pb-c.c', 'admin_codes.pb-c.h'],
                         install: true, install_dir: [false, admin_include, false, admin_include, false, admin_include],
                         command: [protoc_c, '--c_out=@OUTDIR@', '--proto_path=@CURRENT_SOURCE_DIR@', '@INPUT@'])
admin_commands = custom_target('admin commands', input: 'admin.proto', output: 'admin_commands.h', feed: true, capture: true,
                               command: [find_program('admin_commands.py')])
install_headers('admin.proto', 'admin_codes.proto', 'admin_objects.proto', subdir: 'twinshore/proto')
admin_pb_lib = static_library('ts_admin_pb', admin_pb, c_args: ['-w'], include_directories: root_inc,
                              dependencies: [dep_protobuf])
admin_pb_dep = declare_dependency(link_with: admin_pb_lib, sources: [admin_pb[1], admin_commands], include_directories: root_inc,
                                  dependencies: [dep_protobuf])
subdir('admin')
