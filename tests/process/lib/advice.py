# SPDX-License-Identifier: Apache-2.0
"""Finds a cause in the status of a site, and does what its advice says."""
import os
import re
import shutil
import zlib

from alerting import alerts_for
from cluster import Failed, wait_for
from workstation import Workstation

CONSENT = r"--fenced \w+|--accept-loss \w+|--force"
GIVES_UP_DATA = r"'twinshore [^']*(group delete|snapshot delete|--force|--accept-loss|--in-place)"


def problems(c, site, *options):
    status = c.run(site, "status", *options)[1]
    return {p["cause"]: p for part in (status, *status.get("groups", []), *status.get("sites", []))
            for p in part.get("problems", [])}


def check_alert(c, site, cause):
    """Unless the problem has ended meanwhile, the site's metrics show it, and it would raise an alert."""
    metrics = wait_for(f"the metrics of {site} have {cause}", 30, lambda: (
        text if f'cause="{cause}",level=' in (text := c.metrics(site)) else cause not in problems(c, site)))
    assert metrics is True or alerts_for(cause, site, metrics), f"{cause} raises no alert"


def find(c, site, cause, *options):
    try:
        problem = wait_for(f"{site} reports {cause}", 40, lambda: problems(c, site, *options).get(cause))
    except Failed as error:
        raise Failed(f"{error}; it reports {list(problems(c, site, *options))}") from None
    if problem["severity"] != "notice" and not options and shutil.which("promtool"):
        check_alert(c, site, cause)
    return problem


def wait_gone(c, site, cause, *options):
    wait_for(f"{cause} ends at {site}", 90, lambda: c.status(site) and cause not in problems(c, site, *options))


def site_of(command):
    return re.search(r" --on (\S+)$", command)[1]


def terminal(c, site, cause):
    """Where a command for a site is pasted: on the workstation for some causes, and at another site for the rest.

    A cluster without remote administration has only the site itself.
    """
    if not c.admin_tcp:
        return lambda *command: c.run(site, *command)
    w, login = Workstation.configured(c), ()
    if zlib.crc32(cause.encode()) % 2:
        login = next((w.at(other) for other in c.sites if other != site and c.status(other)
                      and w.run(*w.at(other), "ping", "--on", site).code == 0), ())
    return lambda *command: w.run(*login, *command)[:2]


def insist(run, *command):
    """Run a command, and repeat it with the options that its refusal asks for."""
    status, answer = wait_for("the site has heard from the other sites", 30,
                              lambda: "'busy'" not in str(result := run(*command)) and result)
    if status == 3:
        status, answer = run(*command, *" ".join(dict.fromkeys(re.findall(CONSENT, str(answer)))).split())
    assert status == 0, (command, answer)


def follow(c, site, cause, word, *options):
    """Run the advised command that begins with `word`, wait until the cause has ended, and return the command."""
    advice, sites = find(c, site, cause, *options)["advice"], "|".join(c.sites)
    assert not re.search(GIVES_UP_DATA, advice)
    if reference := re.search(r"to give up data, see 'twinshore ([^']*)'", advice):
        advice += " ".join(terminal(c, site, cause)(*reference[1].split())[1]["advice"])
    stopped, command = re.search(rf"(?:stop ({sites}) and run )?'twinshore ({word}[^']*)'", advice).groups()
    at = site_of(command)
    if stopped:
        c.kill(stopped)
    if at not in c.procs:
        c.start(at)
    c.wait_admin(at)
    if word == "store grow":
        os.truncate(c.path(at, "store"), 4 * os.path.getsize(c.path(at, "store")))
    insist(terminal(c, at, cause), *command.split())
    wait_gone(c, site, cause, *options)
    print(f"'{command}' has ended {cause}")
    return command
