#!/usr/bin/python3
"""What a gossip peer's default checkpoints cost in time and memory.

    tests/bench/gossip_checkpoints.py BIN_DIR [--seconds 20] [--repeats 3]

Two peers train an MLP by gradient tracking, which has the most state for its work, once with
the default checkpoints and once with `checkpoints { every: 0 }`, in turns. A run's time is that
of its rounds, and its memory is a peer's peak resident size. The ratios are of the medians.
Since they are near the noise of a shared machine, "pauses" measures the same cost within one
run: the time by which the rounds that follow a checkpoint exceed the median round.
"""

from __future__ import annotations

import argparse
import os
import pathlib
import statistics
import subprocess
import sys
import tempfile
import time
from typing import NamedTuple

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "support"))
from ports import reserve_port  # noqa: E402
from processes import rounds_of  # noqa: E402

FEATURES = 1000
RUN = """
model {{ mlp {{ hidden: {hidden} }} }}
data {{ train {{ mixture {{ rows: 400 features: {features} classes: 5 }} }}
        partition {{ parts: 2 }} }}
local {{ sgd {{ batch_size: 16 steps: 2 }} step_size {{ initial: 0.0001 }} }}
gossip {{ gradient_tracking {{}} topology {{ ring {{}} }} }}
stop {{ rounds: {rounds} }}
{checkpoints}
"""


class Measured(NamedTuple):
    seconds: float
    peak_bytes: int
    checkpoints: int
    pause_seconds: float


def measure(programs: pathlib.Path, hidden: int, rounds: int, saves: bool) -> Measured:
    with tempfile.TemporaryDirectory(dir=".") as name:
        folder = pathlib.Path(name)
        (folder / "run.textproto").write_text(RUN.format(
            hidden=hidden, features=FEATURES, rounds=rounds,
            checkpoints="" if saves else "checkpoints { every: 0 }"))
        (folder / "peers").write_text("".join(
            f'peers {{ name: "{i}" address: "127.0.0.1:{reserve_port()}" }}\n' for i in range(2)))
        peers = [subprocess.Popen(
            [programs / "parley-client", "--gossip", "run.textproto", "--peers-file", "peers",
             "--index", str(i), "--dir", str(i), "--log", f"{i}.log"], cwd=folder)
            for i in range(2)]
        saved: set[int] = set()
        while not (ended := os.wait4(peers[0].pid, os.WNOHANG))[0]:
            saved |= {int(file.stem.split("-")[2]) for file in folder.glob("0/*/checkpoint-*")}
            time.sleep(0.25)
        if ended[1] != 0 or peers[1].wait() != 0:
            raise RuntimeError((folder / "0.log").read_text())
        peers[0].returncode = 0
        seconds = [line["seconds"]["round"] for line in rounds_of(folder / "0")]
    saved -= {0, rounds}
    usual = statistics.median(seconds)
    # The first round includes the wait for the other peer.
    return Measured(sum(seconds[1:]), ended[2].ru_maxrss * 1024, len(saved),
                    sum(seconds[after] - usual for after in saved))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("programs", type=pathlib.Path, metavar="BIN_DIR")
    parser.add_argument("--seconds", type=float, default=20, help="of each run")
    parser.add_argument("--repeats", type=int, default=3)
    args = parser.parse_args()
    programs = args.programs.resolve()
    print("| Parameters | Rounds | Checkpoints | Pauses | Time ratio | Memory ratio |")
    print("|---|---|---|---|---|---|")
    for hidden in (1, 100, 4000):
        rounds = int(args.seconds / (measure(programs, hidden, 30, False).seconds / 30))
        runs = [[measure(programs, hidden, rounds, saves) for saves in (True, False)]
                for _ in range(args.repeats)]
        on, off = (Measured(*map(statistics.median, zip(*side))) for side in zip(*runs))
        print(f"| {hidden * (FEATURES + 6) + 5:,} | {rounds:,} | {on.checkpoints:g} "
              f"| {100 * on.pause_seconds / on.seconds:.2f} % | {on.seconds / off.seconds:.3f} "
              f"| {on.peak_bytes / off.peak_bytes:.3f} |", flush=True)


if __name__ == "__main__":
    main()
