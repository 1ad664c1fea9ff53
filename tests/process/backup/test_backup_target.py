#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Targets on the servers, libraries and credentials that users have."""
import json
import os
import shutil
import subprocess
from pathlib import Path
from unittest import mock

import pytest

from cases import MIB
from cluster import wait_for
from marks import needs_root
from protection import Protected
from s3_mock import MockS3
from s3_server import Minio, Rclone, SeaweedFS, backported_libcurl
from scenes import expect
from volume_data import volume_data

NOBODY = 65534
SSE = "server-side-encryption"


def add(c, *arguments):
    return ("backup", "target", "add", "t", *arguments, "--key-file", str(c.key), "--generate-key", "--replace")


def round_trip(c, count=3):
    for n in range(count):
        c.write("east", volume_data(5 * MIB if n == 0 else 8192))
        c.back_up(f"s{n}")
    c.ctl("east", "backup", "prune", "pg", "--keep", "2", "--compact")
    expect("the newest remain", c.backups("east") == [f"s{count - 2}", f"s{count - 1}"])
    c.expect_restore("pg", c.content("east"), "east")


def lock_stored_target(c):
    """As an earlier version could, without a probe."""
    path = c.root / "east/store.protect/targets/t"
    path.write_text(json.dumps({**json.loads(path.read_text()), "lock_seconds": 86400}))


def expect_lock_is_refused_without_harm(c, target):
    c.refuses("east", "Object Lock", *add(c, *target, "--lock", "1d"))
    c.add_target("east", *target)
    round_trip(c)
    c.refuses("east", "Object Lock", *add(c, *target, "--lock", "1d"))
    lock_stored_target(c)
    c.refuses("east", "Object Lock", "backup", "create", "pg")
    c.refuses("east", "Object Lock", "backup", "prune", "pg", "--keep", "9")
    c.ctl("east", "backup", "verify")
    c.expect_restore("pg@s2", c.content("east"), "east")


def test_a_server_that_only_pretends_is_refused():
    with Protected(alone=True) as c:
        c.create_local()
        with MockS3(locks="forgets") as s3:
            c.refuses("east", "does not report it", *add(c, *s3.target(c.root / "s3"), "--lock", "1d"))
            s3.locks = "reports"
            c.refuses("east", "deletes an object that is locked", *add(c, *s3.target(c.root / "s3"), "--lock", "1d"))
            s3.drops_writes = True
            c.refuses("east", "does not return the object", *add(c, *s3.target(c.root / "s3")))
            expect("nothing is left", not any(s3.objects.values()) and not c.key.exists(), s3.objects)
        with MockS3("swift", page=2) as s3:
            s3.ignores_ranges = True
            expect_lock_is_refused_without_harm(c, s3.target(c.root / "s3"))
            s3.read_only = True
            c.add_target("west", *s3.target(c.root / "s3"))
            c.expect_restore("pg@s2", c.content("east"))


def listings_continue_in_the_dialect_of(dialect):
    with Protected(alone=True) as c, MockS3(dialect, page=2) as s3:
        c.create_local()
        c.add_target("east", *s3.target(c.root / "s3"), "--sse-kms-key-id", "alias/k", "--storage-class", "STANDARD_IA")
        round_trip(c, 4)
        for method, key, headers in s3.requests:
            sent = [headers[f"x-amz-{name}"] for name in (SSE, f"{SSE}-aws-kms-key-id", "storage-class")]
            expect("uploads have the headers",
                   method != "PUT" or sent == ["aws:kms", "alias/k", None if "leases/pg/" in key else "STANDARD_IA"])
        expect("no lease or probe is left", not any(v for key, v in s3.objects.items() if key.startswith("leases/")))
        if dialect == "gcs":
            for key in [key for key, versions in s3.objects.items() if versions and key.startswith("data/")]:
                s3.store(key, {}, b"overwritten")
            c.expect_restore("pg", c.content("east"), "east")
        c.refuses("east", "readable at any time", *add(c, *s3.target(c.root / "s3"), "--storage-class", "GLACIER"))
        c.refuses("east", "invalid --sse", *add(c, *s3.target(c.root / "s3"), "--sse", "a\r\nb: c"))


def test_google_cloud_storage_is_listed_past_one_page():
    listings_continue_in_the_dialect_of("gcs")


@pytest.mark.full
def test_libcurl_from_backports_signs_continuation_tokens():
    with mock.patch.dict(os.environ, backported_libcurl()):
        listings_continue_in_the_dialect_of("aws")


def test_a_restore_survives_the_renewal_of_its_credentials():
    with Protected(alone=True) as c, MockS3() as s3:
        c.create_local()
        file, issued, program = c.root / "s3", c.root / "issued", c.root / "program"
        c.add_target("east", *s3.target(file))
        c.write("east", volume_data(8 * MIB))
        c.back_up("a")
        s3.secrets.update(second="2", third="3", fourth="4")
        steps = [lambda: file.write_text(""), lambda: s3.expired.add("tester"), file.unlink,
                 lambda: file.write_text("AWS_ACCESS_KEY_ID=second\nAWS_SECRET_ACCESS_KEY=half"),
                 lambda: file.write_text("\ufeff[default]\r\naws_access_key_id=second\r\naws_secret_access_key=2\r\n")]
        s3.before_request = lambda *_: steps and steps.pop(0)()
        c.expect_restore("pg", c.content("east"), "east")
        expect("each step happened", not steps)

        def issue(name):
            issued.write_text(json.dumps({"Version": 1, "AccessKeyId": name, "SecretAccessKey": s3.secrets[name],
                                          "SessionToken": "a+b/" * 500, "Expiration": "2100-01-01T00:00:00Z"}))
        issue("third")
        program.write_text(f"echo >> {c.calls}; cat {issued}")
        file.write_text(f"[default]\naws_access_key_id=tester\naws_secret_access_key=secret\n"
                        f"[profile backup]\ncredential_process = sh '{program}'\n")
        file.chmod(0o600)
        with mock.patch.dict(os.environ, AWS_PROFILE="backup"):
            expect("the daemon uses the profile too", c.ctl("east", *add(c, *s3.target(file)))["daemon_access"])
        c.calls.write_text("")
        steps += [lambda: None, lambda: (issue("fourth"), s3.expired.add("third"))]
        c.expect_restore("pg", c.content("east"), "east")
        expect("the program runs only when it has to", len(c.called()) == 2, c.called())
        with mock.patch.dict(os.environ, AWS_CONFIG_FILE=str(file), AWS_SHARED_CREDENTIALS_FILE="/dev/null"):
            c.ctl("east", *add(c, *s3.target(file)[:3], "--profile", "backup"))
            file.chmod(0o666)
            c.refuses("east", "other users can change", "backup", "list")


def test_the_region_comes_from_the_environment_or_the_profile():
    with Protected(alone=True) as c, MockS3() as s3:
        file = c.root / "s3"
        target = s3.target(file)
        keys = "aws_access_key_id = tester\naws_secret_access_key = secret\n"
        file.write_text(f"[default]\n{keys}region = eu-west-3\n[profile role]\nrole_arn = arn:aws:iam::1:role/r\n"
                        f"[profile both]\n{keys}role_arn = arn:aws:iam::1:role/r\n")
        for region, variables, options in [("eu-west-3", {}, ()), ("a-1", {"AWS_DEFAULT_REGION": "a-1"}, ()),
                                           ("b-1", {"AWS_DEFAULT_REGION": "a-1", "AWS_REGION": "b-1"}, ()),
                                           ("c-1", {"AWS_REGION": "b-1"}, ("--region", "c-1"))]:
            with mock.patch.dict(os.environ, variables):
                c.add_target("east", *target, *options, "--replace")
            c.ctl("east", "backup", "list")
            assert f"/{region}/s3/" in s3.requests[-1][2]["Authorization"]
        with mock.patch.dict(os.environ, AWS_REGION="a\r\nb: c"):
            c.refuses("east", "region from AWS_REGION", *add(c, *target))
        c.refuses("east", "role_arn is not supported", *add(c, *target, "--profile", "role"))
        added = subprocess.run([c.bin("twinshore"), "--admin", c.path("east", "admin"),
                                *add(c, *target, "--profile", "both")], capture_output=True, text=True, check=True)
        assert "warning: role_arn is not supported" in added.stderr


def test_a_key_file_may_begin_with_a_byte_order_mark():
    with Protected(alone=True) as c:
        c.create_local()
        c.add_target("east")
        c.back_up("a")
        c.key.write_bytes(b"\xef\xbb\xbf" + c.key.read_bytes().replace(b"\n", b"\r\n"))
        c.add_target("west")
        expect("it is the same key", c.backups("west") == ["a"])


@needs_root()
def test_access_is_checked_as_the_user_of_the_daemon():
    def become_nobody():
        os.setgroups([])
        os.setresgid(NOBODY, NOBODY, NOBODY)
        os.setresuid(NOBODY, NOBODY, NOBODY)

    with Protected(alone=True, stores=1, tls=False) as c:
        c.stop("east")
        c.root.chmod(0o755)
        programs = c.root / "programs"
        programs.mkdir()
        for program in c.bin("twinshored"), Path(c.build, "tools/cmd/protect/twinshore-protect"):
            shutil.copy(program, programs)
        subprocess.run(["chown", "-R", f"{NOBODY}:{NOBODY}", c.root / "east"], check=True)
        c.reboot("east")
        c.before_exec["east"] = become_nobody
        with mock.patch.object(c, "bin", lambda name: str(programs / name)):
            c.start("east")
        c.wait_admin("east")
        c.create_local()
        expect("the daemon can use what root has created", c.ctl("east", *add(c, str(c.repo / "a/b")))["daemon_access"])
        c.ctl("east", "policy", "set", "pg", "p", "--every", "366d", "--keep", "1", "--backup", "t")
        c.ctl("east", "policy", "run", "pg", "p")
        c.wait_task("east", "backup", "ok")
        os.chown(c.key, 0, 0)
        result = c.ctl("east", *add(c, str(c.repo / "a/b")))
        expect("an unreadable key is reported", not result["daemon_access"] and "key file" in result["daemon_error"])
        c.wait_task("east", "backup", "failing", "key file")


def test_removing_a_target_deletes_its_base_snapshot():
    with Protected(alone=True) as c:
        c.create_local()
        c.add_target("east")
        c.back_up("mine")
        c.ctl("east", "backup", "create", "pg")
        expect("there is a base", len(c.snapshots("east")) == 2)
        c.ctl("east", "backup", "target", "remove", "t")
        wait_for("only the user's snapshot remains", 60, lambda: list(c.snapshots("east")) == ["mine"])
        expect("the backups remain", len(list(Path(c.repo, "points/pg").iterdir())) == 2)


@pytest.mark.full
def test_rclone_keeps_backups_and_is_not_trusted_with_locks():
    with Protected(alone=True) as c, Rclone() as server:
        c.create_local()
        expect_lock_is_refused_without_harm(c, server.target("bucket/prefix"))


@pytest.mark.full
def test_seaweedfs_keeps_and_locks_backups():
    with SeaweedFS() as server:
        for bucket, lock in ("plain", []), ("locked", ["--lock", "1d"]):
            with Protected(alone=True) as c:
                c.create_local()
                server.create_bucket(bucket, locking=bool(lock))
                c.add_target("east", *server.target(bucket), *lock)
                if lock:
                    c.write("east", volume_data(5 * MIB))
                    c.back_up("a")
                    server.delete_everything(bucket)
                    c.expect_restore("pg", c.content("east"), "east")
                else:
                    round_trip(c)
                    c.refuses("east", "Object Lock", *add(c, *server.target(bucket), "--lock", "1d"))


@pytest.mark.full
def test_minio_works_with_libcurl_from_backports():
    with mock.patch.dict(os.environ, backported_libcurl()), Protected(alone=True) as c, Minio() as server:
        c.create_local()
        server.create_bucket("bucket")
        c.add_target("east", *server.target("bucket"), "--storage-class", "REDUCED_REDUNDANCY")
        round_trip(c)
