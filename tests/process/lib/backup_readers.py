# SPDX-License-Identifier: Apache-2.0
"""Reading backups as a machine without a site does, and counting the requests that reach a bucket."""
import contextlib
import hashlib
import http.server
import json
import subprocess
import threading

import nbd

from cluster import die_with_parent
from scenes import expect

MIB = 1 << 20


def offline(program, *args):
    """The command line of a twinshore that cannot reach a daemon."""
    return [program, "--admin", "/nonexistent/admin.sock", "--json", *map(str, args)]


def run_offline(program, *args):
    """The exit code and the JSON document."""
    p = subprocess.run(offline(program, *args), capture_output=True, text=True, timeout=120, check=False)
    return p.returncode, json.loads(p.stdout)


@contextlib.contextmanager
def serving(program, *args):
    """Run 'backup serve', and yield the URIs by volume name."""
    with subprocess.Popen(offline(program, "backup", "serve", *args), stdout=subprocess.PIPE, stderr=subprocess.DEVNULL,
                          preexec_fn=die_with_parent) as server:
        try:
            answer = json.loads(server.stdout.readline())
            expect("the backup is served", "exports" in answer, answer)
            yield {e["name"].split("/")[1].split("@")[0]: e["uri"] for e in answer["exports"]}
        finally:
            server.terminate()
        expect("the server ends cleanly", server.wait(60) == 0)


@contextlib.contextmanager
def connected(uri):
    handle = nbd.NBD()
    handle.add_meta_context("base:allocation")
    handle.connect_uri(uri)
    yield handle
    handle.shutdown()


def content_of(uris):
    """Like Protected.content."""
    found = {}
    for name, uri in uris.items():
        with connected(uri) as v:
            size, digest = v.get_size(), hashlib.sha256()
            for offset in range(0, size, MIB) if size < 1 << 30 else (0, (1 << 38) - MIB // 2, size - MIB):
                digest.update(v.pread(min(MIB, size - offset), offset))
        found[name] = size, digest.hexdigest()
    return found


class Meter(http.server.ThreadingHTTPServer):
    """A proxy for a test's S3 server.  It counts requests and downloaded bytes, and can stall a download."""

    def __init__(self, upstream):
        super().__init__(("127.0.0.1", 0), MeterHandler)
        self.upstream, self.endpoint = upstream, f"http://127.0.0.1:{self.server_port}"
        self.changed, self.requests, self.downloaded, self.limit = threading.Condition(), 0, 0, None
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()

    def handle_error(self, *_):
        """Clients are killed on purpose."""

    def take(self):
        """The requests and the downloaded bytes since the last call."""
        with self.changed:
            counts, self.requests, self.downloaded = (self.requests, self.downloaded), 0, 0
        return counts

    def interrupt(self, command, after_bytes):
        """Run the command until it has downloaded that much, and kill it."""
        self.limit = self.downloaded + after_bytes
        with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as process, self.changed:
            reached = self.changed.wait_for(lambda: self.downloaded >= self.limit, 120)
            process.kill()
            self.limit = None
            self.changed.notify_all()
        expect("the command is interrupted", reached)


class MeterHandler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def log_message(self, *_):
        pass

    def relay(self):
        meter, sent = self.server, self.rfile.read(int(self.headers.get("Content-Length", 0)))
        response, body = meter.upstream.send(self.command, self.path, sent, self.headers)
        with meter.changed:
            if meter.limit is not None and meter.downloaded >= meter.limit:
                meter.changed.wait_for(lambda: meter.limit is None)
                self.close_connection = True
                return
            meter.requests += 1
            meter.downloaded += len(body)
            meter.changed.notify_all()
        self.send_response_only(response.status)
        for name, value in response.getheaders():
            if name.lower() not in ("content-length", "transfer-encoding", "connection"):
                self.send_header(name, value)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    do_GET = do_PUT = do_DELETE = relay
