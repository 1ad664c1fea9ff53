# SPDX-License-Identifier: Apache-2.0
"""Images of test clusters: the files that an earlier release left behind, from which the current build starts.

An image is an archive of a cluster's directory, with the facts that its test needs in facts.json. It has no
certificates, so each run issues new ones. In links and text files, a placeholder stands for the directory. Raft's files
contain the members' addresses, so a cluster with voters is frozen and thawed in network namespaces, where those are
fixed. Only such a cluster keeps its configuration files. tests/images/make_images.py writes the images.
"""
import base64
import json
import signal
import subprocess
from pathlib import Path
from typing import Any

from releases import ROOT

IMAGES = ROOT / "tests/images"
PLACEHOLDER = b"@CLUSTER@"
TEXT_BYTES_MAX = 1 << 16
ALL_KEYS = base64.b64encode(b"\0").decode()


def _replace_directory(directory: Path, old: bytes, new: bytes) -> None:
    for path in directory.rglob("*"):
        if path.is_symlink():
            target = bytes(path.readlink()).replace(old, new)
            path.unlink()
            path.symlink_to(target.decode())
        elif path.is_file() and path.stat().st_size < TEXT_BYTES_MAX and path.suffix != ".settings":  # has a checksum
            if old in (data := path.read_bytes()) and b"\0" not in data:
                path.write_bytes(data.replace(old, new))


def kill_all(c: Any) -> None:
    """No member notices the end of another."""
    for member in c.procs:
        c.freeze(member)
    for daemon in c.procs.values():
        daemon.send_signal(signal.SIGKILL)
    for member in list(c.procs):
        c.kill(member)


def freeze(name: str, c: Any, facts: dict[str, Any]) -> None:
    directory = Path(c.dir)
    kill_all(c)
    if c.etcd:
        pairs = c.etcd.ask(0, "/v3/kv/range", key=ALL_KEYS, range_end=ALL_KEYS)["kvs"]
        facts = {**facts, "etcd": [{"key": pair["key"], "value": pair["value"]} for pair in pairs]}
    (directory / "facts.json").write_text(json.dumps(facts))
    _replace_directory(directory, c.dir.encode(), PLACEHOLDER)
    for site in c.sites:
        for store in c.store_paths(site):
            subprocess.run(["fallocate", "--dig-holes", store], check=True)
    left_out = ["./pki", "./etcd", "./*/log", "./*/admin", "./*/nbd",
                "./*/reserve",  # random bytes, which keep room in a backup repository
                *(f"./{member}/config" for member in c.all if not c.netns)]
    path = IMAGES / f"{name}.tar.xz"
    path.parent.mkdir(exist_ok=True)
    subprocess.run(["tar", "--create", "--sparse", "--sort=name", "--numeric-owner", "--mtime=2024-01-01",
                    "--use-compress-program=xz -9", "--no-wildcards-match-slash",
                    *(f"--exclude={pattern}" for pattern in left_out), "--file", path, "-C", directory, "."],
                   check=True)


def thaw(name: str, c: Any) -> dict[str, Any]:
    """Put the files in place before the members start. Returns the facts."""
    subprocess.run(["tar", "--extract", "--no-same-owner", "--file", IMAGES / f"{name}.tar.xz", "-C", c.dir],
                   check=True)
    _replace_directory(Path(c.dir), PLACEHOLDER, c.dir.encode())
    facts: dict[str, Any] = json.loads(Path(c.dir, "facts.json").read_text())
    for pair in facts.get("etcd", ()):
        assert c.etcd.ask(0, "/v3/kv/put", **pair)
    return facts
