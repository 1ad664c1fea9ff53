# SPDX-License-Identifier: Apache-2.0
"""`init` writes valid files for each topology, and `doctor` finds broken setups."""
import json
import re
import subprocess
import tempfile
from pathlib import Path

import cluster
from cases import Sites
from cluster import wait_for
from scenes import expect

BUILD = Path(cluster.BUILD)


def twinshore(*args):
    p = subprocess.run([BUILD / "tools/cmd/ctl/twinshore", "--json", *args], capture_output=True, text=True,
                       check=False)
    return p.returncode, json.loads(p.stdout)


def test_init_supports_every_topology():
    for options, members in (("--site a=127.0.0.1", 0),
                             ("--site a=127.0.0.1 --async b=::1", 0),
                             ("--async b=127.0.0.2 --site a=localhost --witness w=127.0.0.3", 3),
                             ("--site a=127.0.0.1 --site b=127.0.0.1:7790 --async c=127.0.0.3", 3),
                             ("--site a=127.0.0.1 --site b=127.0.0.2 --async c=127.0.0.3 --witness 127.0.0.4", 3),
                             ("--site a=127.0.0.1 --site b=127.0.0.2 --site c=127.0.0.3 --witness 127.0.0.4", 4),
                             (" ".join(f"--site s{i}=127.0.0.1:{7000 + 10 * i}" for i in range(64)), 64)):
        with tempfile.TemporaryDirectory(suffix=" ü") as work:
            rc, doc = twinshore("init", work, "--in-place", *options.split())
            configs = [f for f in Path(work).glob("*/*.yaml") if f.name != "client.yaml"]
            expect("each machine has a file", rc == 0 and len(configs) == options.count("--"), doc)
            expect("the quorum's size", sum("members:" in f.read_text() for f in configs) == members, options)
            for config in configs[:6]:
                program = "twinshore-witness" if config.stem == "witness" else "twinshored"
                subprocess.run([BUILD / "engine/daemon/node" / program, "--config", config, "--check"],
                               stdout=subprocess.DEVNULL, check=True)
                expect("a machine gets only its own key, which is private",
                       [key.stat().st_mode & 0o77 for key in config.parent.glob("*.key")] == [0])
                for verb in ("renew", "revoke"):
                    expect(f"the CA can {verb} it", twinshore("pki", verb, f"{work}/ca", config.parent.name,
                                                              "--offline")[0] == 0)
            ca = Path(work, "ca/ca.key").read_text()
            expect("a second run is refused", twinshore("init", work, *options.split())[0] == 1)
            expect("the CA is unchanged", Path(work, "ca/ca.key").read_text() == ca)


def voters(config):
    return re.findall(r"name: ([\w-]+)", config.read_text().split("members:")[1])


def test_init_spreads_the_votes_over_the_zones():
    sites = "--site a1=h1 --site a2=h2 --site a3=h3 --site b1=h4 --zone b1=b"
    for more, expected in (("--site b2=h5 --zone b2=b", ["a1", "b1", "a2", "b2"]), ("", ["a1", "b1"])):
        with tempfile.TemporaryDirectory() as work:
            rc, doc = twinshore("init", work, *f"{sites} {more} --zone a --witness w".split())
            config = Path(work, "a3/twinshored.yaml")
            expect("the loss of either zone leaves a majority",
                   rc == 0 and voters(config) == [*expected, "witness"], doc)
            expect("the other sites get the unnamed zone", "zone: 'a'" in config.read_text())


def test_init_adds_machines_like_the_existing_ones():
    with tempfile.TemporaryDirectory() as work:
        first = "--site a=h1 --site b=h2 --witness h3 --client db1 --store /srv/s --store-size 3G"
        twinshore("init", work, *first.split())
        before = {f: f.read_bytes() for f in Path(work).glob("*/*")}
        for options, cause in (("--add c=h4 --add a=h5", "exists"), ("--add c=h4 --client x", "cannot be combined"),
                               ("--add c=h4 --zone d=z", "no such site"), ("--add db1=h4", "exists")):
            rc, doc = twinshore("init", work, *options.split())
            expect(f"'{options}' is rejected", rc != 0 and cause in doc["error"]["message"], doc)
            expect("nothing is written", set(Path(work).glob("*/*")) == set(before))
        rc, doc = twinshore("init", work, *"--add c=h4 --add d=h5 --zone z".split())
        expect("both are added", rc == 0 and [m["name"] for m in doc["machines"]] == ["c", "d"], doc)
        expect("no existing file changes", all(f.read_bytes() == text for f, text in before.items()))
        text = Path(work, "d/twinshored.yaml").read_text()
        expect("it joins, with the same clients and store",
               all(part in text for part in ("join: true", "zone: 'z'", "- 'db1'", "'/srv/s'")), text)
        expect("its store has the same size", f"stores='{3 << 30} " in Path(work, "d/install.sh").read_text())
        for site in "abcd":
            Path(work, site, "install.sh").write_text('twinshore store format "$store" --size 5GiB\n')
        twinshore("init", work, "--add", "e=h6")
        expect("so it has beside the scripts of 0.8.0", f"stores='{5 << 30} " in Path(work, "e/install.sh").read_text())
        expect("it trusts the same CA", Path(work, "d/ca.pem").read_bytes() == Path(work, "a/ca.pem").read_bytes())
    with tempfile.TemporaryDirectory() as work:
        add = ("init", work, "--add", "c=h4")
        expect("an empty directory is refused", twinshore(*add)[1]["error"]["code"] == "not_found")
        twinshore("init", work, "--site", "a=h1")
        expect("so is a site without a quorum", "no quorum" in twinshore(*add)[1]["error"]["message"])


def test_init_writes_nothing_for_invalid_input():
    for options, cause in (("", "--site"), ("--site a", "NAME=ADDRESS"), ("--site a=127.0.0.300", "IP address"),
                           ("--site a=0.0.0.0", "can reach"), ("--site A=h", "lowercase"), ("--site ca=h", "reserved"),
                           ("--site a=h --site b=i", "--witness"), ("--site a=h --async a=i", "name is already"),
                           ("--site a=h --async b=h", "address is already"), ("--site a=h --store /it's", "special")):
        with tempfile.TemporaryDirectory() as work:
            rc, doc = twinshore("init", work, *options.split())
            expect(f"'{options}' is rejected", rc == 2 and cause in doc["error"]["message"], doc)
            expect("nothing is written", not list(Path(work).iterdir()))


def finds(config, result, check, words):
    rc, doc = twinshore("doctor", "--config", config, "--timeout", "20")
    expect("only errors fail", rc == (doc["errors"] > 0), doc)
    expect(f"doctor reports {words}",
           any((f["result"], f["check"]) == (result, check) and words in f["message"] for f in doc["checks"]), doc)


def test_doctor_names_each_problem():
    with Sites(tls=True) as c:
        config, copy = Path(c.path("east", "config")), Path(c.path("east", "copy"))
        wait_for("a healthy cluster passes", 60, lambda: twinshore("doctor", "--config", config)[0] == 0)
        finds(config, "ok", "network", "RTT")
        finds(config, "warning", "access", "any user of this machine")
        Path(c.path("east", "store")).chmod(0o644)
        finds(config, "warning", "access", "mode 644")

        copy.write_text(config.read_text().replace("name: west", "name: north"))
        finds(copy, "error", "certificate", "has a certificate for 'west'")
        pki = c.path("east", "other")
        twinshore("pki", "init", pki)
        twinshore("pki", "site", pki, "east", "127.0.0.1")
        copy.write_text(re.sub(r"(?m)^tls:.*", f"tls: {{ca: {pki}/ca.pem, cert: {pki}/east.pem, key: {pki}/east.key}}",
                               config.read_text()))
        finds(copy, "error", "certificate", "cannot verify west")

        with tempfile.NamedTemporaryFile(dir="/dev/shm") as store:
            store.truncate(4096)
            copy.write_text(f"site: east\nstore: {store.name}\nadmin: {c.dir}/none\n")
            finds(copy, "warning", "store", "tmpfs")
        finds(copy, "error", "store", "store format")
        finds(copy, "error", "daemon", "cannot query")
        copy.write_text("stie: east\n")
        finds(copy, "error", "config", "did you mean 'site'")
        c.kill("witness")
        finds(config, "error", "network", "cannot reach witness")


def test_an_added_site_requires_the_allow_list_of_its_cluster(tmp_path):
    for options in "--cluster-allow --site a=h1 --site b=h2 --witness h3", "--add c=h4":
        assert twinshore("init", str(tmp_path), *options.split())[0] == 0
    for site in "abc":
        config = (tmp_path / site / "twinshored.yaml").read_text()
        assert "cluster_allow: required" in config and " allow:" not in config
