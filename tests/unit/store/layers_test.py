#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The submodules of the store link only against the earlier submodules that engine/LAYERS allows.

The public headers declare functions of every submodule, so a check of includes alone would miss a cycle.
Usage: layers_test.py LAYERS LIBRARY
"""
import re
import subprocess
import sys
from pathlib import Path


def main(layers, library):
    allowed, errors = {}, []
    for module, names in re.findall(r"^store/(\w+):(.*)$", Path(layers).read_text(), re.M):
        errors += [f"{module} depends on {name}, a later module" for name in names.split() if name not in allowed]
        allowed[module] = {module, *names.split()}
    listing = subprocess.check_output(["nm", "--print-file-name", "--portability", "--extern-only", library], text=True)
    symbols = re.findall(r"(?:^|[/\[])([a-z]+)_(\w+\.c)\.o\]?: ([a-z]\w*) (\w)", listing, re.M)
    owners = {name: module for module, _, name, kind in symbols if kind in "TDRB"}
    if set(owners.values()) != set(allowed):
        errors.append(f"the library has the modules {sorted(set(owners.values()))}, unlike LAYERS")
    errors += [f"{module}/{file} uses {name} of {owners[name]}" for module, file, name, _ in symbols
               if name in owners and owners[name] not in allowed.get(module, ())]
    return "\n".join(errors) or 0


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
