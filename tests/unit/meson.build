# SPDX-License-Identifier: Apache-2.0
# One folder per room; each lists its own tests.
foreach room : ['base', 'proto', 'option', 'store', 'plan', 'diagnosis', 'policy', 'sched', 'tls', 'quorum', 'etcd', 'repl', 'volume', 'nbd', 'backup', 'admin', 'uring', 'node', 'settings', 'attach', 'common', 'service', 'protect', 'app', 'csi', 'operator']
  subdir(room)
endforeach
