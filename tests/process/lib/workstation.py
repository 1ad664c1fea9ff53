# SPDX-License-Identifier: Apache-2.0
"""An administrator's machine, which knows a cluster only through a client configuration file."""
import json
import subprocess
from collections import namedtuple
from pathlib import Path

from cluster import find_bin, wait_for
from scenes import expect

Answer = namedtuple("Answer", "code doc stderr")


class Workstation:
    def __init__(self, build, config, cluster=None):
        self.program, self.config, self.cluster = find_bin(str(build), "twinshore"), config, cluster

    @classmethod
    def configured(cls, c, name="alice", role="admin"):
        """For a Cluster with `admin_tcp`, whose sites need not be running."""
        config = Path(c.path("workstation", "client.yaml" if name == "alice" else f"{name}.yaml"))
        if not config.exists():
            ca, cert, key = c.make_admin_cert(name, role)
            addresses = [c.admin_address(site) for site in c.sites if site not in c.joining]
            config.write_text(json.dumps({"cluster": True, "ca": ca, "cert": cert, "key": key, "addresses": addresses}))
        return cls(c.build, config, c)

    @classmethod
    def of(cls, c):
        """Returns when the sites know each other's addresses."""
        w, sites = cls.configured(c), [site for site in c.sites if site not in c.joining]
        w.ok("wait", "--for", "sites-up")
        for site in sites:
            wait_for(f"{site} has met all sites", 60, lambda site=site: "omitted_sites" not in w.ok(*w.at(site), "df"))
        return w

    def at(self, site):
        """The options of a user who is logged in at a site."""
        return "--admin", self.cluster.path(site, "admin")

    def command(self, *args):
        return [self.program, "--client-config", str(self.config), "--json", "--timeout", "2m", *map(str, args)]

    def run(self, *args):
        p = subprocess.run(self.command(*args), capture_output=True, text=True, timeout=600, check=False)
        expect(f"{args} prints a document", p.stdout, f"exit {p.returncode}: {p.stderr}")
        return Answer(p.returncode, json.loads(p.stdout), p.stderr)

    def ok(self, *args):
        answer = self.run(*args)
        expect(f"{args} succeeds", answer.code == 0, answer)
        return answer.doc

    def refuses(self, cause, *args):
        answer = self.run(*args)
        expect(f"{args} is refused: {cause}", answer.code != 0 and cause in answer.doc["error"]["message"], answer)
