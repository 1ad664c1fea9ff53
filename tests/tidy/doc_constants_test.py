#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""tools/dev/doc-constants notices a changed, new or removed constant."""
import subprocess
import tempfile
from pathlib import Path

TOOL = Path(__file__).resolve().parents[2] / "tools/dev/doc-constants"
PAGE = "<!-- every BIT_\\w+ -->\n| Size | {} | x | <!-- SIZE size -->\n| A | {} | <!-- BIT_A bit -->\n"

with tempfile.TemporaryDirectory() as root:
    header, page = Path(root, "engine/a.h"), Path(root, "docs/a.md")
    for path in (header, page):
        path.parent.mkdir()

    def run(source, *args):
        header.write_text(source)
        return subprocess.run([TOOL, *args, root], capture_output=True, text=True, check=False)

    good = "#define UNIT (1ull << 20) /* a\n comment */\n#define SIZE \\\n\t(UNIT * 3u)\n#define BIT_A 0x10u\n"
    page.write_text(PAGE.format("2 MiB", 4))
    assert run(good, "--check").returncode == 1 and "2 MiB" in page.read_text()
    assert run(good).returncode == 0 and page.read_text() == PAGE.format("3 MiB", 4)
    assert run(good, "--check").returncode == 0
    assert "add a table row for BIT_B" in run(good + "#define BIT_B 1\n").stderr
    assert "UNIT has 0 values" in run(good.replace("#define UNIT", "#define OTHER")).stderr
