# SPDX-License-Identifier: Apache-2.0
"""Every warning and error of the table of causes raises an alert, and none raises a second one.

advice.find also checks the alert of each cause that a test produces.
"""
import os
import re
from collections import Counter

from advice import find
from alerting import RULES, firing
from cluster import ROOT, wait_for
from monitoring.test_monitoring import Monitored

GENERAL = {"TwinshoreProblem", "TwinshoreSevereProblem", "TwinshoreSiteProblem"}


def general_alerts(c):
    scrapes = {member: c.metrics(member) if member in c.procs else None for member in c.all}
    return Counter((alert.get("instance", alert.get("site")), alert["cause"]) for alert in firing(scrapes)
                   if alert["alertname"] in GENERAL and alert["cause"] not in ("access-open", "cpu-starved"))


def test_each_cause_of_the_table_alerts_by_its_severity():
    rows = set(re.findall(r"(?m)^\| `([\w-]+)` \| (\w+) \|", (ROOT / "docs/reference/problems.md").read_text()))
    samples = "".join(f'twinshore_problem{{group="pg",cause="{cause}",level="{level}"}} 1\n' for cause, level in rows)
    assert len(rows) > 100
    assert {(alert["cause"], alert["severity"]) for alert in firing({"east": samples})} == {
        (cause, "critical" if level == "error" else level) for cause, level in rows if level != "notice"}


def test_the_table_names_alerts_that_exist():
    sources = "".join((ROOT / "engine/diagnosis" / name).read_text() for name in ("causes.tbl", "phrases.h"))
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
