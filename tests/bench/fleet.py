"""A day of a million simulated devices, and real check-ins over TLS."""

from __future__ import annotations

import collections
import datetime
import json
import os
import pathlib
import re
import struct
import subprocess
import tempfile
import time

import xxhash
from check_ins import check_in_all, credentials_of, field
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from idle import usage
from tables import ROOT, Setup, head, row

from processes import Server, idle_clients, idle_run_file, rounds_of
from waiting import wait_until

DEVICES = 1_000_000
PARAMETERS = 100_000
TRAINING = 450  # Parley's own clients, which take turns in the rounds.
RATE, SECONDS = 310, 60  # Of the check-ins of all other devices.


def peak_mb(pid: int) -> float:
    status = pathlib.Path(f"/proc/{pid}/status").read_text()
    return int(re.findall(r"VmHWM:\s*(\d+)", status)[0]) * 1024 / 1e6


def simulated_day(bin_dir: str, folder: pathlib.Path) -> None:
    begun = time.monotonic()
    with subprocess.Popen(
            [f"{bin_dir}/parley", "simulate", ROOT / "examples/fleet.textproto", "--dir", folder,
             "--clients", str(DEVICES), "--set", f"data.train.mixture.rows={10 * DEVICES}",
             "--set", "stop.rounds=100000", "--set", "stop.wall_seconds=86400",
             "--availability", "0.3", "--dropout", "0.08", "--train-seconds", "120"],
            stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as process:
        assert process.stdout is not None
        output = process.stdout.read()
        _, status, used = os.wait4(process.pid, 0)
        assert status == 0, output[-1000:]
    seconds = time.monotonic() - begun
    rounds = rounds_of(folder)
    selections = collections.Counter(name for one in rounds for name in one["asked"])
    head(f"A simulated day of {DEVICES:,} devices", "what", "figure")
    row("time; peak memory", f"{seconds:.0f} s; {used.ru_maxrss * 1024 / 1e6:.0f} MB")
    row("check-ins", re.findall(r"\d+ devices checked in \d+ times", output)[0])
    row("rounds; fewest updates", f"{len(rounds)}; {min(len(one['counted']) for one in rounds)}")
    row("selected devices; most rounds of one", f"{len(selections)}; {max(selections.values())}")
    for path in (folder / "journal", folder / "metrics.jsonl", folder / "report.html",
                 max(folder.glob("checkpoint-*"))):
        row(path.name, f"{path.stat().st_size / 1e6:.1f} MB")


def issue_certificates(bin_dir: str, folder: pathlib.Path, names: list[str]) -> None:
    """Signs the devices' certificates here, because `parley certs add` syncs each to disk."""
    for words in (["init"], ["add", "127.0.0.1", "--role", "coordinator"]):
        subprocess.run([f"{bin_dir}/parley", "certs", *words], cwd=folder, check=True,
                       stdout=subprocess.DEVNULL)
    certs = folder / "certs"
    authority = x509.load_pem_x509_certificate((certs / "ca.pem").read_bytes())
    signer = serialization.load_pem_private_key((certs / "ca.key").read_bytes(), None)
    assert isinstance(signer, ec.EllipticCurvePrivateKey)
    now = datetime.datetime.now(datetime.timezone.utc)
    for i, name in enumerate(names, 1):
        key = ec.generate_private_key(ec.SECP256R1())
        certificate = x509.CertificateBuilder(
            authority.subject, x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, name)]),
            key.public_key(), i, now - datetime.timedelta(1), now + datetime.timedelta(365),
        ).sign(signer, hashes.SHA256())
        (certs / f"{name}.pem").write_bytes(certificate.public_bytes(serialization.Encoding.PEM))
        (certs / f"{name}.key").touch(0o600)
        (certs / f"{name}.key").write_bytes(key.private_bytes(
            serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8,
            serialization.NoEncryption()))


def add_absent_devices(checkpoint: pathlib.Path) -> None:
    """Makes the checkpoint remember DEVICES others (server/store/SCHEMA.md).

    They have been selected so often that the rounds go to the devices that can train.
    """
    data = checkpoint.read_bytes()
    end = 20 + struct.unpack_from("<I", data, 8)[0]
    header = data[20:end] + field(15, b"".join(
        struct.pack("<QII", xxhash.xxh3_64_intdigest(f"device-{i}"), 1000, 0)
        for i in range(DEVICES)))
    size = struct.pack("<I", len(header))
    checkpoint.write_bytes(data[:8] + size + struct.pack("<Q", xxhash.xxh3_64_intdigest(
        size + header)) + header + data[end:])


def status_of(bin_dir: str, server: Server) -> dict[str, int]:
    with subprocess.Popen([f"{bin_dir}/parley", "watch", server.folder, "--json"], text=True,
                          stdout=subprocess.PIPE) as watch:
        assert watch.stdout is not None
        status = json.loads(watch.stdout.readline())
        watch.terminate()
    return {"round": int(status["round"]), **{k: int(v) for k, v in status["fleet"].items()}}


def real_check_ins(bin_dir: str, folder: pathlib.Path) -> None:
    names = [f"device-{i}" for i in range(RATE * SECONDS)]
    issue_certificates(bin_dir, folder, names + [f"idle-{i + 1:05}" for i in range(TRAINING)])
    certs = folder / "certs"
    devices = {name: credentials_of(certs / f"{name}.pem", certs / f"{name}.key") for name in names}
    run = idle_run_file(folder / "run.textproto", PARAMETERS, 200, 10**6)
    flags = ("--tls-ca", certs / "ca.pem", "--tls-cert", certs / "127.0.0.1.pem",
             "--tls-key", certs / "127.0.0.1.key", "--log", folder / "log",
             "--set", "cohort.check_in_seconds=15", "--set", "cohort.max=200",
             "--set", "checkpoints.every=1")
    first, *others = sorted(os.sched_getaffinity(0))
    with Server(bin_dir, run, folder / "run", *flags) as server:
        os.sched_setaffinity(0, others)
        load = idle_clients(bin_dir, server.address, TRAINING, 1, "--certs", str(certs),
                            "--threads", "200", "--seconds", "15", "--spread", "5")[0]
        try:
            wait_until(lambda: list(server.folder.glob("checkpoint-*[0-9]")), seconds=300)
            server.process.terminate()
            server.wait()
            add_absent_devices(max(server.folder.glob("checkpoint-*[0-9]")))
            os.sched_setaffinity(0, [first])
            with Server(bin_dir, run, server.folder, *flags, "--resume",
                        listen=server.address) as resumed:
                os.sched_setaffinity(0, others)
                wait_until(lambda: len(resumed.rounds()) > 1, seconds=300)
                pid, before = resumed.process.pid, status_of(bin_dir, resumed)
                begun, cpu = time.monotonic(), usage(pid)[0]
                waits = check_in_all(int(server.address.rpartition(":")[2]), devices, RATE)
                seconds, cpu = time.monotonic() - begun, usage(pid)[0] - cpu
                after, memory = status_of(bin_dir, resumed), peak_mb(pid)
        finally:
            load.kill()
            load.wait()
            os.sched_setaffinity(0, [first, *others])
    check_ins = after["check_ins"] - before["check_ins"]
    head("A coordinator on one core, with mutual TLS", "known devices", "check-ins per second",
         "median and longest wait", "rounds", "share of the core", "peak memory")
    row(f"{after['known']:,}", f"{check_ins / seconds:.0f}",
        f"{1000 * waits[len(waits) // 2]:.0f} and {1000 * waits[-1]:.0f} ms",
        after["round"] - before["round"], f"{cpu / seconds:.0%}", f"{memory:.0f} MB")


def table(setup: Setup) -> None:
    for part in (simulated_day, real_check_ins):
        with tempfile.TemporaryDirectory() as folder:
            part(setup.bin, pathlib.Path(folder))
