#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Print the C source of dashboard_files[] (engine/daemon/web/dashboard.h) for the files named as arguments."""
import sys
from pathlib import Path

TYPES = {".html": "text/html", ".css": "text/css", ".js": "text/javascript"}


def main(paths: list[Path]) -> None:
    print('#include "engine/daemon/web/dashboard.h"')
    for i, path in enumerate(paths):
        print(f"static const unsigned char file{i}[] = {{")
        data = path.read_bytes()
        for at in range(0, len(data), 32):
            print("".join(f"{byte}," for byte in data[at:at + 32]))
        print("};")
    print("const struct dashboard_file dashboard_files[] = {")
    for i, path in enumerate(paths):
        print(f'{{"/{path.name}", "{TYPES[path.suffix]}; charset=utf-8", file{i}, sizeof(file{i})}},')
    print("{0}};")


if __name__ == "__main__":
    main([Path(name) for name in sys.argv[1:]])
