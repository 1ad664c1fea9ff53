# SPDX-License-Identifier: Apache-2.0
"""Problems reach a real Alertmanager, and an endpoint that takes Slack's messages, and are resolved there."""
import json
import pathlib
import subprocess
import urllib.request

import pytest

from cluster import die_with_parent, wait_for
from reloading import reload
from webhook_endpoint import Endpoint

pytestmark = pytest.mark.full


def configure(c, site, keys):
    c.write_config(site, keys)
    assert reload(c.bin("twinshored"), c.procs[site].pid)[0] == 0


def active_alerts(url):
    try:
        with urllib.request.urlopen(url, timeout=10) as response:
            return {alert["labels"]["cause"]: alert for alert in json.load(response)}
    except OSError:
        return {}


def test_alertmanager_gets_and_resolves_alerts(cluster):
    c = cluster()
    c.create("8MiB")
    c.ctl("east", "group", "create", "logs", "--copies", "1", "--primary", "east")
    url = f"http://127.0.0.1:{c.port}/api/v2/alerts"
    config = pathlib.Path(c.dir, "alertmanager.yml")
    config.write_text("{route: {receiver: none}, receivers: [{name: none}]}", encoding="utf-8")
    with subprocess.Popen(["prometheus-alertmanager", f"--config.file={config}", f"--storage.path={c.dir}/alerts",
                           f"--web.listen-address=127.0.0.1:{c.port}", "--cluster.listen-address="],
                          preexec_fn=die_with_parent) as server:
        try:
            configure(c, "west", {"webhook.url": url})
            c.kill("east")
            outage = {"peer-down", "site-down", "all-sites-down"}
            wait_for("the alerts fire", 60, lambda: outage | {"promotion"} <= set(active_alerts(url)))
            lost = active_alerts(url)["all-sites-down"]
            assert lost["labels"] == {"alertname": "Twinshore", "cause": "all-sites-down", "severity": "critical",
                                      "group": "logs", "instance": "west"}
            assert "start east" in lost["annotations"]["description"]
            c.start("east")
            wait_for("they are resolved", 60, lambda: (active := active_alerts(url)) and not outage & set(active))
        finally:
            server.kill()


def test_slack_gets_each_change_once(cluster):
    c = cluster(south="pair")
    c.create_local()
    c.ctl("east", "group", "set", "pg", "--async", "south")
    wait_for("south has the group", 30, lambda: (c.group("south") or {}).get("volumes"))
    endpoint = Endpoint()
    endpoint.status = 500
    c.refuses("south", "format must be", "webhook", "set", endpoint.url, "--format", "irc")
    c.ctl("south", "webhook", "set", endpoint.url, "--format", "slack")

    def messages():
        return "\n".join(document["text"] for document in endpoint.documents)
    c.kill("east")
    wait_for("a request has failed", 60, lambda: endpoint.attempts)
    endpoint.status = 204
    wait_for("the problem arrives", 60, lambda: "*warning* `source-unreachable` pg: " in messages())
    c.ctl("south", "failover", "pg", "--to", "south", "--without-quorum", "--accept-loss", "unknown",
          "--fenced", "east", "--reason", "<!channel> & flööd")
    wait_for("it is resolved", 60, lambda: "*resolved* `source-unreachable`" in messages())
    wait_for("the user's words are escaped", 60, lambda: "&lt;!channel&gt; &amp; flööd" in messages())
    assert messages().count("`source-unreachable`") == 2 and "> restart east" in messages()
