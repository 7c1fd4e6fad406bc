#!/usr/bin/python3
"""Compares the time of a gossip round over direct and over relayed links. It needs root.

    tests/bench/relay.py [--peers 2] [--megabytes 16] [--rounds 12] [--bin build/release/bin]

Each peer sends at 200 Mb/s, and the coordinator at that rate to each peer. Any two hosts have a
round-trip time of 20 ms, so a relayed link has 40.
"""

import argparse
import contextlib
import pathlib
import statistics
import subprocess
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "support"))

from network import Network  # noqa: E402
from processes import rounds_of  # noqa: E402

RUN = """model {{ mlp {{ hidden: {hidden} }} }}
data {{ train {{ mixture {{ rows: 8 features: 1000 classes: 2 }} }}
       partition {{ parts: {peers} }} }}
local {{ gd {{ steps: 1 }} step_size {{ initial: 0.001 }} }}
gossip {{ topology {{ ring {{}} }} }} stop {{ rounds: {rounds} }}"""


def seconds_per_round(flags: argparse.Namespace, relayed: bool) -> float:
    programs = flags.bin.resolve()
    names = ["hub", *(f"peer{i}" for i in range(flags.peers))]
    with contextlib.ExitStack() as stack:
        folder = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory()))
        network = stack.enter_context(
            Network(programs, len(names), 0.01, 200e6, seconds=600, names=names, hub=True))

        def start(host: int, program: str, words: str) -> subprocess.Popen[bytes]:
            name = names[host]
            words += (f" --tls-ca certs/ca.pem --tls-cert certs/{name}.pem"
                      f" --tls-key certs/{name}.key --log {name}.log")
            process = stack.enter_context(subprocess.Popen(
                [*network.inside(host), programs / program, *words.split()], cwd=folder))
            stack.callback(process.kill)
            return process

        (folder / "run").write_text(RUN.format(hidden=250 * flags.megabytes, **vars(flags)))
        for words in (["init"], *(["add", name] for name in names)):
            subprocess.run([programs / "parley", "certs", *words], cwd=folder, check=True,
                           capture_output=True)
        server = start(0, "parley-server", "--run-file run --dir out --listen 0.0.0.0:7070")
        for i in range(flags.peers):
            start(i + 1, "parley-client", f"--server hub:7070 --name peer{i} --data part:{i}"
                  + (" --peer-address 127.0.0.1:1" if relayed else ""))
        assert server.wait() == 0, (folder / "hub.log").read_text()
        assert ("relayed" in (folder / "out/status.json").read_text()) == relayed
        lines = rounds_of(folder / "out")[3:-1]
        return float(statistics.median(line["seconds"]["round"] for line in lines))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--peers", type=int, default=2)
    parser.add_argument("--megabytes", type=int, default=16)
    parser.add_argument("--rounds", type=int, default=12)
    parser.add_argument("--bin", type=pathlib.Path, default="build/release/bin")
    flags = parser.parse_args()
    direct, relayed = (seconds_per_round(flags, way) for way in (False, True))
    print(f"direct {direct:.3f} s, relayed {relayed:.3f} s, ratio {relayed / direct:.2f}")


if __name__ == "__main__":
    main()
