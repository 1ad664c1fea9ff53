#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""embed_text.py NAME FILE: print C source that defines the string NAME with the content of FILE."""
import sys
from pathlib import Path


def main(name: str, path: Path) -> None:
    data = path.read_bytes()
    print(f"extern const char {name}[];\nconst char {name}[] = {{")
    for at in range(0, len(data), 32):
        print("".join(f"{byte}," for byte in data[at:at + 32]))
    print("0};")


if __name__ == "__main__":
    main(sys.argv[1], Path(sys.argv[2]))
