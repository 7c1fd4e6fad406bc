"""Enrolment, renewal, revocation and start, with few members and with 100,000."""

from __future__ import annotations

import concurrent.futures
import contextlib
import datetime
import os
import pathlib
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from functools import partial

from check_ins import call, credentials_of, field
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from tables import Setup, head, row

from ports import reserve_port

SIZES = (500, 100_000)
CALLS = 500
PEM = serialization.Encoding.PEM


def subject(name: str) -> x509.Name:
    return x509.Name([x509.NameAttribute(x509.NameOID.ORGANIZATIONAL_UNIT_NAME, "client"),
                      x509.NameAttribute(x509.NameOID.COMMON_NAME, name)])


def add_members(certs: pathlib.Path, count: int) -> None:
    """Writes certificates that are due for renewal, as Parley 0.4 stored them."""
    authority = x509.load_pem_x509_certificate((certs / "ca.pem").read_bytes())
    signer = serialization.load_pem_private_key((certs / "ca.key").read_bytes(), None)
    assert isinstance(signer, ec.EllipticCurvePrivateKey)
    begin = datetime.datetime.now(datetime.timezone.utc) - datetime.timedelta(200)
    (certs / "issued").mkdir()
    for i in range(count):
        key, serial = ec.generate_private_key(ec.SECP256R1()), 2**28 + i
        pem = x509.CertificateBuilder(
            authority.subject, subject(f"old-{i}"), key.public_key(), serial, begin,
            begin + datetime.timedelta(365)).sign(signer, hashes.SHA256()).public_bytes(PEM)
        (certs / f"old-{i}.pem").write_bytes(pem)
        (certs / f"issued/{serial:X}.pem").write_bytes(pem)
        if i < CALLS:
            (certs.parent / f"old-{i}.key").write_bytes(key.private_bytes(
                PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()))
    os.sync()


@contextlib.contextmanager
def serving(parley: str, hub: pathlib.Path, port: int) -> Iterator[float]:
    """Yields the seconds until the coordinator was ready."""
    begun = time.monotonic()
    with subprocess.Popen([parley, "serve", hub, f"--address=127.0.0.1:{port}",
                           "--http=127.0.0.1:0", "--", "--log=log", "--ready-fd=1"],
                          stdout=subprocess.PIPE, stderr=subprocess.DEVNULL) as server:
        try:
            assert server.stdout is not None and server.stdout.read().endswith(b":%d\n" % port)
            yield time.monotonic() - begun
        finally:
            server.terminate()


def per_second(calls: list[Callable[[], bytes]]) -> float:
    begun = time.monotonic()
    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        assert all(b"BEGIN CERTIFICATE" in reply for reply in pool.map(lambda f: f(), calls))
    return len(calls) / (time.monotonic() - begun)


def measure(parley: str, hub: pathlib.Path, members: int) -> list[float]:
    def run(*words: str) -> tuple[bytes, float]:
        begun = time.monotonic()
        done = subprocess.run([parley, *words], cwd=hub, check=True, capture_output=True)
        return done.stdout, time.monotonic() - begun

    port = reserve_port()
    run("certs", "init")
    add_members(hub / "certs", members)
    with serving(parley, hub, port) as indexing:
        secret = run("invite", "new", f"--devices={CALLS}")[0].strip()[-32:]
    devices = [credentials_of(hub / f"certs/old-{i}.pem", hub / f"old-{i}.key")
               for i in range(CALLS)]
    requests = [field(1, b"new") + field(2, secret) + field(
        3, x509.CertificateSigningRequestBuilder(subject("new")).sign(
            ec.generate_private_key(ec.SECP256R1()), hashes.SHA256()).public_bytes(PEM))
        for _ in range(CALLS)]
    with serving(parley, hub, port) as start:
        enrolments = per_second([partial(call, port, devices[0], "Enrolment/Enrol", request,
                                         "parley-enrol-v1.127.0.0.1") for request in requests])
        renewals = per_second([partial(call, port, device, "Members/Refresh", b"")
                               for device in devices])
    audit = (hub / "audit.jsonl").read_text()
    assert audit.count('"enrolled"') == audit.count('"renewed"') == CALLS
    revocation = min(run("certs", "revoke", f"old-{i}")[1] for i in range(5))
    return [enrolments, renewals, revocation, start, indexing, run("backup", ".", "../copy")[1]]


def table(setup: Setup) -> None:
    head("An authority over TLS, with eight callers", "members", "enrolments per second",
         "renewals per second", "revocation, s", "start, s", "first start after 0.4, s",
         "backup, s")
    results = []
    for members in SIZES:
        with tempfile.TemporaryDirectory() as folder:
            hub = pathlib.Path(folder, "hub")
            hub.mkdir()
            results.append(measure(f"{setup.bin}/parley", hub, members))
        row(f"{members:,}", *(f"{figure:.3g}" for figure in results[-1]))
    row("ratio", *(f"{large / small:.2f}" for small, large in zip(*results)))
