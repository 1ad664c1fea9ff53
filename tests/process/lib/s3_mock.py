# SPDX-License-Identifier: Apache-2.0
"""An S3 server in memory, on loopback, with the habits of services that a test cannot run.

It checks signatures and ignores dates, so it also serves clients whose clock is wrong.  The dialects are:

    aws     continuation tokens that contain "+"
    gcs     Google Cloud Storage's XML API: generations, oldest first, with NextMarker and NextGenerationMarker
    swift   only the original listing, without NextMarker

Unless `locks` is set, it does not know "?retention" and takes such a request for an upload or a download.
"""
import hashlib
import hmac
import http.server
import itertools
import re
import threading
import time
from urllib.parse import parse_qsl, quote, urlsplit
from xml.sax.saxutils import escape


def element(name, value):
    return f"<{name}>{value}</{name}>"


class MockS3(http.server.ThreadingHTTPServer):
    def __init__(self, dialect="aws", page=1000, locks=None):
        """`locks`: "forgets" accepts a lock and drops it; "reports" also shows it, but deletes the object anyway."""
        super().__init__(("127.0.0.1", 0), Handler)
        self.dialect, self.page, self.locks = dialect, page, locks
        self.endpoint = f"http://127.0.0.1:{self.server_port}"
        self.objects, self.retention, self.generations = {}, {}, itertools.count(98)
        self.secrets, self.expired = {"tester": "secret"}, set()
        self.requests, self.before_request = [], lambda method, key: None
        self.full = self.read_only = self.ignores_ranges = self.drops_writes = False
        self.awake, self.mutex = threading.Event(), threading.Lock()
        self.awake.set()
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()

    def __exit__(self, *_):
        self.awake.set()
        self.shutdown()
        self.server_close()

    def handle_error(self, request, client_address):
        """Clients are killed in the middle of requests."""

    def target(self, credentials):
        """The arguments of 'backup target add'."""
        if not credentials.exists():
            credentials.write_text("AWS_ACCESS_KEY_ID=tester\nAWS_SECRET_ACCESS_KEY=secret\n")
        return ["s3://bucket", "--endpoint", self.endpoint, "--credentials", str(credentials)]

    def listing(self, query):
        generations = self.dialect == "gcs" and "versions" in query
        tokens = self.dialect != "swift" and query.get("list-type") == "2"
        after = query.get("continuation-token", "a+b/=").removeprefix("a+b/=") if tokens else query.get("marker", "")
        position = after, int(query.get("generation-marker", 1 << 62))
        rows = [(key, *version) for key, versions in sorted(self.objects.items())
                for version in (versions if generations else versions[-1:])
                if key.startswith(query.get("prefix", "")) and (key, version[0]) > position]
        page, more = rows[:self.page], len(rows) > self.page
        text = element("IsTruncated", str(more).lower())
        if more and tokens:
            text += element("NextContinuationToken", "a+b/=" + page[-1][0])
        elif more and self.dialect != "swift":
            text += element("NextMarker", page[-1][0]) + generations * element("NextGenerationMarker", page[-1][1])
        for key, generation, data, modified in page:
            text += element("Version" if generations else "Contents",
                            element("Key", escape(key)) + generations * element("Generation", generation)
                            + element("Size", len(data)) + element("LastModified", modified))
        return 200, element("ListBucketResult", text).encode()

    def answer(self, method, key, query, headers, body):
        versions = self.objects.get(key, [])
        chosen = [v for v in versions if str(v[0]) == query["generation"]] if "generation" in query else versions[-1:]
        if not key:
            return (501, "NotImplemented") if self.dialect == "aws" and "versions" in query else self.listing(query)
        if method != "GET" and self.read_only:
            return 403, "AccessDenied"
        if self.locks and "retention" in query:
            if method == "PUT" and self.locks == "reports":
                self.retention[key] = body
            return 200, self.retention.get(key, b"<Retention/>") if method == "GET" else b""
        if method == "PUT":
            return self.store(key, headers, body)
        if method == "DELETE":
            self.objects[key] = [v for v in versions if v not in chosen]
            return 204, b""
        if not chosen:
            return 404, "NoSuchKey"
        wanted = re.fullmatch(r"bytes=(\d+)-(\d+)", headers.get("Range", ""))
        if wanted and not self.ignores_ranges:
            part = chosen[0][1][int(wanted[1]):int(wanted[2]) + 1]
            last = int(wanted[1]) + len(part) - 1
            return 206, part, ("Content-Range", f"bytes {wanted[1]}-{last}/{len(chosen[0][1])}")
        return 200, chosen[0][1]

    def store(self, key, headers, body):
        if self.full:
            return 403, "QuotaExceeded"
        if headers.get("If-None-Match") == "*" and self.objects.get(key):
            return 412, "PreconditionFailed"
        if self.locks == "reports" and "x-amz-object-lock-mode" in headers:
            self.retention[key] = element("Retention", element("Mode", headers["x-amz-object-lock-mode"]) + element(
                "RetainUntilDate", headers["x-amz-object-lock-retain-until-date"])).encode()
        older = self.objects.get(key, []) if self.dialect == "gcs" else []
        if not self.drops_writes:
            self.objects[key] = [*older, (next(self.generations), body, time.strftime("%FT%TZ", time.gmtime()))]
        return 200, b""


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def log_message(self, *_):
        pass

    def refusal(self, url, query):
        """The error code for the request's credentials, or None."""
        access_key, scope, names, signature = re.fullmatch(
            r"AWS4-HMAC-SHA256 Credential=([^/]*)/(\S+), ?SignedHeaders=(\S+), ?Signature=(\w+)",
            self.headers["Authorization"]).groups()
        if access_key not in self.server.secrets:
            return "InvalidAccessKeyId"
        canonical = [self.command, url.path, "&".join(f"{k}={quote(v, safe='')}" for k, v in sorted(query.items())),
                     *(f"{name}:{self.headers[name]}" for name in names.split(";")), "", names, "UNSIGNED-PAYLOAD"]
        digest = hashlib.sha256("\n".join(canonical).encode()).hexdigest()
        key = f"AWS4{self.server.secrets[access_key]}".encode()
        for part in *scope.split("/"), f"AWS4-HMAC-SHA256\n{self.headers['x-amz-date']}\n{scope}\n{digest}":
            key = hmac.digest(key, part.encode(), "sha256")
        if key.hex() != signature or any(h.startswith("x-amz-") and h not in names for h in self.headers):
            return "SignatureDoesNotMatch"
        return "ExpiredToken" if access_key in self.server.expired else None

    def handle_request(self):
        server, url = self.server, urlsplit(self.path)
        query, key = dict(parse_qsl(url.query, keep_blank_values=True)), url.path.removeprefix("/bucket/")
        length = int(self.headers.get("Content-Length", 0))
        body = self.rfile.read(length)
        if not server.awake.is_set() or len(body) < length:
            server.awake.wait()
            self.close_connection = True
            return
        with server.mutex:
            server.before_request(self.command, key)
            server.requests.append((self.command, key, self.headers))
            code = self.refusal(url, query)
            status, reply, *headers = ((400 if code == "ExpiredToken" else 403, code) if code
                                       else server.answer(self.command, key, query, self.headers, body))
        if isinstance(reply, str):
            reply = element("Error", element("Code", reply)).encode()
        self.send_response(status)
        for header in ("Content-Length", str(len(reply))), *headers:
            self.send_header(*header)
        self.end_headers()
        self.wfile.write(reply)

    do_GET = do_PUT = do_DELETE = handle_request
