# SPDX-License-Identifier: Apache-2.0
tls_sources = files('crl.c', 'handshake_queue.c', 'identity.c', 'issued.c', 'names.c', 'pki.c', 'principal.c', 'rendezvous.c', 'revocation.c', 'tls.c', 'tls_bio.c', 'tls_conn.c', 'tls_local.c', 'tls_threads.c', 'tls_words.c', 'trust.c')
tls_lib = static_library('ts_tls', tls_sources, include_directories: root_inc, dependencies: [base_dep, dep_ssl])
tls_dep = declare_dependency(link_with: tls_lib, include_directories: root_inc, dependencies: [base_dep, dep_ssl])
