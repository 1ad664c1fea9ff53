#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""The web page in Chromium, through a failover.  If TS_SCREENSHOTS names a directory, each stage is saved there."""
import json
import os
import re
import shutil
import subprocess

import pytest

from selenium import webdriver
from selenium.webdriver.chrome.service import Service

from cluster import BUILD, Failed, wait_for
from monitoring.test_monitoring import Monitored
from pool import Pool
from reloading import Standalone, reload
from scenes import Writer, Writes, expect
from stores.test_waiting_writes import connect, fill
from volume_data import volume_data, write_blocks

MARKUP = '<img src=x> & <b id="markup">"flööd"</b>'
FLAGS = ("--headless --disable-gpu --disable-quic --no-first-run --disable-background-networking "
         "--disable-component-update --disable-sync --hide-scrollbars --window-size=1320,2200")


class Page(webdriver.Chrome):
    def __init__(self, cluster):
        expect("Chromium is installed (tools/deps --test)", shutil.which("chromium") and shutil.which("chromedriver"))
        options = webdriver.ChromeOptions()
        options.binary_location = shutil.which("chromium")
        options.arguments.extend(FLAGS.split() + ["--no-sandbox"] * (os.geteuid() == 0))
        options.add_argument("--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1")
        super().__init__(service=Service(shutil.which("chromedriver")), options=options)
        self.cluster = cluster

    def visit(self, site):
        self.get(f"http://127.0.0.1:{self.cluster.metrics_port(site)}/")
        self.shows("#site", site)

    def click(self, selector):
        self.shows(selector, ".")
        self.execute_script("document.querySelector(arguments[0]).click()", selector)

    def text(self, selector):
        """The text of the first such element, or None."""
        return self.execute_script("return document.querySelector(arguments[0])?.innerText", selector)

    def shows(self, selector, pattern):
        try:
            wait_for(f"{selector} shows {pattern}", 30, lambda: re.search(pattern, self.text(selector) or ""))
        except Failed as failure:
            raise Failed(f"{failure}; it shows {self.text(selector)!r}") from None

    def is_in_view(self, selector):
        return self.execute_script("const box = document.querySelector(arguments[0]).getBoundingClientRect();"
                                   "return box.right <= innerWidth && box.top < innerHeight", selector)

    def is_stale(self):
        self.shows("#summary.error", "Cannot reach this site")
        expect("nothing looks healthy", self.text(".ok") is None, self.text(".ok"))

    def capture(self, name):
        if "TS_SCREENSHOTS" in os.environ:
            self.save_screenshot(os.path.join(os.environ["TS_SCREENSHOTS"], name + ".png"))


def healthy_site(c, page):
    page.visit("east")
    page.shows("#throughput .plot", r"\d\d:\d\d")
    expect("the first labels have no fractions", "." not in page.text("#throughput .plot"))
    writer = Writer(Writes(c, os.path.join(BUILD, "tests/process/ack_writer")), "east")
    page.shows("#summary.ok", "no problems")
    page.shows("#groups", r"pg\s+healthy\s+east\s+west\s+2 of 2\s+primary, in-sync")
    page.shows("#space", r"Store 1[\s\S]*writable of 224 MiB[\s\S]*Store 2[\s\S]*writable of 256 MiB")
    page.shows("#lag .legend", r"worst sync \d")
    page.shows("#latency .legend", "write p99 [1-9]")
    page.shows("#throughput .legend", "write [1-9]")
    page.shows("#throughput .plot", "iB/s")
    page.capture("healthy")
    page.click("#groups a")
    page.shows("#replicas", r"east → south\s+async\s+streaming.* old\)\s+5 min: ok")
    page.shows("#tasks", r"RPO .*, RTO ")
    page.shows("#policies", r"daily\s+every 1d\s+7 newest\s+7 newest")
    c.ctl("east", "policy", "set", "pg", "weekly", "--weekly", "sun@02:00", "--timezone", "Europe/Paris", "--keep", "2",
          "--keep-monthly", "6")
    page.shows("#policies", r"weekly\s+weekly sun@02:00 Europe/Paris\s+2 newest, 6 monthly\s+–")
    c.ctl("east", "policy", "delete", "pg", "weekly")
    page.shows("#volumes", r"pg/db\s+32 MiB")
    page.shows("#clients", r"pg/db\s+unix:.*\d\d:\d\d:\d\d.*iB")
    page.shows("#snapshots", r"pg@\S+\s+ready")
    page.shows("#backups", r"daily\s.*\sok\s[\s\S]*Recovery point")
    expect("no failover is announced", page.text("#failover:not([hidden])") is None)
    page.capture("group")
    page.click("#group a")
    writer.join()
    messages = page.get_log("browser")
    expect("the console has no errors", not messages, messages)
    page.find_element("id", "filter").send_keys("other")
    page.shows("#groups", "No groups")


def history_and_links(c, page):
    wait_for("the site has sampled the writes", 60, lambda: c.page_data("east", "/history.json")[-1]["write_bytes"])
    with open(c.path("east", "config"), "r+", encoding="utf-8") as f:
        text = f.read().replace("metrics: {", f"metrics: {{links: [{{name: west, url: "
                                f"'http://127.0.0.1:{c.metrics_port('west')}/'}}], ")
        f.seek(0)
        f.write(text)
    expect("the link is accepted", reload(c.bin("twinshored"), c.procs["east"].pid)[0] == 0)
    page.visit("east")
    page.shows("#throughput .legend", "write 0 B/s")
    page.shows("#throughput .plot", "iB/s")  # only the earlier writes raise the axis
    page.click("#sites a")
    page.shows("#site", "west")


def failover(c, page):
    c.in_sync()
    page.visit("west")
    page.shows("#groups", "secondary, in-sync")
    page.click("#groups a")
    page.shows("#replicas", r"east → west\s+sync\s+streaming.*every acknowledged write")
    page.click("#group a")
    c.kill("east")
    page.shows("#groups", r"pg\s+peer-down\s+west.*primary, degraded")
    page.shows("#sites", r"east\s+–\s+down\s+unreachable")
    page.shows("#events", "granted to site west")
    page.shows("#summary.warning", "east")
    page.shows("#failover", "the primary of pg moved from east to west")
    page.capture("failover")
    wait_for("the distant site hears that pg is served", 30,
             lambda: (r := c.page_data("south", "/cluster.json")["reports"]) and "west" in r["sites"]
             and not r["unserved"])
    page.visit("witness")
    page.shows("#summary.warning", "east is not connected")
    page.capture("witness")


def frozen_and_dead_site(c, page):
    page.visit("west")
    c.freeze("west")
    page.is_stale()
    page.capture("stale")
    c.thaw("west")
    page.shows("#groups", "degraded")
    c.kill("witness")
    page.visit("south")
    page.shows("#problems", "quorum-lost")
    c.do_io("west", "write 0 4k")
    assert "unavailable" not in page.text("#totals"), "the only in-sync site serves without the quorum"
    page.visit("west")
    page.shows("#groups", "pg")
    c.kill("west")
    page.is_stale()


def disaster(c, page):
    page.visit("south")
    page.shows("#groups .error", "source-unreachable")
    page.shows("#summary.error", "pg: no site is known to serve it")
    page.shows("#problems td", "source-unreachable")
    page.shows("#totals", "1 unavailable")
    page.capture("distant")
    page.click("#groups a")
    page.shows("#replicas", r"west → south\s+async\s+down")
    page.capture("cut-off")
    c.ctl("south", "failover", "pg", "--to", "south", "--without-quorum", "--accept-loss", "unknown",
          "--fenced", "east", "--fenced", "west", "--reason", MARKUP)
    page.shows("#events", re.escape(MARKUP))
    expect("a user's text stays text", page.text("img, #markup") is None)


def test_the_page_shows_a_group_and_the_loss_of_its_site(cluster):
    c = cluster(sites=("east",), size="64MiB")
    c.create_local()
    with Page(c) as page:
        page.visit("east")
        page.click("#groups a")
        page.shows("#volumes", r"pg/db\s+8 MiB")
        assert not page.get_log("browser")
        c.kill("east")
        page.shows("#summary.error", "Cannot reach this site")
        page.click("#group a")
        wait_for("the overview shows nothing as healthy", 30, lambda: page.text(".ok") is None)


def owners_of_space(c, page):
    """The groups idle and pg share the second store, and the first has reserved and kept space."""
    first, second = (store["path"] for store in c.ctl("east", "df")["stores"])
    assert c.store_of("east") == second
    for group, store in ("idle", second), ("thick", first), ("gone", first):
        c.ctl("east", "group", "create", group, "--copies", "off", "--store", store, "--keep-deleted", "1h")
        c.ctl("east", "volume", "create", f"{group}/db", "--size", "2MiB")
    c.ctl("east", "volume", "create", "thick/log", "--size", "4MiB", "--reserve")
    for group in "thick", "gone":
        write_blocks(c, "east", 0, os.urandom(2 << 20), f"{group}/db")
    c.ctl("east", "volume", "delete", "thick/db")
    c.ctl("east", "group", "delete", "gone", "--force")
    page.visit("east")
    page.shows(".store:nth-child(2)", r"Store 2[\s\S]*\npg\t8 MiB.*\nidle\t.*$")
    page.shows(".store:nth-child(1)", r"\nthick\t0 B\t.*\t4\S* MiB\t2\S* MiB\ngone \(deleted\)\t.*\t2\S* MiB")
    page.shows(".store:nth-child(1)", r"Of the reserved space, [\d.]+ MiB is the store's own")


def full_store(c, page):
    writer = connect(c)
    fill(c, writer)
    page.shows(".store:nth-child(2) .error", "full")
    page.shows("#problems", r"store-full\s+idle")
    page.shows("#groups a", "pg")
    page.shows("#summary.error", "pg: .*writes wait")
    page.shows("#inventory tr:nth-child(2)", r"pg/db writes wait\t.*\t0\t0 B/s")
    assert page.text(".store:nth-child(1) .error") is None
    page.capture("full-store")
    page.visit("west")
    page.shows("#sites", r"east\b.*\t1: [\d.]+ MiB, 2: full\t")
    page.shows("#totals .error", "Store 2 of east: full$")
    wait_for("the rows that a site sends begin with it", 30,
             lambda: page.execute_script("return fetch('cluster.json').then((response) => response.json())")
             ["cluster"]["groups"][0]["name"] == "pg")


def missing_store(c, page):
    store = c.store_of("east", "thick")
    c.kill("east")
    os.rename(store, store + ".away")
    c.start("east")
    c.wait_admin("east")
    page.visit("east")
    page.shows(".store:nth-child(1)", r"Store 1 unavailable\s+Its size and contents are unknown")
    page.shows("#space", r"Without a store[\s\S]*\nthick\n")
    page.shows("#groups", r"thick\t.*\tunknown\tunknown\t")
    page.shows("#inventory", r"thick/…\s+store out of service")
    page.shows("#totals", r"2 of 3\s*served")
    assert "gone" not in page.text("#groups") + page.text("#problems")
    page.capture("missing-store")
    page.click("#groups a[href$=thick]")
    page.shows("#volumes", "Not known while the store is out of service")
    assert "0 B" not in page.text("#group")


@pytest.mark.full
def test_the_page_has_the_space_of_each_site_store_and_group(cluster):
    def agree(own):
        free = {site: c.ctl(site, "df")["writable"] for site in c.sites}
        stores = c.ctl(own, "df")["stores"]
        shown = page.execute_script("""return import('./format.js').then(({bytes}) =>
            Object.fromEntries(arguments[0].map(([name, value]) => [name, bytes(value)])))""",
                                    [*free.items(), ("total", sum(free.values())),
                                     *((store["path"], store["writable"]) for store in stores)])
        return (page.execute_script("return [...document.querySelectorAll('#space .figure')].map((e) => e.innerText)")
                == [shown[store["path"]] for store in stores] and shown["total"] in page.text("#totals")
                and all(re.search(rf"(?m)^{site}\b.*\t{shown[site]}\t", page.text("#sites")) for site in c.sites))

    c = cluster(size="96MiB")
    c.create_local("256MiB")
    c.do_io("east", "write -P 1 0 8M")
    with Page(c) as page:
        for name in c.sites:
            page.visit(name)
            wait_for(f"the page of {name} has the figures of df", 60, lambda own=name: agree(own))
        for stage in (owners_of_space, full_store, missing_store):
            stage(c, page)


@pytest.mark.full
def test_the_page_follows_a_failover():
    # The default cluster lets any TLS client in, which the page would report as a problem.
    with Monitored(size="256MiB", config={"nbd.client_certs": "required"}) as c, Page(c) as page:
        c.add_target("south")
        c.populate("32MiB")
        for stage in (healthy_site, history_and_links, failover, frozen_and_dead_site, disaster):
            try:
                stage(c, page)
            except Exception:
                print(page.text("body"), page.get_log("browser"))
                raise


@pytest.mark.full
def test_the_page_copes_with_500_groups():
    with Standalone(size="8GiB") as s:
        s.keys.update({"memory": "512MiB", "metrics.listen": f"127.0.0.1:{s.port}"})
        s.restart()
        subprocess.run(["xargs", "-P4", "-I{}", "sh", "-ec",
                        "$0 group create {}; $0 volume create {}/v --size 1GiB; $0 snapshot create {} --name s",
                        s.ctl_bin],
                       input="\n".join(f"g{i:03}" for i in range(499)), text=True, stdout=subprocess.DEVNULL,
                       check=True,
                       env={**os.environ, "TWINSHORE_ADMIN": s.path("admin")})
        with Page(None) as page:
            page.get(f"http://127.0.0.1:{s.port}/")
            page.shows("#groups", "300 more groups")
            page.shows("#summary.ok", "no problems")
            page.capture("500-groups")
            page.find_element("id", "filter").send_keys("G498")
            page.shows("#groups a", "g498")
            page.click("#groups a")
            page.shows("#volumes", "g498/v")
            page.shows("#snapshots", "g498@s")
            expect("the console has no errors", not page.get_log("browser"))


def serve_cluster(page, document):
    """From now on the page gets this document in place of the site's."""
    page.execute_script("""
        const [body, real] = [arguments[0], window.fetch];
        window.fetch = (path, options) => path.startsWith("cluster.json") ? Promise.resolve(new Response(body))
                                                                          : real(path, options);
    """, json.dumps(document))


@pytest.mark.full
def test_the_page_shows_the_cluster():
    zones = {"east": "one", "west": "one", "north": "two"}
    with Pool(3, zones=zones, config={"nbd.client_certs": "required"}) as c, Page(c) as page:
        c.add("pg", "--sync", "west", "--bandwidth", "16KiB/s")
        c.add("placed", "--copies", "2")
        write_blocks(c, "east", 0, volume_data(4 << 20))  # a pattern would shrink, and move at once
        c.ctl("east", "group", "move", "pg", "--to", "north")
        page.visit("west")
        page.shows("#totals", r"2 of 2\s*served[\s\S]*Zone one: 2 of 2")
        page.shows("#sites", r"north\s+two\s+up")
        page.shows("#groups", r"pg\s+\S+\s+east\s+west\s+2 of 2.*move from west to north[\s\S]*placed")
        c.ctl("north", "group", "create", "logs", "--copies", "off")
        c.ctl("north", "volume", "create", "logs/app", "--size", "1MiB")
        page.click("#groups a[href$=logs]")
        page.shows("#group", "The page of north has the details")
        page.click("#group a")
        c.kill("north")
        page.shows("#summary.error", "logs: no site with a copy is reachable")
        page.shows("#sites", r"north\s+two\s+down")
        page.shows("#problems", r"all-sites-down\s+logs[\s\S]*start north")
        page.shows("#totals", r"2 of 3\s*served")
        page.shows("#inventory", r"logs/\S+\s+(north \()?down")
        page.capture("cluster")
        page.click("#problems a")
        page.shows("#group", r"logs[\s\S]*0 of 1[\s\S]*This site has no copy")
        page.shows("#group", "No site with a copy is known to be running")
        page.click("#group a")
        document = page.execute_script("return fetch('cluster.json?filter=PLA').then((response) => response.json())")
        real = document["cluster"]
        expect("the site filters the groups", (real["total"], [g["name"] for g in real["groups"]]) == (3, ["placed"]))
        assert "logs" in [problem["group"] for problem in real["problems"]]
        real["problems"][0]["text"] = MARKUP
        real.update(total=4096, matches=4096, sites=[{**real["sites"][0], "name": f"s{i}"} for i in range(64)],
                    groups=[{**real["groups"][0], "name": f"g{i}"} for i in range(200)])
        document["store_moves"] = [{"name": "g0", "state": "copying", "blocked": True, "left_bytes": 0}]
        serve_cluster(page, document)
        page.shows("#sites", r"s9\s[\s\S]*s63")
        page.shows("#problems", re.escape(MARKUP))
        page.shows("#groups", r"to another store: blocked[\s\S]*3896 more groups")
        expect("a note stays text", page.text("img, #markup") is None)
        expect("the console has no errors", not page.get_log("browser"))


@pytest.mark.full
def test_the_total_has_the_data_of_each_store_while_the_other_sites_are_down():
    with Pool(3, stores={"east": ["a", "b"]}) as c, Page(c) as page:
        for group, store in zip(("one", "two"), c.store_paths("east")):
            c.add(group, "--store", store)
            c.do_io("east", "write -P 1 0 2M", volume=f"{group}/db")
        for site in "west", "north":
            c.stop(site)
        page.visit("east")
        page.shows("#totals", r"served[\s\S]*\b4 MiB of data")
