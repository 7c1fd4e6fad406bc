#!/usr/bin/python3
"""Prints the tables of docs/slow-links.md and client/stages/LINKS.md that are measured over
emulated links. Needs root.

Each site has a link of its own to a well-connected coordinator (network.py, with `hub`). Build the
target `benches` first.

  quickstart   the time to 85 % test accuracy with ten sites behind 20 Mb/s and 40 ms
  overlap      a round with and without wire.overlap, if training takes as long as the link
  predictions  `parley explain --link` against measured rounds
"""

from __future__ import annotations

import argparse
import collections
import contextlib
import gzip
import json
import os
import pathlib
import statistics
import struct
import subprocess
import sys
import tempfile
from collections.abc import Iterator, Sequence
from typing import Any

import numpy as np
from tables import ROOT, head, row

from network import Network, why_not
from ports import reserve_port
from processes import idle_run_file, rounds_of

FASHION = pathlib.Path("/usr/share/datasets/fashion-mnist")
SITES, TARGET = 10, 0.85
PATIENCE = 600  # seconds, for one run
# As examples/fashion_fedavg.textproto, but each site reads a file of its own.
QUICKSTART = """
model {{ mlp {{ hidden: 200 }} features: 784 classes: 10 }}
data {{ test {{ idx {{ images: "test-images" labels: "test-labels" }} }} }}
cohort {{ min: {sites} }}
local {{ sgd {{ batch_size: 50 steps: 200 }}
         step_size {{ initial: 0.2 step_decay {{ at_rounds: [20, 26] factor: 0.3 }} }} }}
stop {{ rounds: 60 accuracy: {target} }}
seed: {seed}
{more}
"""
FLOOR = "Parley, no link limit"
VARIANTS = {
    "Parley": "",
    "Parley, `compress {}`": "wire { compress {} }",
    "Parley, `compress { ratio: 100 }`": "wire { compress { ratio: 100 } }",
    "Parley, `compress {}`, `overlap` and `transfers: 10`":
        "wire { compress {} overlap: true } limits { transfers: 10 }",
}


@contextlib.contextmanager
def star(bin_dir: str, sites: int, megabits: float, round_trip_ms: float) -> Iterator[Network]:
    with Network(bin_dir, 1 + sites, round_trip_ms / 2000, megabits * 1e6, seconds=3600,
                 hub=True) as network:
        yield network


def run_rounds(bin_dir: str, network: Network | None, run_file: str,
               clients: Sequence[Sequence[str]]) -> list[dict[str, Any]]:
    """Runs a coordinator and the clients' commands, on loopback if there is no network."""
    def inside(host: int) -> list[str]:
        return network.inside(host) if network else []

    host = network.address(0) if network else "127.0.0.1"
    with tempfile.TemporaryDirectory() as folder, contextlib.ExitStack() as stack:
        def start(*words: str, **how: Any) -> subprocess.Popen[str]:
            process = stack.enter_context(subprocess.Popen(words, text=True, **how))
            stack.callback(process.kill)
            return process

        server = start(*inside(0), f"{bin_dir}/parley-server", "--run-file", run_file, "--insecure",
                       "--dir", f"{folder}/run", "--listen", f"{host}:0", "--ready-fd", "1",
                       "--log", f"{folder}/log", stdout=subprocess.PIPE)
        assert server.stdout is not None
        address = server.stdout.readline().strip()
        for site, command in enumerate(clients):
            start(*inside(1 + site), *command, "--server", address, "--insecure",
                  "--name", f"site{site}", "--log", f"{folder}/site{site}.log")
        if server.wait(PATIENCE) != 0:
            sys.exit(f"the run failed:\n{pathlib.Path(folder, 'log').read_text()[-2000:]}")
        rounds: list[dict[str, Any]] = rounds_of(f"{folder}/run")
        return rounds


def seconds_of(rounds: Sequence[dict[str, Any]]) -> list[float]:
    """Returns the time of each round, including the gap before it."""
    return [sum(rounds[0]["seconds"].values()),
            *np.diff([r["elapsed_seconds"] for r in rounds]).tolist()]


def prepare_sites(folder: str, seed: int) -> None:
    """Writes the sites' data (Dirichlet 0.3), the test set and Flower's initial model."""
    def read(name: str) -> tuple[Any, Any]:
        images, labels = (gzip.decompress((FASHION / f"{name}-{kind}-ubyte.gz").read_bytes())
                          for kind in ("images-idx3", "labels-idx1"))
        return (np.frombuffer(images, np.uint8, offset=16).reshape(-1, 784),
                np.frombuffer(labels, np.uint8, offset=8))

    def write(name: str, x: Any, y: Any) -> None:
        pathlib.Path(folder, f"{name}-images").write_bytes(
            struct.pack(">4i", 0x803, len(y), 28, 28) + x.tobytes())
        pathlib.Path(folder, f"{name}-labels").write_bytes(
            struct.pack(">2i", 0x801, len(y)) + y.tobytes())

    random = np.random.default_rng(seed)
    write("test", *read("t10k"))
    x, y = read("train")
    owner = np.zeros(len(y), int)
    for label in range(10):
        rows = y == label
        owner[rows] = random.choice(SITES, rows.sum(), p=random.dirichlet([0.3] * SITES))
    for site in range(SITES):
        write(f"site{site}", x[owner == site], y[owner == site])
    start = {}
    for layer, (inputs, outputs) in enumerate([(784, 200), (200, 10)]):
        limit = np.sqrt(6 / (inputs + layer * outputs))
        start[f"layer{layer}.weight"] = random.uniform(-limit, limit, (outputs, inputs))
        start[f"layer{layer}.bias"] = np.zeros(outputs)
    np.savez(f"{folder}/start.npz", **{name: w.astype(np.float32) for name, w in start.items()})


def parley_to_target(bin_dir: str, network: Network | None, folder: str, seed: int,
                     more: str) -> list[float] | None:
    """Returns the rounds' times, or None if the run does not reach the target."""
    run_file = pathlib.Path(folder, "run.textproto")
    run_file.write_text(QUICKSTART.format(sites=SITES, target=TARGET, seed=seed, more=more))
    data = (f"idx:{folder}/site{i}-images,{folder}/site{i}-labels" for i in range(SITES))
    rounds = run_rounds(bin_dir, network, str(run_file),
                        [[f"{bin_dir}/parley-client", "--data", own] for own in data])
    return seconds_of(rounds) if rounds[-1]["test_set"]["accuracy"] >= TARGET else None


def flower_to_target(python: str, network: Network | None, folder: str, seed: int) -> list[float]:
    address = f"{network.address(0) if network else '127.0.0.1'}:{reserve_port()}"
    seconds: list[float] = json.loads(subprocess.check_output(
        [python, ROOT / "tests/bench/flower_quickstart.py", folder, address, str(seed), str(TARGET),
         *(network.namespace(host) for host in range(1 + SITES) if network)],
        env=os.environ | {"FLWR_TELEMETRY_ENABLED": "0", "FLWR_DISABLE_UPDATE_CHECK": "1",
                          "FLWR_LOG_LEVEL": "ERROR"}, timeout=PATIENCE))
    return seconds


def quickstart(args: argparse.Namespace) -> None:
    runs = collections.defaultdict(list)
    with star(args.bin, SITES, 20, 40) as network:
        for seed in range(1, 1 + args.seeds):
            with tempfile.TemporaryDirectory() as folder:
                prepare_sites(folder, seed)
                floor = parley_to_target(args.bin, None, folder, seed, "")
                if floor is None:
                    print(f"Seed {seed} is left out: its partitions never reach the target.")
                    continue
                runs[FLOOR].append(floor)
                for name, more in VARIANTS.items():
                    seconds = parley_to_target(args.bin, network, folder, seed, more)
                    if seconds is None:
                        sys.exit(f"{name} did not reach the target with seed {seed}")
                    runs[name].append(seconds)
                if args.flower:
                    runs["Flower"].append(flower_to_target(args.flower, network, folder, seed))
    head(f"Time to {100 * TARGET:g} % with {SITES} sites behind 20 Mb/s and a round trip of 40 ms",
         "run", "rounds, by seed", "first round", "later rounds", "time", "against the floor")
    for name, seeds in runs.items():
        total = statistics.mean(map(sum, seeds))
        row(name, ", ".join(str(len(seconds)) for seconds in seeds),
            f"{statistics.mean(seconds[0] for seconds in seeds):.2f} s",
            f"{statistics.mean(s for seconds in seeds for s in seconds[1:]):.2f} s",
            f"{total:.1f} s", f"{total / statistics.mean(map(sum, runs[FLOOR])):.2f}")


def steady_round(bin_dir: str, network: Network, run_file: str, clients: Sequence[Sequence[str]]
                 ) -> float:
    """Returns the mean time of a round, without two to warm up and the last."""
    return statistics.mean(seconds_of(run_rounds(bin_dir, network, run_file, clients))[2:-1])


def idle_run(folder: str, parameters: int, sites: int, training: float, more: str) -> str:
    """Returns the file of a run whose idle-peer clients sleep instead of training."""
    sleep = f'round_values {{ name: "training_seconds" initial: {training} }} ' if training else ""
    return str(idle_run_file(f"{folder}/idle.textproto", parameters, sites, 8, sleep + more))


def overlap(args: argparse.Namespace) -> None:
    head("A round whose training takes as long as the rest, behind 20 Mb/s and 40 ms",
         "parameters × sites", "training", "without overlap", "with overlap", "against training")
    for parameters, sites in [(159_010, 4), (100_000, 10)]:
        with star(args.bin, sites, 20, 40) as network, tempfile.TemporaryDirectory() as folder:
            def measure(training: float, more: str) -> float:
                return steady_round(args.bin, network,
                                    idle_run(folder, parameters, sites, training, more),
                                    [[f"{args.bin}/idle-peer"]] * sites)

            link = measure(0, "")
            plain, overlapped = measure(link, ""), measure(link, "wire { overlap: true }")
        row(f"{parameters:,} × {sites}", *(f"{s:.3f} s" for s in (link, plain, overlapped)),
            f"{overlapped / link:.2f}")


def predictions(args: argparse.Namespace) -> None:
    def compare(name: str, run_file: str, clients: list[list[str]], megabits: float,
                round_trip_ms: float, *flags: str) -> None:
        link = f"{megabits:g}Mb/s,{round_trip_ms:g}ms"
        predicted = json.loads(subprocess.check_output(
            [f"{args.bin}/parley", "explain", run_file, "--json", "--link", link, *flags]
        ))["link"]["round_seconds"]
        with star(args.bin, len(clients), megabits, round_trip_ms) as network:
            measured = steady_round(args.bin, network, run_file, clients)
        row(name, link, f"{predicted:.3f} s", f"{measured:.3f} s",
            f"{100 * (predicted / measured - 1):+.0f} %")

    head("`parley explain --link` against measured rounds",
         "run", "link", "predicted", "measured", "error")
    gossip = "data {{ partition {{ parts: 4 }} }} gossip {{ {} }}".format
    with tempfile.TemporaryDirectory() as folder:
        for name, parameters, sites, training, more, *link in [
                ("10 sites, 0.6 MB", 159_010, 10, 0.1, "", 20, 40),
                ("the same with `transfers: 10`", 159_010, 10, 0.1, "limits { transfers: 10 }",
                 20, 40),
                ("10 sites, 0.4 MB", 100_000, 10, 0.1, "", 10, 100),
                ("10 sites, 4 kB", 1000, 10, 0.1, "", 20, 100),
                ("4 sites, 8 MB", 2_000_000, 4, 0.2, "", 200, 20),
                ("4 sites, 0.6 MB, `overlap`", 159_010, 4, 0.4, "wire { overlap: true }", 20, 40),
                ("4 sites, 0.2 MB, `secure_sum`", 50_000, 4, 0.1, "privacy { secure_sum {} }",
                 20, 100),
                ("ring of 4 peers, 0.6 MB", 159_010, 4, 0, gossip("topology { ring {} }"), 20, 40),
                ("their exact average", 159_010, 4, 0, gossip("exact_average {}"), 20, 40)]:
            run_file = pathlib.Path(idle_run(folder, parameters, sites, training, more))
            if "gossip" in more:  # It refuses these settings.
                run_file.write_text("".join(
                    line for line in run_file.read_text().splitlines(keepends=True)
                    if not line.startswith(("cohort", "checkpoints", "evaluation"))))
            compare(name, str(run_file), [[f"{args.bin}/idle-peer"]] * sites, *link,
                    "--training", str(training))
        # Real training, with no more sites than a small machine has cores.
        example = (ROOT / "examples/fashion_fedavg.textproto").read_text()
        example = example.replace("parts: 10", "parts: 2").replace("rounds: 30", "rounds: 8")
        held_out = example.replace("data {", "data { held_out: 0.1")
        for name, text in [("quickstart, 2 sites", example),
                           ("the same with `compress`", example + "wire { compress {} }"),
                           ("the same with `held_out` instead", held_out)]:
            run_file = pathlib.Path(folder, "run.textproto")
            run_file.write_text(text)
            compare(name, str(run_file), [[f"{args.bin}/parley-client"]] * 2, 20, 40)


def main() -> None:
    parts = {part.__name__: part for part in (quickstart, overlap, predictions)}
    flags = argparse.ArgumentParser(description=__doc__,
                                    formatter_class=argparse.RawDescriptionHelpFormatter)
    flags.add_argument("part", nargs="?", choices=parts, default="quickstart")
    flags.add_argument("--bin", default=str(ROOT / "build/release/bin"))
    flags.add_argument("--seeds", type=int, choices=range(1, 100), default=6, metavar="N")
    flags.add_argument("--flower", metavar="PYTHON", help="one with flwr==1.42.0 and torch")
    args = flags.parse_args()
    if lacks := why_not():
        sys.exit(f"cannot emulate links: {lacks}")
    parts[args.part](args)


if __name__ == "__main__":
    main()
