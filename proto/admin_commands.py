#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Reads admin.proto and prints one macro call for each command, from the brackets in its comment:

ADMIN_COMMAND(CASE, field, Message, SESSION or CHANGE, handler, ROLE, audited, SCOPE, "group field", routed)
"""
import re
import sys

WORDS = {"session", "unrouted", "like", "site", "unaudited", "group"}
block = sys.stdin.read().split("oneof command {")[1].split("\n  }")[0]
for message, field, rest in re.findall(r"^ +(\w+) (\w+) = \d+;(.*)", block, re.M):
    role, *words = (re.findall(r"\[(.+?)\]", rest) or ["none"])[0].split()
    given = dict(word.partition("=")[::2] for word in words)
    if role not in ("client", "viewer", "operator", "admin") or given.keys() - WORDS:
        sys.exit(f"admin.proto: the comment of command {field} needs brackets with a role and known words")
    kind, prefix = ("SESSION", "serve") if "session" in given else ("CHANGE", "command")
    print(f"ADMIN_COMMAND({field.upper()}, {field}, Adm__{message}, {kind}, {prefix}_{given.get('like', field)}, "
          f"{'NONE' if role == 'client' else role.upper()}, "
          f"{int(role != 'viewer' and 'unaudited' not in given)}, "
          f"{'SITE' if 'site' in given else 'ANY'}, \"{given.get('group', 'group')}\", "
          f"{int('unrouted' not in given)})")
