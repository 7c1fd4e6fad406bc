#!/usr/bin/python3
"""Records the files that a release's programs write.

usage: record_runs.py BIN_DIR PACKAGE_DIR FOLDER

BIN_DIR has the release's parley, parley-server and parley-client, and its Python package is
installed in PACKAGE_DIR. PARLEY_APP_PYTHON names a Python that has Flower.
FOLDER, such as tests/released/0.6.0, gets the runs that README.md lists. The results in
expected.json are those with which the release itself finishes each interrupted run.
"""

from __future__ import annotations

import contextlib
import datetime
import hashlib
import json
import os
import pathlib
import random
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Iterator

SUPPORT = pathlib.Path(__file__).resolve().parents[1] / "support"
sys.path.insert(0, str(SUPPORT))
from ports import reserve_port  # noqa: E402
from processes import Server, rounds_of, throttled  # noqa: E402
from record_consortium import record_consortium  # noqa: E402
from released import DEFAULT_RUNS, listed_peer, read_model, site_client  # noqa: E402

# Some files hold the path of the folder in which they were written.
STUDY = pathlib.Path("/tmp/parley-study")
SOCKET = f"unix:{STUDY}/socket"
SITES = {"north": 400, "south": 150, "west": 70}  # The number of rows.
PATIENCE = 300  # seconds

MLP = """model { mlp { hidden: 16 } }
data { train { mixture { rows: 600 features: 20 classes: 4 } } partition { parts: 2 } }
local { sgd { batch_size: 20 epochs: 1 } step_size { initial: 0.05 } }
"""
DEFAULTS = """model { logistic {} features: 2 classes: 2 }
data { columns: ["months", "age"] %s } local { sgd {} step_size { initial: 0.0002 } }
stop { rounds: 300 }
"""
OFTEN = "checkpoints { every: 5 }\n"  # By default, so short a run would have no checkpoint.
FEDERATED = DEFAULTS % "" + "cohort { min: 3 }\n"
GOSSIP = DEFAULTS % "partition { parts: 3 }" + OFTEN + "gossip { topology { ring {} } }\n"
RUNS = {
    "finished": MLP + "aggregation { momentum {} } stop { rounds: 30 }\n",
    "interrupted": MLP + "aggregation { adam {} } stop { rounds: 30 }\n",
    "normalised": """model { logistic { bias: false } }
data { train { separable { rows: 24 features: 8 margin: 4 } } partition { parts: 2 } }
local { gd { steps: 4 } step_size { initial: 3 loss_normalised {} } }
aggregation { uniform {} } precision: FLOAT64 stop { rounds: 60 }
""",
    # These leave all that they can to the defaults, at sites of different sizes.
    "default_federated": FEDERATED + OFTEN,
    "default_secure": FEDERATED + "privacy { secure_sum {} }\n",
    "default_gossip": GOSSIP,
    "default_listed": GOSSIP,
}
INTERRUPTED = tuple(run for run in RUNS if run != "finished")
# The files that keep the output of these commands.
OUTPUTS = {
    "plan.summary.csv": "summary hub/runs/fit-1 --csv",
    "query.summary.csv": "summary hub/runs/fit-2 --csv",
    **{f"{site}.record.csv": f"record --dir {site} --csv" for site in SITES},
}


def patients(seed: str, rows: int, shift: float) -> list[str]:
    """Returns the lines of a CSV file that has a column of each common type."""
    draw = random.Random(seed)
    lines = ["age,marker,ward,code,smoker,alcohol,admitted,discharged,months,sick\n"]
    for _ in range(rows):
        age, smoker, stay = draw.gauss(shift, 1), draw.random() < 0.4, draw.randint(1, 20)
        admitted = datetime.date(2020, 1, 1) + datetime.timedelta(draw.randrange(700))
        marker = f"{draw.lognormvariate(0, 0.5):.2f}" if draw.random() < 0.9 else ""
        lines.append(",".join(map(str, (
            f"{55 + 10 * age:.0f}", marker, draw.choice("AB"), f"0{draw.randint(1, 3)}",
            "yes" if smoker else "no", draw.choice(("no", "no", "no", "former", "current")),
            admitted, admitted + datetime.timedelta(stay), draw.randint(1, 48),
            int(age + smoker + stay / 10 + draw.gauss(shift, 1) > 1.4)))) + "\n")
    return lines


def write_inputs() -> None:
    for name, text in RUNS.items():
        pathlib.Path(f"{name}.textproto").write_text(f'name: "{name}"\n{text}')
    for shift, (site, rows) in enumerate(SITES.items(), -1):
        lines = patients(site, rows - 5, shift / 2)
        pathlib.Path(f"{site}.csv").write_text("".join(lines + lines[1:6]))  # Five are repeated.
    pathlib.Path("peers.textproto").write_text("".join(
        f'peers {{ name: "{site}" address: "127.0.0.1:{reserve_port()}" }}\n' for site in SITES))


def client_commands(run: str) -> list[list[str]]:
    if run == "default_listed":
        return [listed_peer(run, site) for site in SITES]
    if run in DEFAULT_RUNS:
        return [[*site_client(run, site), "--server", SOCKET] for site in SITES]
    return [["--name", f"client-000{i + 1}", "--data", f"part:{i}", "--server", SOCKET]
            for i in (0, 1)]


def until(done: Callable[[], object]) -> None:
    end = time.monotonic() + PATIENCE
    while not done():
        if time.monotonic() > end:
            sys.exit("a run is stuck")
        time.sleep(0.0005)


def hash_of(run: str) -> str:
    return hashlib.sha256(pathlib.Path(run, "model.safetensors").read_bytes()).hexdigest()[:16]


class Release:
    """Runs the release's programs in the current folder."""

    def __init__(self, bin_dir: pathlib.Path) -> None:
        self._bin = bin_dir

    def parley(self, *words: str) -> str:
        return subprocess.check_output([self._bin / "parley", *words], text=True)

    @contextlib.contextmanager
    def running(self, run: str, *flags: str) -> Iterator[list[subprocess.Popen[bytes]]]:
        """Starts the coordinator and the clients, and kills them all at the end."""
        with contextlib.ExitStack() as stack:
            processes: list[subprocess.Popen[bytes]] = []
            stack.callback(lambda: [(each.kill(), each.wait()) for each in processes])
            if run != "default_listed":
                stack.enter_context(Server(
                    self._bin, None if run == "queue" else f"{run}.textproto", run, *flags,
                    listen=SOCKET))
            # As in a power cut, no process has time to notice that another one is gone.
            stack.callback(lambda: [each.send_signal(signal.SIGSTOP) for each in processes])
            processes += [subprocess.Popen([self._bin / "parley-client", *words])
                          for words in client_commands(run)]
            yield processes

    def finish(self, run: str, *flags: str) -> None:
        with self.running(run, *flags) as clients:
            if any([client.wait() for client in clients]):
                sys.exit(f"{run} has failed")
            if run != "default_listed":
                until(pathlib.Path(run, "status.json").exists)

    def interrupt(self, run: str) -> None:
        with self.running(run) as clients, throttled(clients):
            if run == "queue":
                for seed in (1, 2, 3):
                    self.parley("submit", "interrupted.textproto", SOCKET, "--set",
                                "name=q", "--set", f"seed={seed}", "--set", "stop.rounds=60")
            folder = {"queue": "queue/q-1", "default_listed": f"{run}/north"}.get(run, run)
            until(lambda: len(rounds_of(folder)) >= 13)
        if pathlib.Path(folder, "model.safetensors").exists():
            sys.exit(f"{run} has ended before it could be interrupted; try again")

    def results(self) -> dict[str, object]:
        """Finishes the interrupted runs."""
        for run in INTERRUPTED:
            self.finish(run, "--resume")
        with self.running("queue"):
            until(lambda: not pathlib.Path("queue/queue").read_text())
        runs = sorted(str(path.parent) for path in pathlib.Path().glob("**/model.safetensors"))
        return {"version": self.parley("--version").strip(), "isa": "avx2",
                "models": {run: hash_of(run) for run in runs},
                "tensors": {run: read_model(pathlib.Path(path))[1].hex()
                            for run, path in DEFAULT_RUNS.items()}}


def keep(target: pathlib.Path) -> list[str]:
    """Copies the study, and returns its empty folders, which Git does not store."""
    # These files name the machine, are made from the others, or are large and not read again.
    shutil.copytree(STUDY, target, dirs_exist_ok=True, ignore=shutil.ignore_patterns(
        "log", "lock", "*socket", ".coordinators", "*report.html", "secure-sum-survey*",
        "__pycache__"))
    shutil.copytree(STUDY / "backup", target / "backup", dirs_exist_ok=True)  # It must be whole.
    return sorted(str(path.relative_to(target)) for path in target.rglob("*")
                  if path.is_dir() and not any(path.iterdir()))


def main(bin_dir: str, package_dir: str, folder: str) -> None:
    os.environ.update(PARLEY_ISA="avx2", PARLEY_BIN=os.path.abspath(bin_dir),
                      PYTHONPATH=os.path.abspath(package_dir), PYTHONDONTWRITEBYTECODE="1")
    programs, target = pathlib.Path(bin_dir).resolve(), pathlib.Path(folder).resolve()
    release = Release(programs)
    STUDY.mkdir()
    try:
        os.chdir(STUDY)
        write_inputs()
        release.finish("finished")
        for run in (*INTERRUPTED, "queue"):
            release.interrupt(run)
        address = record_consortium(programs)
        for name, command in OUTPUTS.items():
            pathlib.Path(name).write_text(release.parley(*command.split()))
        empty_folders = keep(target)
        expected = {"folder": str(STUDY), "address": address, "empty_folders": empty_folders,
                    **release.results()}
        (target / "expected.json").write_text(json.dumps(expected, indent=1) + "\n")
    finally:
        shutil.rmtree(STUDY)


if __name__ == "__main__":
    main(*sys.argv[1:])
