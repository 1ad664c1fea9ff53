# SPDX-License-Identifier: Apache-2.0
executable('make_staging', 'make_staging.c', dependencies: [store_bench_dep])
