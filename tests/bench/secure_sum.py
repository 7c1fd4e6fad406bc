"""What privacy.secure_sum adds to a round without training, beside OpenSSL's own cost.

Every client has a certificate. Checkpoints are at their defaults: every tenth round of a plain
run, and every round of a secure one. The counters are read while the run is in its steady state.
"""

from __future__ import annotations

import collections
import contextlib
import pathlib
import queue
import re
import socket
import statistics
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Iterator

from tables import Setup, head, ratio, row

from cut_line import CutLine
from processes import Server, idle_clients, idle_run_file

PARAMETERS = 1_000_000
ROUNDS = {10: 30, 100: 3}  # The measured rounds, by the number of clients.
WARM_UP = 2
RUNS = {"plain": "", "secure": "privacy { secure_sum {} }"}
ROUND_TRIP = 0.3  # seconds


class DelayedLine(CutLine):
    def _pump(self, source: socket.socket, sink: socket.socket, counts: bool) -> None:
        waiting: queue.Queue[tuple[float, bytes] | None] = queue.Queue()

        def deliver() -> None:
            with contextlib.suppress(OSError):
                for due, data in iter(waiting.get, None):
                    time.sleep(max(0, due - time.monotonic()))
                    sink.sendall(data)

        sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        threading.Thread(target=deliver, daemon=True).start()
        with contextlib.suppress(OSError):
            while data := source.recv(1 << 16):
                waiting.put((time.monotonic() + ROUND_TRIP / 2, data))
        waiting.put(None)


def cpu_seconds(pid: int) -> float:
    return time.clock_gettime(~pid << 3 | 2)  # The id that clock_getcpuclockid returns on Linux.


def received_bytes(server: Server) -> int:
    """Returns what the coordinator's TCP connections have received, including TLS records."""
    sockets = subprocess.check_output(
        ["ss", "-tin", "sport", "=", ":" + server.address.rpartition(":")[2]], text=True)
    return sum(map(int, re.findall(r"bytes_received:(\d+)", sockets)))


@contextlib.contextmanager
def running(bin_dir: str, certs: str, clients: int, extra: str
            ) -> Iterator[tuple[Server, list[int]]]:
    """Yields a coordinator whose run does not end, and the ids of all processes."""
    with tempfile.TemporaryDirectory() as folder:
        run = idle_run_file(f"{folder}/idle.textproto", PARAMETERS, clients, 1_000_000, extra)
        with Server(bin_dir, run, f"{folder}/run", "--log", f"{folder}/log",
                    "--set", f"checkpoints.every={1 if extra else 10}",
                    "--set", "limits.lease_seconds=120",
                    "--tls-ca", f"{certs}/ca.pem", "--tls-cert", f"{certs}/localhost.pem",
                    "--tls-key", f"{certs}/localhost.key", listen="localhost:0") as server:
            processes = idle_clients(bin_dir, server.address, clients, 2, "--certs", certs)
            try:
                yield server, [process.pid for process in (server.process, *processes)]
            finally:
                for process in processes:
                    process.kill()
                    process.wait()


def measure(bin_dir: str, certs: str, clients: int, extra: str) -> tuple[float, float]:
    """Returns the CPU seconds of all processes and the uploaded bytes, per round."""
    with running(bin_dir, certs, clients, extra) as (server, pids):
        def counters(rounds: int) -> tuple[float, int]:
            end = time.monotonic() + 600
            while len(server.rounds()) < rounds:
                if time.monotonic() > end:
                    sys.exit(pathlib.Path(server.folder, "../log").read_text()[-2000:])
                time.sleep(0.002)
            return sum(map(cpu_seconds, pids)), received_bytes(server)

        first, last = counters(WARM_UP), counters(WARM_UP + ROUNDS[clients])
    return (last[0] - first[0]) / ROUNDS[clients], (last[1] - first[1]) / ROUNDS[clients]


def floor(bin_dir: str, n: int) -> float:
    """Each client computes n masks, and the coordinator one for each client."""
    mask, digest, agreement, signature = map(float, subprocess.check_output(
        [f"{bin_dir}/secure_floor", str(PARAMETERS)]).split())
    return n * ((n + 1) * mask + digest + (n - 1) * (2 * agreement + signature))


def round_trips(bin_dir: str, extra: str) -> float:
    """Returns the duration of a round of a tiny model, in units of a slow link's round trip."""
    with tempfile.TemporaryDirectory() as folder:
        run = idle_run_file(f"{folder}/idle.textproto", 100, 3, WARM_UP + 7, extra)
        with Server(bin_dir, run, f"{folder}/run", "--log", f"{folder}/log") as server, \
                DelayedLine(int(server.address.rpartition(":")[2])) as line:
            if idle_clients(bin_dir, f"127.0.0.1:{line.port}", 3, 1)[0].wait():
                sys.exit("the run over the slow link failed")
            ends: list[float] = [r["elapsed_seconds"] for r in server.rounds()[WARM_UP:]]
    return statistics.median(b - a for a, b in zip(ends, ends[1:])) / ROUND_TRIP


def table(setup: Setup) -> None:
    head(f"CPU time and upload of a round with {PARAMETERS:,} parameters", "clients", "plain",
         "secure", "floor", "added / floor", "upload / plain")
    with tempfile.TemporaryDirectory() as folder:
        names = [f"idle-{i + 1:05}" for i in range(max(ROUNDS))]
        for words in (["init"], ["add", "localhost", "--role", "coordinator"], ["add", *names]):
            subprocess.run([f"{setup.bin}/parley", "certs", *words], cwd=folder, check=True,
                           capture_output=True)
        for clients in ROUNDS:
            cpu, sent = collections.defaultdict(list), collections.defaultdict(list)
            for _ in range(setup.turns):
                for name, extra in RUNS.items():
                    seconds, size = measure(setup.bin, f"{folder}/certs", clients, extra)
                    cpu[name].append(seconds)
                    sent[name].append(size)
                cpu["floor"].append(floor(setup.bin, clients))
            added = [secure - plain for secure, plain in zip(cpu["secure"], cpu["plain"])]
            row(clients, *(f"{statistics.median(cpu[name]):.3f} s" for name in cpu),
                f"{ratio(added, cpu['floor']):.2f}", f"{ratio(sent['secure'], sent['plain']):.3f}")
    print("\nRound trips per round:",
          ", ".join(f"{name} {round_trips(setup.bin, extra):.1f}" for name, extra in RUNS.items()))
