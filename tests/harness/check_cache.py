# SPDX-License-Identifier: Apache-2.0
"""The passes of deterministic checks: the linters and the model checker.

An entry is named after the contents of all that its check reads, and after the tool's version, so checkouts can share
$TS_CHECK_CACHE (default: ~/.cache/twinshore/checks). Failures are not stored. The directory may be deleted at any time.
"""
import contextlib
import functools
import hashlib
import os
import re
import subprocess
import tempfile
from pathlib import Path

DIRECTORY = Path(os.environ.get("TS_CHECK_CACHE") or
                 Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache", "twinshore/checks"))


@functools.cache
def version(tool, option="--version"):
    try:
        return re.findall(r"\d+\.[\d.]+", subprocess.run([tool, option], capture_output=True, text=True).stdout)
    except OSError:
        return None


class Entry:
    def __init__(self, facts, files):
        self.facts, self.files = facts, files
        self.path = self._locate()

    def _locate(self):
        digests = [hashlib.sha256(Path(file).read_bytes()).digest() for file in self.files]
        return DIRECTORY / hashlib.sha256(repr([self.facts, digests]).encode()).hexdigest()

    def get(self):
        """The text that was stored with the pass, or None."""
        try:
            return self.path.read_text()
        except OSError:
            return None

    def put(self, text=""):
        """Store a pass, unless an input was edited during the check or the cache is not writable."""
        with contextlib.suppress(OSError):
            if self._locate() == self.path:
                DIRECTORY.mkdir(parents=True, exist_ok=True)
                with tempfile.NamedTemporaryFile("w", dir=DIRECTORY, delete=False) as f:
                    f.write(text)
                os.replace(f.name, self.path)
