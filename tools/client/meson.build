# SPDX-License-Identifier: Apache-2.0
client_sources = files('client.c', 'connection.c', 'error.c')
client_lib = static_library('ts_client', client_sources, c_args: admin_c_args, include_directories: root_inc,
                            dependencies: [admin_alone_dep, certs_dep])
client_dep = declare_dependency(link_with: client_lib, include_directories: root_inc,
                                dependencies: [admin_alone_dep, certs_dep])

# The installed library compiles its few engine files again as position-independent code.
# The generated message structs grow with the protocol, so each minor release has its own soname.
client_version = meson.project_version().split('.')
client_shared = shared_library('twinshore', client_sources, admin_pb, admin_commands,
  files('../../engine/admin/command_table.c', '../../engine/admin/frame.c', '../../engine/base/assert.c',
        '../../engine/base/err.c', '../../engine/node/certs.c', '../../engine/tls/identity.c', '../../engine/tls/names.c',
        '../../engine/tls/principal.c', '../../engine/tls/tls_words.c', '../../engine/tls/trust.c',
        '../../engine/uring/address.c', '../../engine/uring/address_input.c', '../../engine/uring/file.c'),
  c_args: admin_c_args + ['-ffunction-sections'], include_directories: root_inc, dependencies: [dep_protobuf, dep_ssl],
  link_args: ['-Wl,--gc-sections', '-Wl,--version-script=' + meson.current_source_dir() / 'exports.map'],
  link_depends: 'exports.map', override_options: ['b_lundef=@0@'.format(get_option('b_sanitize') == 'none')],
  version: meson.project_version(), soversion: client_version[0] + '.' + client_version[1], install: true)
install_headers('twinshore.h', subdir: 'twinshore')
import('pkgconfig').generate(name: 'twinshore', description: 'Client of the Twinshore admin API', subdirs: ['.', 'twinshore'],
                             libraries: ['-L${libdir}', '-ltwinshore'], requires: 'libprotobuf-c', version: meson.project_version())
