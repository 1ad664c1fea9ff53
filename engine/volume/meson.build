# SPDX-License-Identifier: Apache-2.0
volume_sources = files(
  'bdev.c', 'export.c', 'extents.c', 'fair.c', 'fence.c', 'gate.c', 'group_io.c', 'throttle.c', 'volume.c',
)
