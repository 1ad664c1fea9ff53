# SPDX-License-Identifier: Apache-2.0
"""Shorthands for the markers of pytest.ini."""
import os

import pytest


def full(*values):
    """Parameters that only tools/test --full runs."""
    return pytest.param(*values, marks=pytest.mark.full)


def needs_root(*devices):
    return pytest.mark.skipif(os.geteuid() != 0 or not all(map(os.path.exists, devices)),
                              reason=" and ".join(("needs root", *devices)))
