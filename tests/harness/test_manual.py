# SPDX-License-Identifier: Apache-2.0
"""The comparison of the manual's output ignores only what differs between correct runs."""
import pytest

from cluster import Failed
from manual import Block, agrees, blocks, run_block

STATUS = """site west  store ok, 6 MiB of 256 MiB used  quorum ok, leader witness, east unreachable
GROUP  ROLE     STATE     PRIMARY  IN SYNC  EPOCH  VOLUMES  LAG  RECOVERY POINT
pg     primary  degraded  west     west     2      1        0 B  south 3 s ago
  ! east at 10.0.0.1 runs 0.7.0, and is not in the in-sync set since 2027-01-02T17:28:15.292Z
"""


@pytest.mark.parametrize("old, new", [(", 6 MiB", ", 6.5 MiB"), ("witness", "west"), (" 2 ", " 11 "), ("3 s", "2 min"),
                                      ("0.7.0", "0.10.1"), ("17:28", "09:00"), ("  ", "   ")])
def test_times_and_identifiers_may_differ(old, new):
    assert old in STATUS and agrees(STATUS, STATUS.replace(old, new))


@pytest.mark.parametrize("old, new", [("degraded", "in-sync"), ("primary", "secondary"), ("  west", "  east"),
                                      (" 1 ", " 2 "), ("0 B", "4 KiB"), ("256", "128"), ("witness", "none"),
                                      ("10.0.0.1", "10.0.1.1"), ("is not", "is"), ("3 s ago", "unknown"),
                                      ("GROUP", "more\nGROUP"), (STATUS, "")])
def test_nothing_else_may_differ(old, new):
    assert not agrees(STATUS, STATUS.replace(old, new))


def test_only_warnings_of_an_overloaded_machine_are_ignored():
    starved = "warning  cpu  east: a thread of the daemon of east waits for a CPU 40% of the time, which delays I/O\n"
    assert agrees("errors: 0, warnings: 0", starved + "errors: 0, warnings: 1")
    assert not agrees("errors: 0, warnings: 0", starved + "errors: 0, warnings: 2")


def test_omitted_lines_hide_no_problem():
    assert agrees("...\ndone\n", "one\ntwo\ndone\n")
    assert not agrees("...\ndone\n", "one\n  ! warning\ndone\n")
    assert not agrees("...\ndone\n", "not done\n")


def test_output_is_never_a_command():
    page = "```sh\na\nb \\\n  c\n```\n\n```text\nd\n\n    e\n```\n\n    f\n"
    first, second = blocks(page, indented=True)
    assert (first.split(), first.output, second) == (("a", "b \\\n  c"), "d\n\n    e\n", Block("f", None))
    with pytest.raises(Failed):
        blocks(page.replace("```text", "It prints:\n\n```text"))


def test_only_a_report_is_repeated():
    answers = ["new", "old", "new", "old"]
    assert run_block(Block("twinshore status pg", "new"), lambda _: answers.pop()) == "new"
    with pytest.raises(Failed):
        run_block(Block("twinshore promote pg", "new"), lambda _: answers.pop())
    with pytest.raises(Failed):
        run_block(Block("twinshore status pg", "new"), lambda _: "old", seconds=0)
