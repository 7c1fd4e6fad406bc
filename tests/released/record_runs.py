#!/usr/bin/python3
"""Records the files that a release's programs write.

usage: record_runs.py BIN_DIR FOLDER

BIN_DIR has the release's parley, parley-server, parley-client and personal-client. FOLDER, such as
tests/released/0.4.0, gets the runs that README.md lists. The results in expected.json are those
with which the release itself finishes a copy of each interrupted run.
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
import shutil
import subprocess
import sys
import time
from collections.abc import Callable, Iterator

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "support"))
from processes import Server, rounds_of  # noqa: E402
from record_consortium import record_consortium  # noqa: E402

# Some files hold the path of the folder in which they were written.
STUDY = pathlib.Path("/tmp/parley-study")
SOCKET = f"unix:{STUDY}/socket"
SITES = {"north": 300, "south": 200, "west": 140}  # The number of rows.
PATIENCE = 300  # seconds

MLP = """model { mlp { hidden: 16 } }
data { train { mixture { rows: 600 features: 20 classes: 4 } } partition { parts: 2 } }
local { sgd { batch_size: 20 epochs: 1 } step_size { initial: 0.05 } }
"""
SURVEYED = "data { prepare { auto {} } %s } cohort { min: 3 }\n"
FIT = """model { logistic {} } local { newton {} } cohort { min: 3 } checkpoints { every: 1 }
data {
  formula: "sick ~ ns(age, df = 2) + ward * smoker + log(marker) + factor(code) + stay + admitted"
  derive { name: "stay" expression: "discharged - admitted" }
  where: "admitted >= as.Date('2020-02-01')"
}
"""
# The steps are so small that the result depends on every round and on the clients' state.
SLOW = "local { gd { steps: 5 } step_size { initial: 0.02 } %s } stop { rounds: 30 }\n"
RUNS = {
    "finished": MLP + "aggregation { momentum {} } stop { rounds: 30 }\n",
    "interrupted": MLP + "aggregation { adam {} } stop { rounds: 30 }\n",
    "normalised": """model { logistic { bias: false } }
data { train { separable { rows: 24 features: 8 margin: 4 } } partition { parts: 2 } }
local { gd { steps: 4 } step_size { initial: 3 loss_normalised {} } }
aggregation { uniform {} } precision: FLOAT64 stop { rounds: 60 }
""",
    "personal": """model { custom { name: "personal" spec {
  tensors { name: "shared" shape: 2 } tensors { name: "own" shape: 2 merge: LOCAL } } } }
cohort { min: 2 } checkpoints { every: 1 } stop { rounds: 60 }
""",
    "trees": SURVEYED % "held_out: 0.2" + """model { trees { depth: 3 bins: 16 learning_rate: 1 } }
stop { rounds: 8 } checkpoints { best_by: LOSS }
""",
    "secure_trees": SURVEYED % "" + """model { trees { depth: 2 bins: 16 } }
stop { rounds: 20 } privacy { secure_sum {} }
""",
    # The best round comes before the interruption, and the patience ends after it.
    "patient_trees": SURVEYED % "held_out: 0.3 held_out_by_class: true"
    + """model { trees { depth: 3 bins: 16 learning_rate: 0.6 } }
stop { rounds: 60 patience: 20 } checkpoints { best_by: LOSS }
""",
    # The best round comes after the interruption.
    "held_out": SURVEYED % "held_out: 0.3" + SLOW % ""
    + "model { logistic {} } checkpoints { best_by: AUC }\n",
    "private": SURVEYED % "held_out: 0.2" + """model { logistic {} } privacy { dp { epsilon: 8 } }
local { gd {} step_size { initial: 1 } } stop { rounds: 30 }
""",
    "fit": FIT,
    "interrupted_fit": FIT,
    "description": """cohort { min: 3 }
describe { by: "smoker" survival { time: "months" times: [12, 24] by: "ward" } }
""",
    # Every round takes all devices, so that the model does not depend on timing.
    "fleet": SLOW % "momentum: 0.5 keep_optimizer_state: true" + """model { softmax {} }
data { train { mixture { rows: 60 features: 4 classes: 3 } } partition { parts: 2 } }
cohort { check_in_seconds: 0.2 max: 2 }
""",
    "standby": SURVEYED % "" + SLOW % "" + "model { logistic {} } privacy { secure_sum {} }\n",
}
FINISHED = ("finished", "trees", "fit", "description")
# The files that keep the output of these commands.
OUTPUTS = {
    "fit.summary.csv": "summary fit --csv",
    "description.table.csv": "describe description --csv",
    "description.curves.csv": "describe description --csv --curves",
    "fit.predictions.csv": "predict fit complete.csv --alone",
    "trees.predictions.csv": "predict trees new.csv --alone",
    "trees.best.predictions.csv": "predict trees new.csv --alone --best",
    "result.predictions.csv": "predict north/results/linear-1.safetensors new.csv --alone",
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
    lines = patients("new", 30, 0)
    pathlib.Path("new.csv").write_text("".join(lines))
    pathlib.Path("complete.csv").write_text("".join(line for line in lines if ",," not in line))


def client_commands(run: str) -> list[list[str]]:
    if run == "personal":
        return [["personal-client", "--name", f"client-000{i}", "--state", "client_state"]
                for i in (1, 2)]
    if run == "queue" or "train {" in RUNS[run]:
        return [["parley-client", "--name", f"client-000{i + 1}", "--data", f"part:{i}",
                 *(["--state", f"state/{run}/{i}"] if run == "fleet" else [])] for i in (0, 1)]
    return [["parley-client", "--name", site, "--data", f"csv:{site}.csv,target=sick",
             *([] if run in FINISHED else ["--state", f"state/{run}/{site}"])] for site in SITES]


def until(done: Callable[[], object]) -> None:
    end = time.monotonic() + PATIENCE
    while not done():
        if time.monotonic() > end:
            sys.exit("a run is stuck")
        time.sleep(0.0005)


def hash_of(run: str) -> str:
    return hashlib.sha256(pathlib.Path(run, "model.safetensors").read_bytes()).hexdigest()[:16]


def best_round(run: str) -> int:
    data = pathlib.Path(run, "best.safetensors").read_bytes()
    header = json.loads(data[8:8 + int.from_bytes(data[:8], "little")])
    return int(header["__metadata__"]["parley_round"])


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
        flags = ["--standby"] if run == "standby" else []
        if flags:  # The folder is left by its second leader.
            with self.running(run, *flags):
                until(lambda: len(rounds_of(run)) >= 3)
        with self.running(run, *flags):
            if run == "queue":
                for seed in (1, 2, 3):
                    self.parley("submit", "interrupted.textproto", "--to", SOCKET, "--set",
                                "name=q", "--set", f"seed={seed}", "--set", "stop.rounds=60")
                run = "queue/q-1"
            until(lambda: len(rounds_of(run)) >= (3 if run == "interrupted_fit" else 13))
        if pathlib.Path(run, "model.safetensors").exists():
            sys.exit(f"{run} has ended before it could be interrupted; try again")
        return None

    def results(self) -> dict[str, object]:
        """Finishes the interrupted runs."""
        for run in RUNS:
            if run not in FINISHED:
                self.finish(run, "--standby" if run == "standby" else "--resume")
        with self.running("queue"):
            until(lambda: not pathlib.Path("queue/queue").read_text())
        runs = sorted(str(path.parent) for path in pathlib.Path().glob("**/model.safetensors"))
        return {"version": self.parley("--version").strip(), "isa": "avx2",
                "models": {run: hash_of(run) for run in runs},
                "last_round": {run: {key: rounds_of(run)[-1][key] for key in
                                     ("round", "model_hash", "held_out")
                                     if key in rounds_of(run)[-1]}
                               for run in RUNS if run not in FINISHED},
                "best_round": {run: best_round(run) for run in ("patient_trees", "held_out")}}


def keep(target: pathlib.Path) -> list[str]:
    """Copies the study, and returns its empty folders, which Git does not store."""
    # These files name the machine, are made from the others, or are large and not read again.
    shutil.copytree(STUDY, target, dirs_exist_ok=True, ignore=shutil.ignore_patterns(
        "log", "*socket", "report.html", "secure-sum-survey*"))
    for lock in target.glob("**/lock"):
        if lock.relative_to(target).parts[0] == "standby":  # A successor reads the term in it.
            lock.write_text(re.sub(r" on [^,]+", " on first.example", lock.read_text()))
        else:
            lock.unlink()
    return sorted(str(path.relative_to(target)) for path in target.rglob("*")
                  if path.is_dir() and not any(path.iterdir()))


def main(bin_dir: str, folder: str) -> None:
    os.environ["PARLEY_ISA"] = "avx2"
    programs, target = pathlib.Path(bin_dir).resolve(), pathlib.Path(folder).resolve()
    release = Release(programs)
    STUDY.mkdir()
    try:
        os.chdir(STUDY)
        write_inputs()
        for run in (*RUNS, "queue"):
            release.record(run)
        address = record_consortium(programs)
        for name, command in OUTPUTS.items():
            pathlib.Path(name).write_text(release.parley(*command.split()))
        expected = {"folder": str(STUDY), "address": address, "empty_folders": keep(target),
                    **release.results()}
        (target / "expected.json").write_text(json.dumps(expected, indent=1) + "\n")
    finally:
        shutil.rmtree(STUDY)


if __name__ == "__main__":
    main(*sys.argv[1:])
