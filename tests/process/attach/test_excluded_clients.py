# SPDX-License-Identifier: Apache-2.0
"""A connected client that an allow list no longer admits is reported before a switchover stops it."""
import contextlib
import subprocess

from advice import problems
from attach.test_follow import Attachment, client_certs, nbd
from cluster import wait_for


def notes(c, site, *args):
    done = subprocess.run([c.bin("twinshore"), "--admin", c.path(site, "admin"), *args], capture_output=True,
                          text=True, timeout=90, check=False)
    assert done.returncode == 0, done
    return done.stdout + done.stderr


def attachment(c):
    sites = (f"--site={nbd(c, site)}" for site in c.sites)
    return contextlib.closing(Attachment(c, *sites, "--tls-certs", client_certs(c)))


def test_the_commands_and_status_name_an_excluded_client(cluster):
    c = cluster(admin_tcp=True)
    c.create("8MiB")
    with attachment(c) as a:
        a.start()
        assert "(db1)" not in notes(c, "east", "allow", "add", "db1", "db2")
        assert "client-excluded" not in problems(c, "east")
        for command in "allow remove db1", "allow add db1:ro", "group set pg --allow db2":
            c.refuses("east", "it would exclude pg/db at 127.0.0.1:", *command.split())
        for entry in "db2", "db1:ro":
            c.allow_by_reload("east", entry)
            wait_for("it is excluded", 30, lambda: "client-excluded" in problems(c, "east"))
            assert "(db1)" in notes(c, "east", "site", "safe-to-stop", "east")
            assert "(db1)" not in notes(c, "east", "site", "safe-to-stop", "west")
            assert [row["excluded"] for row in c.ctl("east", "clients", "--interval", "10ms")["clients"]] == [True]
            c.allow_by_reload("east")
            wait_for("it is admitted", 30, lambda: "client-excluded" not in problems(c, "east"))


def test_another_site_warns_too(cluster):
    """These sites have no admin port, so the command reaches only the one at which it runs."""
    c = cluster()
    c.create("8MiB")
    with attachment(c) as a:
        a.start()
        c.allow_by_reload("east", "db2")
        wait_for("west warns", 30, lambda: "a client of pg at east" in notes(c, "west", "site", "safe-to-stop", "east"))
        assert "client-excluded" in problems(c, "west", "--cluster")


def test_attach_reports_a_denial_and_continues_when_it_ends(cluster):
    c = cluster()
    c.create("8MiB")
    with attachment(c) as a:
        a.start().served_by("east")
        c.ctl("east", "switchover", "pg", "--to", "west")
        c.ctl("west", "group", "set", "pg", "--allow", "db2", "--force")
        wait_for("the helper reports the denial", 30, lambda: "access denied" in a.listed()["reason"])
        c.ctl("west", "group", "set", "pg", "--allow", "off")
        a.served_by("west")
        a.close()
        c.ctl("west", "group", "set", "pg", "--allow", "db2", "--force")
        _, document = a.attach("--timeout", "3s")
        assert document["error"]["code"] == "permission" and "access denied" in document["error"]["message"]
