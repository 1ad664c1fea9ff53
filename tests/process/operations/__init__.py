# SPDX-License-Identifier: Apache-2.0
"""The parts of operations_test.py."""
