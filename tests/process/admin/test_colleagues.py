# SPDX-License-Identifier: Apache-2.0
"""What a second administrator meets: sudo, shared directories, paths with spaces and pasted files."""
import os
import stat
import subprocess
from pathlib import Path

import pytest

from cluster import BUILD, find_bin
from marks import needs_root

TWINSHORE = find_bin(BUILD, "twinshore")


def run(*command, **variables):
    return subprocess.run(command, env={**os.environ, **variables}, capture_output=True, text=True, check=False)


@pytest.mark.parametrize("mode, files, directories", [(0o2770, 0o660, 0o2770), (0o2750, 0o640, 0o2750),
                                                      (0o777, 0o600, 0o700)])
def test_only_a_setgid_target_passes_on_its_access(cluster, mode, files, directories):
    c = cluster(sites=["east"], stores=1)
    c.create_local()
    vault = Path(c.path("east", "vault"))
    vault.mkdir()
    vault.chmod(mode)
    c.ctl("east", "backup", "target", "add", "t", str(vault), "--key-file", str(vault / "key"), "--generate-key")
    c.do_io("east", "write -P 1 0 64k")
    c.ctl("east", "backup", "create", "pg")
    found = {(path.is_dir(), stat.S_IMODE(path.stat().st_mode)) for path in vault.rglob("*") if path.name != "key"}
    assert found == {(False, files), (True, directories)}
    assert stat.S_IMODE((vault / "key").stat().st_mode) == 0o600


@needs_root()
def test_sudo_finds_the_configuration_of_its_user(tmp_path):
    (tmp_path / ".config/twinshore").mkdir(parents=True)
    (tmp_path / ".config/twinshore/client.yaml").write_text("typo: 1\n")
    (tmp_path / "passwd").write_text(f"root:x:0:0::/root:/bin/sh\nalice:x:1000:1000::{tmp_path}:/bin/sh\n")
    script = f"mount --bind {tmp_path}/passwd /etc/passwd; unset TWINSHORE_CLIENT_CONFIG; {TWINSHORE} df"
    for user, is_read in ("alice", True), ("root", False):
        done = run("unshare", "--mount", "sh", "-c", script, SUDO_USER=user, XDG_CONFIG_HOME="/nonexistent")
        assert (f"{tmp_path}/.config/twinshore/client.yaml" in done.stderr) == is_read, done.stderr


def test_advice_can_be_pasted_although_its_path_has_a_space(tmp_path):
    directory = tmp_path / "our $CA's files!"
    advice = run(TWINSHORE, "pki", "init", str(directory)).stdout.split("twinshore pki site ")[1].split(" NAME")[0]
    assert run("sh", "-c", f"printf %s {advice}").stdout == str(directory)


def test_an_invisible_character_in_a_key_is_named(cluster, tmp_path):
    c = cluster(sites=["east"], stores=1)
    c.wait_admin("east")
    (tmp_path / "keys").write_text("AWS_ACCESS_KEY_ID=AKIA\u00a0\nAWS_SECRET_ACCESS_KEY=secret\n", encoding="utf-8")
    done = run(TWINSHORE, "--admin", c.path("east", "admin"), "backup", "target", "add", "t", "s3://b/p", "--endpoint",
               f"http://127.0.0.1:{c.metrics_port('east')}", "--credentials", str(tmp_path / "keys"), "--key-file",
               str(tmp_path / "key"), "--generate-key")
    assert done.returncode != 0 and "AWS_ACCESS_KEY_ID contains a no-break space" in done.stderr, done.stderr


def test_a_file_that_is_nested_too_deeply_is_refused_as_such(tmp_path):
    path = tmp_path / "deep.yaml"
    path.write_text("name: east\nsites: " + "[" * 30000)
    for command in ((find_bin(BUILD, "twinshored"), "--check", "--config", path),
                    (TWINSHORE, "--client-config", path, "status")):
        assert ":2: lists and mappings are nested more than 64 levels deep" in run(*command).stderr
