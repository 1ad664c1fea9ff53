# SPDX-License-Identifier: Apache-2.0
"""The shipped alert rules, evaluated by promtool on metrics that stay as they are for a quarter of an hour."""
import json
import re
import subprocess
import tempfile
from pathlib import Path

RULES = Path(__file__).resolve().parents[3] / "tools/monitoring/alerts.yaml"
USED = set(re.findall(r"twinshore_\w+", RULES.read_text()))


def series_of(instance, metrics, cluster):
    """`metrics` is None for an instance that cannot be scraped."""
    target = f'job="twinshore",instance="{instance}"' + (f',cluster="{cluster}"' if cluster else "")
    yield f"up{{{target}}}", int(metrics is not None)
    for name, labels, value in re.findall(r"(?m)^(\w+)(?:\{(.*)\})? (\S+)$", metrics or ""):
        if name in USED:
            labels = [label for label in re.findall(r'\w+="[^"]*"', labels) if not label.endswith('""')]
            yield f"{name}{{{','.join([target, *labels])}}}", value


def firing(scrapes, apart=False):
    """The labels of each alert that fires, given the text of /metrics by instance. `apart`: each is a cluster."""
    series = [{"series": name, "values": f"{value}+0x16"}
              for instance, metrics in scrapes.items()
              for name, value in series_of(instance, metrics, instance if apart else None)]
    query = {"expr": 'ALERTS{alertstate="firing"}', "eval_time": "15m", "exp_samples": []}
    with tempfile.NamedTemporaryFile("w") as file:
        json.dump({"rule_files": [str(RULES)],
                   "tests": [{"interval": "1m", "input_series": series, "promql_expr_test": [query]}]}, file)
        file.flush()
        result = subprocess.run(["promtool", "test", "rules", file.name], capture_output=True, text=True, timeout=120)
    # promtool prints the samples only as the difference from those that were expected.
    found = re.findall(r'\{__name__="ALERTS", ([^}]*)\}', result.stdout + result.stderr)
    assert found or result.returncode == 0, result.stdout + result.stderr
    return [dict(re.findall(r'(\w+)="([^"]*)"', labels)) for labels in found]


def reporting(cause, metrics, alerts):
    """Of the alerts that one site's metrics raise, those that report this problem."""
    dedicated = re.findall(rf'(?m)^twinshore_problem_alert\{{.*cause="{cause}",alertname="(\w+)"', metrics)
    if re.search(rf'(?m)^twinshore_cluster_problem\{{.*cause="{cause}"', metrics):
        dedicated.append("TwinshoreGroupsNotServed")
    return [alert for alert in alerts if alert.get("cause") == cause or alert["alertname"] in dedicated]


def alerts_for(cause, instance, metrics):
    """The names of the alerts that report a problem in one site's metrics."""
    return {alert["alertname"] for alert in reporting(cause, metrics, firing({instance: metrics}))}
