# SPDX-License-Identifier: Apache-2.0
"""Private S3 servers on loopback, a minimal client for them, and a proxy that injects faults."""
import collections
import fcntl
import hashlib
import hmac
import http.client
import http.server
import json
import os
import secrets
import shutil
import socket
import struct
import subprocess
import tempfile
import threading
import time
from pathlib import Path
from urllib.parse import quote, urlencode
from xml.etree import ElementTree

from cluster import die_with_parent, wait_for
from conda_forge import CACHE, find_program
from scenes import expect


def find_minio():
    return find_program("minio", "minio-server", "minio")


def backported_libcurl():
    """The environment for the libcurl of Debian 12's backports, unpacked privately.  Later releases have it already."""
    if "VERSION_CODENAME=bookworm" not in Path("/etc/os-release").read_text():
        return {}
    prefix = CACHE / "libcurl"
    prefix.mkdir(parents=True, exist_ok=True)
    with open(f"{prefix}.lock", "wb") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not list(prefix.glob("usr/lib/*/libcurl.so.4")):
            subprocess.run(["apt-get", "-qq", "download", "libcurl4/bookworm-backports"], cwd=prefix, check=True,
                           timeout=600)
            subprocess.run(["dpkg-deb", "-x", max(prefix.glob("libcurl4_*.deb")), prefix], check=True)
    return {"LD_LIBRARY_PATH": str(next(prefix.glob("usr/lib/*/libcurl.so.4")).parent)}


def free_port():
    with socket.create_server(("127.0.0.1", 0)) as s:
        return s.getsockname()[1]


class Minio:
    find = staticmethod(find_minio)

    def __init__(self, base=None):
        self.program = self.find()
        self.dir = Path(tempfile.mkdtemp(prefix="ts-s3-", dir=base))
        self.port, self.secret = free_port(), secrets.token_hex(16)
        self.endpoint = f"http://127.0.0.1:{self.port}"
        self.environment = {"AWS_ACCESS_KEY_ID": "tester", "AWS_SECRET_ACCESS_KEY": self.secret}
        self.credentials = self.dir / "credentials"
        self.credentials.write_text(f"[default]\naws_access_key_id = tester\naws_secret_access_key = {self.secret}\n")
        os.environ["no_proxy"] = "127.0.0.1"

    def arguments(self):
        return ["server", "--quiet", "--address", f"127.0.0.1:{self.port}", self.dir / "data"]

    def start(self):
        env = {"HOME": str(self.dir), "MINIO_ROOT_USER": "tester", "MINIO_ROOT_PASSWORD": self.secret,
               "MINIO_UPDATE": "off", "MINIO_BROWSER": "off"}
        self.process = subprocess.Popen(
            [self.program, *self.arguments()], cwd=self.dir,
            env=env, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, preexec_fn=die_with_parent)
        wait_for(f"{type(self).__name__} is ready", 120, self.is_ready)

    def stop(self):
        self.process.kill()
        self.process.wait()

    def __enter__(self):
        self.start()
        return self

    def __exit__(self, *_):
        self.stop()
        shutil.rmtree(self.dir)

    def is_ready(self):
        try:
            return self.request("GET", "")[0].status == 200
        except OSError:
            return False

    def send(self, method, url, body, headers):
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=60)
        try:
            connection.request(method, url, body, headers)
            response = connection.getresponse()
            return response, response.read()
        finally:
            connection.close()

    def request(self, method, path, query=None, body=b"", headers=None):
        """The response to a signed request, and its body."""
        now, payload = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime()), hashlib.sha256(body).hexdigest()
        headers = dict(sorted({"host": f"127.0.0.1:{self.port}", "x-amz-date": now, "x-amz-content-sha256": payload,
                               **(headers or {})}.items()))
        query, scope = urlencode(sorted((query or {}).items()), quote_via=quote), f"{now[:8]}/us-east-1/s3/aws4_request"
        lines = [method, f"/{path}", query, *map(":".join, headers.items()), "", ";".join(headers), payload]
        digest = hashlib.sha256("\n".join(lines).encode()).hexdigest()
        key = f"AWS4{self.secret}".encode()
        for part in *scope.split("/"), f"AWS4-HMAC-SHA256\n{now}\n{scope}\n{digest}":
            key = hmac.digest(key, part.encode(), "sha256")
        headers["authorization"] = (f"AWS4-HMAC-SHA256 Credential=tester/{scope}, SignedHeaders={';'.join(headers)}, "
                                    f"Signature={key.hex()}")
        return self.send(method, f"/{path}?{query}", body, headers)

    def create_bucket(self, name, locking=False):
        response, body = self.request("PUT", name, headers={"x-amz-bucket-object-lock-enabled": str(locking).lower()})
        expect("the bucket is created", response.status == 200, body)

    def target(self, location, endpoint=None):
        """The arguments of 'backup target add'."""
        return [f"s3://{location}", "--endpoint", endpoint or self.endpoint, "--credentials", str(self.credentials)]

    def versions(self, bucket, prefix=""):
        """Pairs of a path and a version ID."""
        root = ElementTree.fromstring(self.request("GET", bucket, {"versions": "", "prefix": prefix})[1])
        expect("one page is enough", root.findtext("{*}IsTruncated") == "false")
        return [(f"{bucket}/{v.findtext('{*}Key')}", v.findtext("{*}VersionId")) for v in root.findall("{*}Version")]

    def delete_everything(self, bucket):
        """Delete each version that is not locked, and hide the rest behind delete markers."""
        for path, version in self.versions(bucket):
            self.request("DELETE", path, {"versionId": version})
            self.request("DELETE", path)
        expect("the bucket looks empty", b"<Key>" not in self.request("GET", bucket, {"list-type": "2"})[1])


class Rclone(Minio):
    """Its only bucket is named "bucket"."""
    find = staticmethod(lambda: find_program("rclone", "rclone", "rclone"))

    def arguments(self):
        (self.dir / "data/bucket").mkdir(parents=True)
        return ["serve", "s3", "--addr", f"127.0.0.1:{self.port}", "--auth-key", f"tester,{self.secret}",
                self.dir / "data"]


class SeaweedFS(Minio):
    find = staticmethod(lambda: find_program("weed", "seaweedfs", "seaweedfs"))

    def arguments(self):
        identity = {"name": "tester", "credentials": [{"accessKey": "tester", "secretKey": self.secret}],
                    "actions": ["Admin", "Read", "Write", "List", "Tagging"]}
        (self.dir / "s3.json").write_text(json.dumps({"identities": [identity]}))
        ports = [f"-{name}={free_port()}" for name in ("master.port", "master.port.grpc", "volume.port", "filer.port",
                                                       "volume.port.grpc", "filer.port.grpc", "s3.port.grpc")]
        return ["server", "-ip=127.0.0.1", "-ip.bind=127.0.0.1", f"-dir={self.dir}", "-master.telemetry=false",
                "-master.volumeSizeLimitMB=64", "-volume.max=64", "-s3", f"-s3.port={self.port}", "-s3.port.iceberg=0",
                f"-s3.config={self.dir}/s3.json", f"-s3.localSocket={self.dir}/s3.sock",
                f"-filer.localSocket={self.dir}/filer.sock", *ports]


class FaultProxy(http.server.ThreadingHTTPServer):
    """Every other request of each kind fails, with the faults in turn.  No request fails twice in a row."""
    FAULTS = ("503", "reset", "error in 200", "lost reply", "truncated")

    def __init__(self, minio):
        super().__init__(("127.0.0.1", 0), FaultHandler)
        self.minio, self.endpoint = minio, f"http://127.0.0.1:{self.server_port}"
        self.lock, self.failed, self.injected = threading.Lock(), set(), collections.Counter()
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()

    def choose(self, method, url):
        kind = "LIST" if "prefix=" in url else method
        with self.lock:
            self.failed ^= {(method, url)}
            if (method, url) not in self.failed:
                return None
            self.injected[kind] += 1
            return self.FAULTS[self.injected[kind] % len(self.FAULTS)]


class FaultHandler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def log_message(self, *_):
        pass

    def reply(self, status, body, missing=0):
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.send_header("Connection", "close")
        self.end_headers()
        self.wfile.write(body[:len(body) - missing])

    def relay(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        fault = self.server.choose(self.command, self.path)
        if fault in ("503", "error in 200"):
            self.reply(int(fault[-3:]), b' \n<?xml version="1.0"?><Error><Code>InternalError</Code></Error>')
            return
        if fault != "reset":
            response, body = self.server.minio.send(self.command, self.path, body, self.headers)
        if fault in ("reset", "lost reply"):
            self.connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            self.connection.close()
            self.close_connection = True
        else:
            self.reply(response.status, body, len(body) // 2 if fault else 0)

    do_GET = do_PUT = do_DELETE = relay
