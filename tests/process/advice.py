# SPDX-License-Identifier: Apache-2.0
"""Finds a cause in the status of a site, and does what its advice says."""
import os
import re

from cluster import Failed, wait_for

CONSENT = r"--fenced \w+|--accept-loss \w+|--force"


def problems(c, site, *options):
    status = c.run(site, "status", *options)[1]
    return {p["cause"]: p for part in (status, *status.get("groups", []), *status.get("sites", []))
            for p in part.get("problems", [])}


def find(c, site, cause, *options):
    try:
        return wait_for(f"{site} reports {cause}", 40, lambda: problems(c, site, *options).get(cause))
    except Failed as error:
        raise Failed(f"{error}; it reports {list(problems(c, site, *options))}") from None


def wait_gone(c, site, cause, *options):
    wait_for(f"{cause} ends at {site}", 90, lambda: c.status(site) and cause not in problems(c, site, *options))


def insist(c, site, *command):
    """Run a command, and repeat it with the options that its refusal asks for."""
    status, answer = wait_for(f"{site} has heard from the other sites", 30,
                              lambda: "'busy'" not in str(result := c.run(site, *command)) and result)
    assert status in (0, 3), (command, answer)
    if status == 3:
        c.ctl(site, *command, *" ".join(dict.fromkeys(re.findall(CONSENT, str(answer)))).split())


def follow(c, site, cause, word, *options):
    """Run the advised command that begins with `word`, wait until the cause has ended, and return the command."""
    advice, sites = find(c, site, cause, *options)["advice"], "|".join(c.sites)
    pattern = rf"(?:stop ({sites}) and run )?'twinshore ({word}[^']*)'(?: on ({sites}))?"
    stopped, command, at = re.search(pattern, advice).groups()
    if stopped:
        c.kill(stopped)
    if at and at not in c.procs:
        c.start(at)
    c.wait_admin(at or site)
    if word == "store grow":
        os.truncate(c.path(at, "store"), 4 * os.path.getsize(c.path(at, "store")))
    insist(c, at or site, *command.split())
    wait_gone(c, site, cause, *options)
    print(f"'{command}' has ended {cause}")
    return command
