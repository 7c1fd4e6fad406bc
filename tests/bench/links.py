"""Rounds of one client over links that are not plain loopback: by gRPC, and directly."""

from __future__ import annotations

import pathlib
import statistics
import subprocess
import tempfile
from collections.abc import Sequence

from rounds import WARM_UP, median_round
from tables import Setup, head, ratio, row

from certificates import make_certificates
from network import Network, why_not
from processes import idle_run_file

PARAMETERS = 2_500_000


def linked_round(direct: int, rounds: int, host: str,
                 server: Sequence[str], client: Sequence[str]) -> float:
    """`server` and `client` are what the two command lines begin with."""
    with tempfile.TemporaryDirectory() as folder:
        run = idle_run_file(f"{folder}/idle.textproto", PARAMETERS, 1, WARM_UP + rounds)
        with subprocess.Popen([*server, "--run-file", run, "--dir", f"{folder}/run", "--ready-fd",
                               "1",
                               "--listen", f"{host}:0", "--log", f"{folder}/log"],
                              stdout=subprocess.PIPE, text=True) as process:
            assert process.stdout is not None
            port = process.stdout.readline().strip().rpartition(":")[2]
            done = subprocess.run(["env", f"PARLEY_DIRECT={direct}", *client, "--name", "idle",
                                   "--server", f"{host}:{port}", "--log", f"{folder}/client.log"])
            process.terminate()
        done.check_returncode()
        return median_round(f"{folder}/run")


def table(setup: Setup) -> None:
    def compare(link: str, rounds: int, host: str, server: list[str], client: list[str]) -> None:
        grpc, direct = zip(*([linked_round(way, rounds, host, server, client) for way in (0, 1)]
                             for _ in range(setup.turns)))
        row(link, *(f"{statistics.median(seconds):.3f} s" for seconds in (grpc, direct)),
            f"{ratio(grpc, direct):.1f}")

    head(f"A round without work of one client and {PARAMETERS:,} parameters",
         "link", "over gRPC", "direct", "speed-up")
    server, client = f"{setup.bin}/parley-server", f"{setup.bin}/idle-peer"
    with tempfile.TemporaryDirectory() as keys:
        make_certificates(pathlib.Path(keys))
        compare("loopback with TLS", 30, "localhost",
                [server, f"--tls-cert={keys}/localhost.pem", f"--tls-key={keys}/localhost.key"],
                [client, f"--tls-ca={keys}/ca.pem"])
    link = "1 Gb/s, 40 ms round trip"
    if lacks := why_not("tc"):
        row(link, f"not measured: {lacks}", "", "")
        return
    with Network(setup.bin, 2, 0.02, 1e9, seconds=3600) as network:
        compare(link, 3, network.address(0), [*network.inside(0), server, "--insecure"],
                [*network.inside(1), client, "--insecure"])
