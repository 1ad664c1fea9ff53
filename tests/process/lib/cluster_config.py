# SPDX-License-Identifier: Apache-2.0
"""The configuration file of each member of a test cluster.

The cluster's shape yields a dictionary of dotted keys. The test's own keys override those, and None removes a key.
"""
import json
import re

BLOCK_SECTIONS = ("nbd", "replication", "sites", "quorum", "members")


def _quorum_keys(c, member):
    if member in c.distant and member not in c.members:
        return {}
    if c.uses_etcd:
        return {"quorum.etcd.endpoints": c.etcd.endpoints()}
    if not c.members:
        return {}
    voters = [{"name": name, "address": c.address(name, 1)} for name in c.members]
    return {"state" if member == "witness" else "quorum.state": c.path(member, "quorum"),
            "quorum.listen": c.address(member, 1), "quorum.members": None if member in c.joining else voters}


def site_entry(c, site):
    entry = {"name": site, "address": c.advertised_address(site)}
    if site in c.distant:
        entry["async"] = True
    elif c.members and site not in c.members:
        entry["quorum_address"] = c.address(site, 1)
    return entry


def _site_keys(c, site):
    keys = {"site": site, "zone": c.zones.get(site)}
    if site in c.stores:
        keys.update(stores=c.store_paths(site), site_files=c.path(site, "store") if c.sharded else None)
    else:
        keys["store"] = c.path(site, "store")
    host = c.address(site, 0).partition(":")[0] if c.nbd_tcp else "127.0.0.1"
    tcp = [f"tcp:{host}:{c.nbd_port(site)}"] if c.tls or c.nbd_tcp else []
    keys.update({"admin": c.path(site, "admin"), "nbd.listen": [f"unix:{c.path(site, 'nbd')}", *tcp],
                 "nbd.tls": "required" if c.tls and not c.nbd_tcp else None})
    if c.nbd_tcp and c.netns:
        keys["nbd.allow"] = ["10.99.0.0/24"]
    if site in c.joining:
        keys.update({"replication.listen": c.address(site, 0), "join": True})
    elif len(c.sites) > 1:
        keys.update({"replication.listen": c.address(site, 0),
                     "sites": [site_entry(c, name) for name in c.sites if name not in c.joining]})
    return {**keys, **_quorum_keys(c, site), "memory": c.memory, "io": c.io.get(site), "journal": c.journal,
            "admin_listen": c.admin_address(site) if c.admin_tcp else None,
            "metrics.listen": f"127.0.0.1:{c.metrics_port(site)}"}


def member_keys(c, member):
    keys = {"name": member, **_quorum_keys(c, member)} if member == "witness" else _site_keys(c, member)
    keys.update(f"timers.{setting}".split(": ") for setting in f"preset: {c.timers}".split(", "))
    keys.update(c.patient_timers)
    keys["log.level"] = c.log_level
    if c.tls:
        keys.update({"tls.ca": c.path("pki", "ca.pem"), "tls.cert": c.path("pki", f"{member}.pem"),
                     "tls.key": c.path("pki", f"{member}.key")})
    if c.tls == "both" or (c.netns and not c.tls):
        keys["insecure"] = True
    return {**keys, **({} if member == "witness" else c.config), **c.member_config.get(member, {})}


def _flow(value):
    if isinstance(value, dict):
        return "{" + ", ".join(f"{key}: {_flow(item)}" for key, item in value.items()) + "}"
    return value if isinstance(value, str) and re.fullmatch(r"[\w/][\w/.:%-]*", value) else json.dumps(value)


def _block(section, indent):
    if isinstance(section, list):
        return "".join(f"{indent}- {_flow(item)}\n" for item in section)
    return "".join(f"{indent}{key}:\n{_block(value, indent + '  ')}" if key in BLOCK_SECTIONS
                   else f"{indent}{key}: {_flow(value)}\n" for key, value in section.items())


def to_yaml(keys):
    """Dotted keys as a document in the style of the manual."""
    document = {}
    for key, value in keys.items():
        if value is not None:
            *sections, leaf = key.split(".")
            place = document
            for section in sections:
                place = place.setdefault(section, {})
            place[leaf] = value
    return _block(document, "")
