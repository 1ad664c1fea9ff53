# SPDX-License-Identifier: Apache-2.0
"""Every warning and error of the table of causes raises an alert, and none raises a second one.

cause_scrapes puts the facts of every cause through the diagnosis and the metrics of the admin server. advice.find
also checks the alert of each cause that a test produces in running daemons.
"""
import os
import re
import subprocess
from collections import Counter

from advice import find
from alerting import RULES, firing, reporting
from cluster import BUILD, ROOT, wait_for
from monitoring.test_monitoring import Monitored

GENERAL = {"TwinshoreProblem", "TwinshoreSevereProblem", "TwinshoreSiteProblem"}


def general_alerts(c):
    scrapes = {member: c.metrics(member) if member in c.procs else None for member in c.all}
    return Counter((alert.get("instance", alert.get("site")), alert["cause"]) for alert in firing(scrapes)
                   if alert["alertname"] in GENERAL and alert["cause"] not in ("access-open", "cpu-starved"))


def test_each_cause_of_the_table_reaches_the_metrics_and_alerts_by_its_severity():
    table = set(re.findall(r"(?m)^\| `([\w-]+)` \| (\w+) \|", (ROOT / "docs/reference/problems.md").read_text()))
    assert len(table) > 100
    output = subprocess.check_output([f"{BUILD}/tests/unit/admin/cause_scrapes"], text=True, timeout=120)
    scrapes = {f"s{i}": text for i, text in enumerate(output.split("# EOF\n")[:-1])}
    alerts, seen = firing(scrapes, apart=True), set()
    for cluster, text in scrapes.items():
        raised = [alert for alert in alerts if alert["cluster"] == cluster]
        problems = set(re.findall(r'(?m)^twinshore_\w*problem\{.*cause="([\w-]+)",level="(\w+)"', text))
        for cause, level in problems:
            severities = {alert["severity"] for alert in reporting(cause, text, raised)}
            assert level == "notice" or severities & {"critical", level}, f"{cause} raises only {raised}"
            assert level != "notice" or not any(alert.get("cause") == cause for alert in raised)
        assert problems or not raised
        seen |= {cause for cause, _ in problems}
    # `status --cluster` infers copy-missing when a primary has not answered. That primary's metrics have the cause.
    assert {cause for cause, level in table if level != "notice"} - seen == {"copy-missing"}


def test_the_table_names_alerts_that_exist():
    sources = "".join((ROOT / "engine/shard/diagnosis" / name).read_text() for name in ("causes.tbl", "phrases.h"))
    named = set(" ".join(re.findall(r'(?:\.alerts =|define \w+_ALERTS)[\s\\]+"([^"]*)"', sources)).split())
    assert len(named) > 10 and named <= set(re.findall(r"alert: Twinshore(\w+)", RULES.read_text()))


def test_problems_without_an_alert_of_their_own_raise_one_even_during_an_outage():
    with Monitored() as c:
        c.populate()
        c.add_target("south")
        wait_for("nothing is wrong", 60, lambda: not general_alerts(c))
        c.ctl("east", "policy", "pause", "pg", "daily")
        os.unlink(c.store_of("east"))
        find(c, "east", "protection-paused")
        find(c, "east", "config-restart-at-risk")
        c.kill("west")
        c.wait_state("east", "degraded")
        expected = {("east", "protection-paused"), ("east", "config-restart-at-risk")}
        wait_for("only these alert", 60, lambda: {key for key in general_alerts(c) if key[0] != "south"} == expected)


def test_a_lost_member_raises_only_the_dedicated_alerts():
    with Monitored() as c:
        c.populate()
        c.add_target("south")
        for member, site, cause in (("witness", "east", "no-automatic-failover"), ("west", "east", "peer-down"),
                                    ("south", "east", "replica-unreachable"), ("east", "west", "peer-down")):
            c.kill(member)
            find(c, site, cause)
            wait_for(f"the loss of {member} is not reported twice", 30, lambda: not general_alerts(c))
            c.start(member)
            c.in_sync()
