# SPDX-License-Identifier: Apache-2.0
"""A guest's answers are read from a console that its kernel writes to as well."""
from machine import rejoin_answers


def test_kernel_messages_may_interrupt_an_answer_anywhere():
    answer, messages = "@ run 0\r\n", "[   36.265638] block nbd3: Connection timed out\r\n" * 2
    for at in range(len(answer)):
        assert rejoin_answers(answer[:at] + messages + answer[at:]) == messages + answer
