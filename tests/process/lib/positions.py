# SPDX-License-Identifier: Apache-2.0
"""Waiting for a replica to reach a position in its journal."""
from cluster import wait_for


def wait_destaged(c, site, group="pg"):
    wait_for(f"{site} has destaged {group}", 60, lambda: (g := c.group(site, group))["fold_lsn"] == g["head_lsn"])


def wait_caught_up(c, site, primary, group="pg"):
    wait_for(f"{site} has all of {group}", 90,
             lambda: (c.group(site, group) or {}).get("commit_lsn") == c.group(primary, group)["head_lsn"])
