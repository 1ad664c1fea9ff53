# SPDX-License-Identifier: Apache-2.0
# This only provides a machine for .ci/run, which installs its own packages and decides what to test.
name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    container:
      image: buildpack-deps:bookworm # Debian 12 with git and Python
      # The tests create namespaces and loop devices, and keep their stores and hooks in memory.
      options: --privileged --init --tmpfs /dev/shm:rw,exec,size=12g
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # earlier releases are built from the history
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - name: Install GCC 16, which Debian 12 lacks
        run: |
          micromamba create -y -p /opt/gcc -c conda-forge gcc_impl_linux-64=16
          for name in cc gcc; do
            printf '#!/bin/sh\nexec /opt/gcc/bin/x86_64-conda-linux-gnu-gcc --sysroot=/ "$@"\n' >"/usr/local/bin/$name"
            chmod +x "/usr/local/bin/$name"
          done
      - run: .ci/run
        env: # the checkout belongs to the runner's user, and the tests run as root
          GIT_CONFIG_COUNT: 1
          GIT_CONFIG_KEY_0: safe.directory
          GIT_CONFIG_VALUE_0: "*"
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: logs
          path: build/logs
