# SPDX-License-Identifier: Apache-2.0
executable('make_staging', 'make_staging.c', dependencies: [store_bench_dep])
test('images', find_program('images_test.py'), args: [meson.project_build_root()],
     suite: 'process', timeout: 300, depends: [twinshored_exe, twinshore_exe])
