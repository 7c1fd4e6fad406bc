#!/usr/bin/python3
"""Records the files that a release's programs write.

usage: record_runs.py BIN_DIR PACKAGE_DIR FOLDER

BIN_DIR has the release's parley, parley-server and parley-client, and its Python package is
installed in PACKAGE_DIR. FOLDER, such as tests/released/0.5.0, gets the runs that README.md lists.
The results in expected.json are those with which the release itself finishes a copy of each
interrupted run.
"""

from __future__ import annotations

import contextlib
import datetime
import hashlib
import json
import os
import pathlib
import random
import re
import shlex
import shutil
import subprocess
import sys
import time
from collections.abc import Callable, Iterator

SUPPORT = pathlib.Path(__file__).resolve().parents[1] / "support"
sys.path.insert(0, str(SUPPORT))
from processes import Server, rounds_of  # noqa: E402
from record_consortium import record_consortium  # noqa: E402
from record_gossip import GOSSIP, interrupted_gossip, peer_command  # noqa: E402

# Some files hold the path of the folder in which they were written.
STUDY = pathlib.Path("/tmp/parley-study")
SOCKET = f"unix:{STUDY}/socket"
SITES = {"north": 300, "south": 200, "west": 140}  # The number of rows.
PATIENCE = 300  # seconds

MLP = """model { mlp { hidden: 16 } }
data { train { mixture { rows: 600 features: 20 classes: 4 } } partition { parts: 2 } }
local { sgd { batch_size: 20 epochs: 1 } step_size { initial: 0.05 } }
"""
RUNS = {
    "finished": MLP + "aggregation { momentum {} } stop { rounds: 30 }\n",
    "interrupted": MLP + "aggregation { adam {} } stop { rounds: 30 }\n",
    "normalised": """model { logistic { bias: false } }
data { train { separable { rows: 24 features: 8 margin: 4 } } partition { parts: 2 } }
local { gd { steps: 4 } step_size { initial: 3 loss_normalised {} } }
aggregation { uniform {} } precision: FLOAT64 stop { rounds: 60 }
""",
    "task_state": """model { custom { name: "momentum" spec { tensors { name: "w" shape: 3 } } } }
start { zeros {} } cohort { min: 2 } checkpoints { every: 1 } stop { rounds: 12 }
""",
    "gossip": GOSSIP,
}
FINISHED = ("finished", "gossip")
# The runs that these commands make of the sites' files.
ANALYSES = {
    "fit": "fit 'sick ~ age + smoker + ward' --family binomial",
    "validation": "validate fit --threshold 0.3,0.5",
    "prediction": "fit 'sick ~ score + months' --family binomial --secure-sum "
                  "--derive \"score=predict('fit', type = 'link')\"",
}
INTERRUPTED = (*(run for run in RUNS if run not in FINISHED), "interrupted_prediction")
STALLED_ROUND = 6  # Of task_state. One client has finished it, and the other has not.
# The files that keep the output of these commands.
OUTPUTS = {
    "validation.table.csv": "describe validation --csv",
    "prediction.summary.csv": "summary prediction --csv",
    "prediction.predictions.csv": "predict prediction new.csv --alone",
    "gossip.record.csv": "record --state state/gossip/0 --csv",
    "interrupted_gossip.record.csv": "record --state state/interrupted_gossip/0 --csv",
    "plan.summary.csv": "summary hub/runs/fit-1 --csv",
    "record.csv": "record --state north --csv",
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
    pathlib.Path("new.csv").write_text("".join(patients("new", 30, 0)))


def client_commands(run: str) -> list[list[str]]:
    if run == "task_state":
        return [[sys.executable, str(SUPPORT / "stateful_client.py"), "--name", site,
                 "--state", f"state/{run}/{site}"] for site in ("north", "south")]
    if run == "gossip":
        return [peer_command(run, i) for i in (0, 1)]
    if run == "interrupted_prediction":
        return [["parley-client", "--name", site, "--data", f"csv:{site}.csv,target=sick",
                 "--state", f"state/{run}/{site}"] for site in SITES]
    return [["parley-client", "--name", f"client-000{i + 1}", "--data", f"part:{i}"]
            for i in (0, 1)]


def until(done: Callable[[], object]) -> None:
    end = time.monotonic() + PATIENCE
    while not done():
        if time.monotonic() > end:
            sys.exit("a run is stuck")
        time.sleep(0.0005)


def hash_of(run: str) -> str:
    return hashlib.sha256(pathlib.Path(run, "model.safetensors").read_bytes()).hexdigest()[:16]


def trained_round(state: str) -> int:
    """Returns the round in the header of a client's state.pickle, or 0 if it has none yet."""
    return max((int.from_bytes(path.read_bytes()[16:24], "little")
                for path in pathlib.Path(state).glob("trainer-*/state.pickle")), default=0)


class Release:
    """Runs the release's programs in the current folder."""

    def __init__(self, bin_dir: pathlib.Path) -> None:
        self._bin = bin_dir

    def parley(self, *words: str) -> str:
        return subprocess.check_output([self._bin / "parley", *words], text=True)

    @contextlib.contextmanager
    def running(self, run: str, *flags: str) -> Iterator[Server]:
        """Starts the coordinator and the clients, and kills them at the end."""
        with contextlib.ExitStack() as stack:
            clients = []
            stack.callback(lambda: [(client.kill(), client.wait()) for client in clients])
            server = stack.enter_context(Server(
                self._bin, None if run == "queue" else f"{run}.textproto", run, *flags,
                listen=SOCKET))
            clients += [subprocess.Popen([self._bin / program, *words, "--server", SOCKET])
                        for program, *words in client_commands(run)]
            yield server

    def finish(self, run: str, *flags: str) -> None:
        with self.running(run, *flags) as server:
            if server.wait() != 0:
                sys.exit(f"{run} has failed")

    def record(self, run: str) -> None:
        if run in FINISHED:
            return self.finish(run)
        stall = pathlib.Path(f"stall-south-{STALLED_ROUND}")
        if run == "task_state":
            stall.touch()
        with self.running(run):
            if run == "queue":
                for seed in (1, 2, 3):
                    self.parley("submit", "interrupted.textproto", "--to", SOCKET, "--set",
                                "name=q", "--set", f"seed={seed}", "--set", "stop.rounds=60")
                run = "queue/q-1"
            if run == "task_state":
                until(lambda: trained_round("state/task_state/north") == STALLED_ROUND
                      and pathlib.Path(run, f"checkpoint-{STALLED_ROUND - 1:08}").exists())
            elif run == "interrupted_prediction":
                until(lambda: any(pathlib.Path(run).glob("checkpoint-0000000[2-9]")))
            else:
                until(lambda: len(rounds_of(run)) >= 13)
        stall.unlink(missing_ok=True)
        if pathlib.Path(run, "model.safetensors").exists():
            sys.exit(f"{run} has ended before it could be interrupted; try again")
        return None

    def results(self) -> dict[str, object]:
        """Finishes the interrupted runs."""
        for run in INTERRUPTED:
            self.finish(run, "--resume")
        with self.running("queue"):
            until(lambda: not pathlib.Path("queue/queue").read_text())
        runs = sorted(str(path.parent) for path in pathlib.Path().glob("**/model.safetensors"))
        return {"version": self.parley("--version").strip(), "isa": "avx2",
                "models": {run: hash_of(run) for run in runs},
                "last_round": {run: {key: rounds_of(run)[-1][key] for key in
                                     ("round", "model_hash")}
                               for run in (*INTERRUPTED, "interrupted_gossip")}}


def keep(target: pathlib.Path) -> list[str]:
    """Copies the study, and returns its empty folders, which Git does not store."""
    # These files name the machine, are made from the others, or are large and not read again.
    shutil.copytree(STUDY, target, dirs_exist_ok=True, ignore=shutil.ignore_patterns(
        "log", "lock", "*socket", ".coordinators", "*report.html", "secure-sum-survey*"))
    shutil.copytree(STUDY / "backup", target / "backup", dirs_exist_ok=True)  # It must be whole.
    for run in ANALYSES:  # These commands listen in a temporary folder.
        endpoint = target / run / "endpoint.json"
        endpoint.write_text(re.sub(r'unix:[^"]+', SOCKET, endpoint.read_text()))
    return sorted(str(path.relative_to(target)) for path in target.rglob("*")
                  if path.is_dir() and not any(path.iterdir()))


def main(bin_dir: str, package_dir: str, folder: str) -> None:
    os.environ.update(PARLEY_ISA="avx2", PARLEY_BIN=os.path.abspath(bin_dir),
                      PYTHONPATH=os.path.abspath(package_dir))
    programs, target = pathlib.Path(bin_dir).resolve(), pathlib.Path(folder).resolve()
    release = Release(programs)
    STUDY.mkdir()
    try:
        os.chdir(STUDY)
        write_inputs()
        for run, command in ANALYSES.items():
            release.parley(*shlex.split(command), *(f"{site}.csv" for site in SITES), "--dir", run)
        pathlib.Path("interrupted_prediction.textproto").write_text(
            pathlib.Path("prediction/written.textproto").read_text() + "checkpoints { every: 1 }")
        for run in (*FINISHED, *INTERRUPTED, "queue"):
            release.record(run)
        address = record_consortium(programs)
        with interrupted_gossip(programs, SOCKET, target):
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
