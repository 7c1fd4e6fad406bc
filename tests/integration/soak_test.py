#!/usr/bin/python3
"""A coordinator with a queue of five runs and three clients, under a supervisor
that only starts again what ended, while programs are killed, ended, halted and
rebooted together, and the disk is full now and then. Each run ends with the model
of the same run in the simulator, where nothing goes wrong.

usage: soak_test.py BIN_DIR [SECONDS [SEED]]

SECONDS: for how long things go wrong, 120 by default. Root makes the disk.
"""

from __future__ import annotations

import contextlib
import json
import pathlib
import random
import signal
import subprocess
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "support"))
from folders import TestFolder  # noqa: E402

RUNS = 5
CLIENTS = 3
PATIENCE = 300  # seconds, once nothing goes wrong any more
RUN = """
model {{ mlp {{ hidden: 200 }} }}
data {{
  train {{ mixture {{ rows: 3000 features: 50 classes: 10 }} }}
  partition {{ parts: {clients} dirichlet {{ alpha: 0.5 min_rows: 50 }} }}
}}
local {{ sgd {{ batch_size: 20 steps: 300 }} step_size {{ initial: 0.02 }} momentum: 0.5 }}
checkpoints {{ every: 5 }}
cohort {{ min: {clients} too_few: WAIT }}
stop {{ rounds: {rounds} }}
seed: {seed}
"""


class Programs:
    """Starts again what ended; what a machine's supervisor does."""

    def __init__(self) -> None:
        self.commands: list[list[str]] = []
        self.processes: list[subprocess.Popen[bytes]] = []

    def add(self, *command: object) -> None:
        self.commands.append([str(word) for word in command])
        self.processes.append(subprocess.Popen(self.commands[-1]))

    def supervise(self, seconds: float) -> None:
        """For so long."""
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            for i, process in enumerate(self.processes):
                if process.poll() is not None:
                    self.processes[i] = subprocess.Popen(self.commands[i])
            time.sleep(0.05)

    def end(self) -> None:
        for process in self.processes:
            process.kill()
            process.wait()


def hashes_of(folder: pathlib.Path) -> list[str]:
    lines = (folder / "metrics.jsonl").read_text().splitlines()
    return [json.loads(line)["model_hash"] for line in lines]


def disturb(programs: Programs, disk: pathlib.Path | None, draw: random.Random) -> str:
    """Lets one thing go wrong, and returns what."""
    kind = draw.choice(["kill", "kill", "end", "halt", "reboot", "fill"])
    process = draw.choice(programs.processes)
    if kind == "kill":
        process.kill()
    elif kind == "end":
        process.terminate()
    elif kind == "halt":
        process.send_signal(signal.SIGSTOP)
        programs.supervise(draw.uniform(0, 25))  # longer than a lease, too
        process.send_signal(signal.SIGCONT)
    elif kind == "reboot":
        for each in programs.processes:
            each.kill()
    elif disk is not None:
        ballast = disk / "ballast"
        with open(ballast, "wb", buffering=0) as file, contextlib.suppress(OSError):
            while file.write(bytes(4096)):
                pass
        programs.supervise(draw.uniform(0, 5))
        ballast.unlink()
    return kind


def main() -> None:
    words = sys.argv[1:]
    if not 1 <= len(words) <= 3:
        sys.exit(__doc__)
    binaries = pathlib.Path(words[0]).resolve()
    seconds = float(words[1]) if len(words) > 1 else 120
    seed = int(words[2]) if len(words) > 2 else random.randrange(1 << 32)
    print(f"seed {seed}", flush=True)
    draw = random.Random(seed)

    with TestFolder() as name, contextlib.ExitStack() as stack:
        folder = pathlib.Path(name)
        runs, address = folder / "runs", f"unix:{folder}/socket"
        runs.mkdir()
        mount = ["mount", "-t", "tmpfs", "-o", "size=64m", "tmpfs", runs]
        disk = None
        if subprocess.run(mount, capture_output=True).returncode == 0:
            disk = runs
            stack.callback(subprocess.run, ["umount", "--lazy", runs])
        else:
            print("no file system can be mounted here: its disk is never full")

        def parley(*command: object) -> str:
            return subprocess.run([binaries / "parley", *map(str, command)], check=True,
                                  stdout=subprocess.PIPE, text=True, timeout=PATIENCE).stdout

        # Undisturbed the runs take two thirds of the time.
        files = []
        began = time.monotonic()
        rounds = 20
        for i in range(RUNS):
            if i == 1:
                each = seconds * 2 / 3 / RUNS
                rounds = max(5, round(rounds * each / (time.monotonic() - began)))
            files.append(folder / f"run{i}.textproto")
            files[i].write_text(RUN.format(clients=CLIENTS, rounds=rounds, seed=i + 1))
            parley("simulate", files[i], "--dir", folder / f"want{i}")

        programs = Programs()
        stack.callback(programs.end)
        programs.add(binaries / "parley-server", "--queue", "--dir", runs, "--listen", address,
                     "--log", folder / "server.log")
        for part in range(CLIENTS):
            programs.add(binaries / "parley-client", "--server", address, "--data", f"part:{part}",
                         "--name", f"client-{part + 1:04}", "--log", folder / f"client-{part}.log")
        while subprocess.run([binaries / "parley", "ls", address], capture_output=True).returncode:
            programs.supervise(0.1)
        names = [parley("submit", file, address).split()[0] for file in files]

        end = time.monotonic() + seconds
        done: dict[str, int] = {}
        while time.monotonic() < end:
            kind = disturb(programs, disk, draw)
            done[kind] = done.get(kind, 0) + 1
            programs.supervise(draw.expovariate(1 / 5))
        print(f"what went wrong: {done}", flush=True)

        end = time.monotonic() + PATIENCE + seconds
        while not all((runs / run / "status.json").exists() for run in names):
            if time.monotonic() > end:
                sys.exit(f"not all runs end: {parley('ls', address)}")
            programs.supervise(0.5)
        for i, run in enumerate(names):
            status = json.loads((runs / run / "status.json").read_text())
            if status["state"] != "finished":
                sys.exit(f"{run}: {status}")
            if hashes_of(runs / run) != hashes_of(folder / f"want{i}"):
                sys.exit(f"{run} has another model than in the simulator")
        print(f"{RUNS} runs of about {rounds} rounds have the models of undisturbed ones")


if __name__ == "__main__":
    main()
