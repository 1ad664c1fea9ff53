# SPDX-License-Identifier: Apache-2.0
"""The driver gives no empty volume to a claim that may have data, and limits new pools. The API server is a mock."""
import contextlib
import http.server
import json
import threading
import time

import pytest

from csi_client import MIB, NAMESPACE, volume_request
from csi_driver import Controller, Pool
from cluster import BUILD

SHOP, VOLUMES = "/api/v1/namespaces/shop", "/api/v1/persistentvolumes"
SURVEY = "/api/v1/namespaces/twinshore/configmaps/survey"
HOSTED = "--hosted-pool=main", "--survey=twinshore/survey"
EMPTY_START = "kubectl annotate --overwrite namespace shop app.twinshore/restore=0123abcd:none"


class Api(http.server.BaseHTTPRequestHandler):
    def log_message(self, *_):
        pass

    def do_GET(self):
        self.server.requests.append(self.path)
        found = self.server.objects.get(self.path, 404)
        body = json.dumps({"message": "no"} if isinstance(found, int) else found).encode()
        self.send_response(found if isinstance(found, int) else 200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
        self.server.created.append(json.loads(body))
        self.send_response(201)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


@contextlib.contextmanager
def driver(*options, sites=("east", "west")):
    with (Pool(BUILD, host="127.0.0.1", size="128MiB", stores=1, sites=sites) as pool,
          http.server.HTTPServer(("127.0.0.1", 0), Api) as api):
        api.requests, api.created, api.objects = [], [], {VOLUMES: {"items": []}}
        annotate(api, "")
        threading.Thread(target=api.serve_forever, daemon=True).start()
        with open(f"{pool.dir}/kubeconfig", "w", encoding="utf-8") as f:
            json.dump({"current-context": "a", "contexts": [{"name": "a", "context": {"cluster": "a", "user": "a"}}],
                       "clusters": [{"name": "a", "cluster": {"server": f"http://127.0.0.1:{api.server_port}"}}],
                       "users": [{"name": "a", "user": {"token": "a"}}]}, f)
        with Controller(BUILD, pool.entry(), options=options, kubeconfig=f.name) as csi:
            yield pool, csi, api
        api.shutdown()


def annotate(api, value):
    api.objects[SHOP] = {"metadata": {"name": "shop", "uid": "0123abcd-ef",
                                      "annotations": {"app.twinshore/restore": value}}}


def claim(name="data", namespace="shop"):
    return {"parameters": {NAMESPACE: namespace, "csi.storage.k8s.io/pvc/name": name}}


def waits(csi, cause, name="data"):
    csi.refuses("UNAVAILABLE", "CreateVolume", cause, **volume_request("refused", **claim(name)))


def test_a_claim_waits_while_its_volume_has_no_persistent_volume():
    with driver() as (pool, csi, api):
        old = csi.create("old", **claim())
        csi.create("other", **claim("logs"))
        csi.create("elsewhere", **claim(namespace="blog"))
        assert csi.create("old", **claim()) == old and not api.requests
        waits(csi, f"its volume {old} has no PersistentVolume")
        waits(csi, EMPTY_START)
        annotate(api, "99999999:none")
        waits(csi, "is for another Namespace")
        api.objects[VOLUMES] = 403
        waits(csi, "cannot tell whether")

        api.objects[VOLUMES] = {"items": [{"spec": {"csi": {"volumeHandle": old}}}]}
        pool.ctl("east", "settings", "set", "--keep-deleted=1h")
        for name in "retained", "deleted":
            csi.DeleteVolume(volume_id=csi.create(name, **claim()))
        api.objects[VOLUMES] = {"items": []}
        csi.create("clone", source=old, **claim())
        api.objects[f"{SHOP}/persistentvolumeclaims/logs"] = {
            "metadata": {"ownerReferences": [{"kind": "Pod", "controller": True}]}}
        csi.create("ephemeral", **claim("logs"))
        annotate(api, "0123abcd:none")
        csi.create("empty", **claim())


def test_claims_wait_for_the_survey_and_for_what_it_lists():
    def listed(restored):
        return {"data": {"surveyed": "true", "ns.shop": json.dumps({"restored": restored, "claims": {"data": True}})}}

    with driver(*HOSTED, "--await-survey") as (_, csi, api):
        waits(csi, "has not finished looking")
        api.objects[SURVEY] = {"data": {"error": "the bucket is down"}}
        waits(csi, "the bucket is down")
        annotate(api, "0123abcd:none")
        waits(csi, "the bucket is down")
        api.objects[SURVEY]["data"]["stale"] = "{}"
        csi.create("early", **claim("early"))
        annotate(api, "")
        api.objects[SURVEY] = {"data": {"surveyed": "true", "open-until": str(int(time.time()) + 3600)}}
        waits(csi, "has not finished looking")
        api.objects[SURVEY]["data"]["open-until"] = "1"
        csi.create("later", **claim("later"))
        api.objects[SURVEY] = listed(False)
        for name in "data", "new":
            waits(csi, "from before the cluster was rebuilt", name)
        csi.create("unlisted", **claim(namespace="blog"))
        api.objects[SURVEY] = listed(True)
        waits(csi, EMPTY_START)
        source = csi.create("new", **claim("new"))
        csi.refuses("UNAVAILABLE", "CreateVolume", EMPTY_START, **volume_request("clone", source=source, **claim()))

        api.objects[SURVEY] = {"data": {"surveyed": "true", "damaged.shop-1-a": json.dumps({"cause": "missing"})}}
        waits(csi, "are damaged")
        csi.create("unconcerned", **claim(namespace="sho"))
        api.objects[SURVEY]["data"]["damaged.shop-1-a"] = json.dumps({"namespace": "shop-1"})
        csi.create("not-its-group", **claim("third"))

        assert not api.created
        csi.DeleteVolume(volume_id=source)
        csi.DeleteVolume(volume_id=source)
        note, = (json.loads(created["data"]["note"]) for created in api.created)
        assert (f"{note['group']}/{note['volume']}", note["claim"], note["period"]) == (source, "new", 7 * 86400)


def test_without_a_target_claims_wait_only_while_kept_disks_may_be_missing():
    with driver(*HOSTED) as (pool, csi, api):
        api.objects[SURVEY] = {"data": {}}
        csi.create("first", **claim("first"))
        api.objects[SURVEY] = {"data": {"error": "no site with a copy of group shop answers"}}
        waits(csi, "no site with a copy")
        api.objects[SURVEY] = {"data": {}}
        pool.kill("west")
        waits(csi, "has not finished looking")
        api.objects[SURVEY] = {"data": {"surveyed": "true", "open-until": str(int(time.time()) + 3600)}}
        csi.retry("CreateVolume", **volume_request("second", **claim("second")))


@pytest.mark.parametrize("sites", [("east", "west"), ("east", "west", "north")])
def test_a_new_group_goes_to_a_site_that_is_below_the_limit(sites):
    def request(name, size):
        return volume_request(name, size * MIB, parameters={NAMESPACE: name, "replication": "none"})

    with driver(*HOSTED, "--default-overcommit", sites=sites) as (_, csi, api):
        api.objects[SURVEY] = {"data": {"surveyed": "true", "founded": "true"}}
        csi.CreateVolume(**request("large", 120))
        for i in range(3 * (len(sites) - 1)):
            csi.CreateVolume(**request(f"small{i}", 40))
        csi.refuses("RESOURCE_EXHAUSTED", "CreateVolume", "sites.config.overcommit", **request("last", 40))


def test_only_new_claims_and_expansions_of_a_new_pool_stop_at_its_size():
    with driver(*HOSTED, "--default-overcommit") as (pool, csi, api):
        api.objects[SURVEY] = {"data": {"surveyed": "true"}}
        pool.ctl("east", "settings", "set", "--keep-deleted=1h")
        csi.DeleteVolume(volume_id=csi.create("upgraded", 1 << 40))
        api.objects[SURVEY]["data"]["founded"] = "true"
        csi.refuses("RESOURCE_EXHAUSTED", "CreateVolume", "sites.config.overcommit", **volume_request("huge", 1 << 40))
        assert not csi.volumes()
        volume = csi.create("fits", 96 * MIB)
        csi.refuses("RESOURCE_EXHAUSTED", "CreateVolume", **volume_request("second", 64 * MIB))
        csi.refuses("RESOURCE_EXHAUSTED", "ControllerExpandVolume", volume_id=volume,
                    capacity_range={"required_bytes": 160 * MIB})
        csi.ControllerExpandVolume(volume_id=volume, capacity_range={"required_bytes": 100 * MIB})
        csi.create("restored", 100 * MIB, source=csi.snapshot("nightly", volume))
