"""A stand-in for the Kubernetes API server that has only Leases."""

from __future__ import annotations

import copy
import http.server
import json
import pathlib
import shutil
import ssl
import threading
from typing import Any

from certificates import make_certificates

LEASES = "/apis/coordination.k8s.io/v1/namespaces/test/leases"


class LeaseServer(http.server.ThreadingHTTPServer):
    """Keeps one Lease. Each candidate has a token, which is its name."""

    def __init__(self, folder: pathlib.Path) -> None:
        super().__init__(("127.0.0.1", 0), _Handler)
        make_certificates(folder)
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(folder / "localhost.pem", folder / "localhost.key")
        # A paused client must not block the handshakes of the others.
        self.socket = context.wrap_socket(self.socket, server_side=True,
                                          do_handshake_on_connect=False)
        self.folder = folder
        self.lock = threading.Lock()
        self.lease: dict[str, Any] = {}
        self.stale: dict[str, dict[str, Any]] = {}  # What some candidates see instead.
        self.failure = 0  # The status of all responses, unless it is 0.
        self.environment = {"KUBERNETES_SERVICE_HOST": "localhost",
                            "KUBERNETES_SERVICE_PORT": str(self.server_address[1])}
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def handle_error(self, request: Any, client_address: Any) -> None:
        """Candidates are killed in the middle of their requests."""

    def flags(self, name: str, seconds: int = 600) -> list[str]:
        account = self.folder / f"account-{name}"
        account.mkdir()
        shutil.copy(self.folder / "ca.pem", account / "ca.crt")
        (account / "namespace").write_text("test")
        (account / "token").write_text(name)
        return ["--lease", "parley", "--lease-seconds", str(seconds), "--lease-account",
                str(account)]

    def holder(self) -> str:
        with self.lock:
            return str(self.lease.get("spec", {}).get("holderIdentity", ""))

    def give_to(self, holder: str, unknown_to: str = "") -> None:
        """Changes the holder. The candidate `unknown_to` never learns of it."""
        with self.lock:
            self.stale[unknown_to] = copy.deepcopy(self.lease)
            self.lease["spec"]["holderIdentity"] = holder
            self.lease["metadata"]["resourceVersion"] += "0"


class _Handler(http.server.BaseHTTPRequestHandler):
    server: LeaseServer

    def respond(self) -> None:
        sent = json.loads(self.rfile.read(int(self.headers.get("Content-Length", 0))) or "{}")
        with self.server.lock:
            token = self.headers["Authorization"].removeprefix("Bearer ")
            lease = self.server.stale.get(token, self.server.lease)
            version = lease.get("metadata", {}).get("resourceVersion")
            if self.server.failure:
                status = self.server.failure
            elif self.path != (LEASES if self.command == "POST" else f"{LEASES}/parley"):
                status = 404
            elif self.command == "GET":
                status = 200 if lease else 404
            elif sent["metadata"].get("resourceVersion") != version:
                status = 409
            else:
                status = 200
                lease.update(sent)
                lease["metadata"]["resourceVersion"] = str(int(version or 0) + 1)
            body = json.dumps(lease if status == 200 else {"message": "no"}).encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    do_GET = do_POST = do_PUT = respond

    def log_message(self, *_: Any) -> None:
        pass
