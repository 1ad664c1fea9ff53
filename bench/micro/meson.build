# SPDX-License-Identifier: Apache-2.0
executable('floor', 'floor.c', dependencies: dep_uring)
