# SPDX-License-Identifier: Apache-2.0
"""Read the manual's commands, run them on a test bed, and compare their output with the page.

Commands are in `sh` fences or indented blocks. A `text` fence directly after an `sh` fence shows what the last
command of that block prints. Before the comparison, both sides lose whatever differs between two correct runs. A
command that only reports is repeated until it agrees, because a cluster needs time to settle. Any other runs once.
"""
import os
import re
import textwrap
import time
from typing import NamedTuple

from cluster import ROOT, expect
from starvation import stretch

BLOCK = re.compile(r"```sh\n(?P<fenced>.*?) *```(?:\n\n *```text\n(?P<output>.*?) *```)?"
                   r"|```(?P<language>\w*)\n.*?```"
                   r"|(?<=\n\n)(?P<indented>(?: {4}[^\n]*\n)+)", re.S)
REPORT = re.compile(r"(ssh \S+ )?(sudo )?twinshore (--admin \S+ )?"
                    r"(status|doctor|explain|attached|\w+ (status|list|show))\b")
PROGRESS = re.compile(r"(\S+: )?waiting: |twinshore: note: left out site ")  # depends on the site that is tried first
OVERLOAD = re.compile(r"(?m)^.* (waits for a CPU|stalls for) \d+% of the time.*")
VARYING = (
    (r"\d{4}-?\d\d-?\d\d[T ]\d\d:?\d\d(:?\d\d)?(\.\d+)?Z?", "TIME"),
    (r"(?<![\w.])\d+(\.\d+)? (ms|s|min|h|more days)\b( \d+ (s|min)\b)?|(?<=for )(\d+[hms])+\b", "DURATION"),
    (r"\b[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}\b|\b[0-9a-f]{16,}\b", "ID"),
    (r"(?<![\w.])\d+\.\d+\.\d+(?![\w.])", "VERSION"),
    (r"\b(epoch |term |LSN |branch-|nbd)\d+", r"\1N"),
    (r"\bleader (?!none|unknown)\w+", "leader NAME"),
    (r"(?<![\w.])(?<!of )[1-9][\d.]* ([KMGT]i)?B\b", "AMOUNT"),  # but neither zero nor a capacity
)


class Block(NamedTuple):
    commands: str
    output: str | None

    def split(self):
        """The earlier commands, and the last one with its continuation lines."""
        *earlier, last = re.split(r"(?<![\\|&])\n(?!\s|done\b)", self.commands)
        return "\n".join(earlier), last


def section(text, heading):
    """From a heading of the first or second level to the next one."""
    return re.split(rf"(?m)^##? {re.escape(heading)}$", text)[1].split("\n## ")[0]


def read(page, heading=None):
    text = (ROOT / page).read_text()
    return section(text, heading) if heading else text


def blocks(text, indented=False):
    found = list(BLOCK.finditer(text))
    expect("each output follows its commands", all(m["language"] != "text" for m in found), text)
    return [Block(textwrap.dedent(m["fenced"] or m["indented"]).strip(), m["output"])
            for m in found if m["fenced"] or indented and m["indented"]]


def commands(text, indented=False):
    return "".join(block.commands + "\n" for block in blocks(text, indented))


def _stable_lines(output, varying):
    output, overloads = OVERLOAD.subn("", output)
    output = re.sub(r"(?<=, warnings: )\d+", lambda total: str(int(total[0]) - overloads), output)
    epoch_column = None
    for line in output.splitlines():
        cells = re.split(r" {2,}", line.strip())
        if "EPOCH" in cells or not line:
            epoch_column = cells.index("EPOCH") if line else None
        cells = ["N" if column == epoch_column and cell.isdigit() else cell for column, cell in enumerate(cells)]
        line = " ".join(" ".join(cells).split())
        for pattern, name in (*varying, *VARYING):
            line = re.sub(pattern, name, line)
        if line and not PROGRESS.match(line):
            yield line + "\n"


def agrees(shown, output, varying=()):
    """A line `...` stands for any lines, except those with which `status` marks a problem."""
    pattern = "".join(r"(?:[^!].*\n)*" if line == "...\n" else re.escape(line)
                      for line in _stable_lines(shown, varying))
    return re.fullmatch(pattern, "".join(_stable_lines(output, varying))) is not None


def run_block(block, run, varying=(), seconds=120):
    if block.output is None:
        return run(block.commands)
    earlier, last = block.split()
    before, output = run(earlier) if earlier else "", run(last)
    recording = os.environ.get("TS_SHOW_OUTPUT") == "1"
    deadline = time.monotonic() + (5 if recording else stretch(seconds))
    while not (same := agrees(block.output, output, varying)) and REPORT.match(last) and time.monotonic() < deadline:
        time.sleep(0.5)
        output = run(last)
    detail = f"\n--- the page shows\n{block.output}--- `{last}` prints\n{output}"
    if recording and not same:
        print(detail, flush=True)
    expect("the manual shows the real output", same or recording, detail)
    return before + output


def follow(text, run, varying=()):
    """Run the fenced blocks of a text, and return all their output.

    `run(script)` returns the script's standard output and error, and raises if it fails. `varying` has further
    pairs of a pattern and its replacement, for what the cluster may choose.
    """
    return "".join(run_block(block, run, varying) for block in blocks(text))
