#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""The alert rules, the Grafana dashboard and the data of the web page.  test_dashboard.py uses a browser."""
import http.client
import json
import re
from pathlib import Path

import nbd

from cluster import wait_for
from protection import Protected
from scenes import expect

RULES = Path(__file__).resolve().parents[3] / "tools/monitoring/alerts.yaml"
RULE_TESTS = Path(__file__).resolve().with_name("alerts_test.yaml")


class Monitored(Protected):
    def __init__(self, **options):
        super().__init__(south="distant", **options)
        self.member_config["witness"] = {"metrics.listen": f"127.0.0.1:{self.metrics_port('witness')}"}

    def populate(self, size="8MiB"):
        """Group pg with both kinds of replica, a policy, a backup and a drill."""
        self.create(size)
        self.in_sync()
        self.ctl("east", "group", "set", "pg", "--async", "south", "--rpo", "5m")
        self.do_io("east", "write -P 1 0 1M", "read 0 4k")
        for site in ("east", "west"):
            self.add_target(site)
        self.ctl("east", "policy", "set", "pg", "daily", "--every", "1d", "--keep", "7", "--backup", "t")
        self.ctl("east", "policy", "run", "pg", "daily")
        self.wait_task("east", "backup", "ok")
        wait_for("west has the snapshot", 60, lambda: self.snapshots("west"))
        self.ctl("west", "drill", "pg", "--at", "west")
        self.wait_task("east", "drill", "ok")

    def page_data(self, site, path="/dashboard.json"):
        connection = http.client.HTTPConnection("127.0.0.1", self.metrics_port(site), timeout=30)
        connection.request("GET", path)
        return json.load(connection.getresponse())


def test_every_alert_fires_when_it_should():
    Protected.sh(["promtool", "test", "rules", str(RULE_TESTS)])
    expect("every alert has a test", set(re.findall(r"alert: (\w+)", RULES.read_text())) ==
           set(re.findall(r"alertname: (\w+)", RULE_TESTS.read_text())))


def unmatched(queries, metrics):
    """The metrics, and the label values, that the queries select but that no sample has."""
    patterns = set()
    for name, selector in re.findall(r"(twinshore_\w+)(\{[^}]*\})?", "\n".join(queries)):
        patterns.add(name + r"[{ ]")
        for label, values in re.findall(r'(\w+)=~?"([^"]*)"', selector.replace("$group", "pg")):
            patterns |= {rf'{name}\{{.*\b{label}="{value}"' for value in values.split("|") if label != "instance"}
    return [pattern for pattern in patterns if not re.search("^" + pattern, metrics, re.MULTILINE)]


def test_rules_and_panels_use_metrics_that_exist():
    grafana = json.loads(RULES.with_name("grafana.json").read_text())
    panels = [target["expr"] for panel in grafana["panels"] for target in panel["targets"]]
    queries = panels + [v["query"] for v in grafana["templating"]["list"]] + [RULES.read_text()]
    with Monitored() as c:
        rules = [{"record": f"panel{i}", "expr": q.replace("$__rate_interval", "1m")} for i, q in enumerate(panels)]
        (c.root / "panels").write_text(json.dumps({"groups": [{"name": "panels", "rules": rules}]}))
        c.sh(["promtool", "check", "rules", str(c.root / "panels")])

        c.populate()
        wait_for("south has a recovery point", 60, lambda: "twinshore_recovery_point_age_seconds{" in c.metrics("east"))
        c.ctl("east", "group", "create", "limited", "--copies", "1", "--primary", "east", "--quota", "1MiB")
        c.ctl("east", "volume", "create", "limited/db", "--size", "4MiB")
        writer = nbd.NBD()
        writer.connect_uri(c.uri("east", "limited/db"))
        writer.aio_zero(4 << 20, 0, flags=nbd.CMD_FLAG_NO_HOLE)
        wait_for("a write waits", 60, lambda: "twinshore_volume_waiting_bytes{" in c.metrics("east"))
        before = c.metrics("east")
        stages = dict(re.findall(r'_sum\{group="pg",volume="db",op="write",stage="(\w+)"\} (\S+)', before))
        expect("the network is part of the remote stage", 0 < float(stages["network"]) <= float(stages["remote"]))
        expect("creating a group is no failover", "twinshore_failover_seconds{" not in before)
        c.kill("east")
        c.wait_serving("west")
        missing = unmatched(queries, before + c.metrics("west"))
        expect("every selector matches a sample", not missing, missing)


def test_the_page_data_is_complete_and_has_no_secrets():
    with Monitored() as c:
        c.create_local()
        names = [f"g{i}" for i in range(9)]
        for name in names:
            c.ctl("east", "group", "create", name, "--copies", "1", "--primary", "east")
        c.do_io("east", "write 0 4k", "write 4k 4k")
        token = c.ctl("east", "holder", "set", "pg/db", "node1")["holder"]["token"]
        c.ctl("east", "label", "set", "pg", "note=confidential")
        c.add_target("east")
        c.ctl("east", "policy", "set", "pg", "p", "--every", "366d", "--keep", "1", "--backup", "t")
        c.key.unlink()
        c.run("east", "policy", "run", "pg", "p")
        c.wait_task("east", "backup", "failing", c.dir)
        data = c.page_data("east")
        expect("all groups are listed", [g["name"] for g in data["groups"]] == names + ["pg"])
        expect("the writes are counted", (data["io"]["write_bytes"], data["io"]["writes"]["count"]) == (8192, 2))
        expect("the failure shows", any(t["state"] == "failing" for t in data["groups"][-1]["tasks"]))
        objects = c.page_data("east", "/objects.json?filter=P")
        expect("the filter selects the volume", [v["name"] for v in objects["volumes"]] == ["db"], objects)
        expect("the daemon keeps samples", c.page_data("east", "/history.json")[0]["time"] < data["time"])
        for secret in (token, "confidential", c.dir):
            expect("no token, label or path is published", secret not in json.dumps([data, objects]), secret)
        expect("the witness lists the quorum", len(c.page_data("witness")["quorum"]["members"]) == 3)
