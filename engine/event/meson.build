# SPDX-License-Identifier: Apache-2.0
event_sources = files(
  'event_history.c',
)
