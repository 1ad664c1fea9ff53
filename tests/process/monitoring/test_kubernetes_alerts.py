#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""The alert rules for Protection and Recovery objects."""
import json
import re
import subprocess
from pathlib import Path

import yaml

ROOT = Path(__file__).resolve().parents[3]
RULES = ROOT / "tools/monitoring/kubernetes-alerts.yaml"
SHOP, PLAN = '{protection="shop"}', '{recovery="plan"}'
# For two hours at one sample a minute: a series, its healthy values, and values that go wrong after ten minutes.
CASES = {
    "TwinshoreApplicationUnprotected": (f"twinshore_protection_ready{SHOP}", "1x10 0x5 1x110", "1x10 0x110"),
    "TwinshoreApplicationWithoutCopy": (
        'twinshore_protection_info{protection="shop",copy="none"}', "1x10 stale", "1x120"),
    "TwinshoreApplicationDrillFailed": (f"twinshore_protection_drill_passed{SHOP}", "1x120", "1x10 0x110"),
    "TwinshoreProtectionStale": (
        f"twinshore_protection_checked_timestamp_seconds{SHOP}", "0+60x120", "0+60x10 600x110"),
    "TwinshoreAgentDown": ('up{container="agent",job="twinshore-agent-metrics"}', "1x10 0 1x110", "1x10 0x110"),
    "TwinshoreRecoveryStalled": (f"twinshore_recovery_stalled{PLAN}", "0x10 1x5 0x110", "0x10 1x110"),
    "TwinshoreRecoveryUnchecked": (
        f"twinshore_recovery_checked_timestamp_seconds{PLAN}", "0+60x120", "0+60x10 600x110")}


def test_each_alert_fires_only_for_its_fault(tmp_path):
    assert set(CASES) == {rule["alert"] for rule in yaml.safe_load(RULES.read_text())["groups"][0]["rules"]}
    tests = [{"interval": "1m", "input_series": [{"series": series, "values": values}], "promql_expr_test": [
        {"expr": f'count(count_over_time(ALERTS{{alertname="{alert}",alertstate="firing"}}[2h]))', "eval_time": "2h",
         "exp_samples": [{"labels": "{}", "value": 1}] * fires}]}
        for alert, (series, *both) in CASES.items() for fires, values in enumerate(both)]
    (tmp_path / "tests").write_text(json.dumps({"rule_files": [str(RULES)], "tests": tests}))
    subprocess.run(["promtool", "test", "rules", tmp_path / "tests"], check=True)


def test_the_rules_and_the_manual_name_the_metrics_that_exist():
    table = re.findall(r'\{"(protection|recovery)", "(\w+)", SOURCE', (ROOT / "tools/cmd/app/resource.c").read_text())
    exported = {f"twinshore_{kind}_{name}" for kind, name in table}
    assert set(re.findall(r"twinshore_\w+", RULES.read_text())) <= exported
    assert set(re.findall(r"`(twinshore_\w+)", (ROOT / "docs/kubernetes/recovery-objects.md").read_text())) == exported
