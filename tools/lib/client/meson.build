# SPDX-License-Identifier: Apache-2.0
client_sources = files('accessors.c', 'client.c', 'cluster.c', 'cluster_route.c',
                       'connection.c', 'error.c', 'groups.c', 'holders.c', 'host_names.c', 'revocations.c', 'router.c',
                       'sites.c', 'survey.c')
client_lib = static_library('ts_client', client_sources, c_args: admin_c_args, include_directories: root_inc,
                            dependencies: [admin_proto_dep, proto_dep, certs_dep, endpoints_dep])
client_dep = declare_dependency(link_with: client_lib, include_directories: root_inc,
                                dependencies: [admin_proto_dep, proto_dep, certs_dep, endpoints_dep])

# The installed libraries compile their few engine files again as position-independent code.
client_pic = static_library('ts_client_pic', client_sources, admin_pb, admin_commands,
  files('../../../proto/admin/codes.c', '../../../proto/admin/command_table.c',
        '../../../proto/admin/frame.c', '../../../engine/base/assert.c',
        '../../../engine/base/err.c', '../../../engine/config/certs.c', '../../../engine/tls/crl.c',
        '../../../engine/tls/identity.c', '../../../engine/tls/names.c',
        '../../../engine/tls/principal.c', '../../../engine/tls/tls_words.c', '../../../engine/tls/trust.c',
        '../../../engine/os/posix/address.c', '../../../engine/os/posix/address_input.c', '../../../engine/os/posix/file.c',
        '../../../engine/os/posix/rename_lock.c', '../../../engine/os/posix/resolver.c',
        '../../../proto/endpoints.c'),
  c_args: admin_c_args + ['-ffunction-sections', '-fdata-sections'], include_directories: root_inc, pic: true,
  dependencies: [dep_protobuf, dep_ssl])

# The generated message structs grow with the protocol, so each release has its own soname, and
# its own package in debian/control.  The typed functions hide those structs, and keep their soname.
client_abi = meson.project_version()
client_libraries = []
foreach library : [['twinshore', 'exports.map', client_abi, 'Client of the Twinshore admin API', ['libprotobuf-c']],
                   ['twinshore-stable', 'exports_stable.map', '1', 'Typed client of Twinshore with a stable ABI', []]]
  client_libraries += shared_library(library[0], link_whole: client_pic, dependencies: [dep_protobuf, dep_ssl, dependency('threads')],
    # A name lookup may still be running at dlclose.
    link_args: ['-Wl,--gc-sections', '-Wl,-z,nodelete', '-Wl,--version-script=' + meson.current_source_dir() / library[1]],
    link_depends: library[1], override_options: ['b_lundef=@0@'.format(get_option('b_sanitize') == 'none')],
    soversion: library[2], install: true)
  import('pkgconfig').generate(name: library[0], description: library[3], subdirs: ['.', 'twinshore'],
                               libraries: ['-L${libdir}', '-l' + library[0]], requires: library[4],
                               version: meson.project_version())
endforeach
client_shared = client_libraries[0]
client_stable = client_libraries[1]
install_headers('twinshore.h', 'twinshore_cluster.h', 'twinshore_stable.h', subdir: 'twinshore')
