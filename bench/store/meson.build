# SPDX-License-Identifier: Apache-2.0
executable('store_bench', 'store_bench.c', 'rig.c', 'snapshot_cases.c', 'zipf.c',
           dependencies: [store_dep, uring_dep, proto_dep, cc.find_library('m', required: false)])
executable('store_model', 'store_model.c', 'model_admin.c', 'model_clients.c', 'model_disk.c', dependencies: store_dep)
