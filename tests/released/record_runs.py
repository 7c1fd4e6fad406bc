#!/usr/bin/python3
"""Records the files that a release's programs write.

usage: record_runs.py BIN_DIR FOLDER

BIN_DIR has the release's parley, parley-server, parley-client and personal-client. FOLDER, such as
tests/released/0.3.0, gets the runs that README.md lists. The results in expected.json are those
with which the release itself finishes a copy of each interrupted run.
"""

from __future__ import annotations

import contextlib
import hashlib
import json
import os
import pathlib
import random
import shutil
import subprocess
import sys
import time
from collections.abc import Callable, Iterator

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "support"))
from processes import Server, rounds_of  # noqa: E402

# Some files hold the path of the folder in which they were written.
STUDY = pathlib.Path("/tmp/parley-study")
SOCKET = f"unix:{STUDY}/socket"
SITES = ("north", "south", "west")
PATIENCE = 300  # seconds

MLP = """model { mlp { hidden: 16 } }
data { train { mixture { rows: 600 features: 20 classes: 4 } } partition { parts: 2 } }
local { sgd { batch_size: 20 epochs: 1 } step_size { initial: 0.05 } }
"""
TABLES = "data { prepare { auto {} } } cohort { min: 3 }\n"
# The steps are so small that the result depends on every round and on the clients' state.
SLOW = TABLES + """model { logistic {} } local { gd { steps: 5 } step_size { initial: 0.02 } }
stop { rounds: 30 }
"""
PRIVATE = """model { logistic {} } data { prepare { auto {} } held_out: 0.2 } cohort { min: 3 }
local { gd {} step_size { initial: 1 } } stop { rounds: 30 }
"""
FIT = TABLES + "model { logistic {} } local { newton {} } checkpoints { every: 1 }\n"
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
    "secure": SLOW + "privacy { secure_sum {} }\n",
    "scaffold": SLOW + "aggregation { scaffold {} }\n",
    "secure_scaffold": SLOW + "aggregation { scaffold {} } privacy { secure_sum {} }\n",
    "compressed": TABLES + """model { mlp { hidden: 64 } } wire { compress { ratio: 8 } }
local { gd { steps: 5 } step_size { initial: 0.02 } momentum: 0.5 keep_optimizer_state: true }
stop { rounds: 30 }
""",
    "private": PRIVATE + "privacy { dp { epsilon: 4 } }\n",
    "secure_private": PRIVATE + "privacy { secure_sum {} dp { epsilon: 4 } }\n",
    "fit": FIT,
    "interrupted_fit": FIT,
    "description": 'describe { survival { time: "months" times: [12, 24, 36] by: "ward" } }\n'
                   "cohort { min: 3 }\n",
    "approved": SLOW,
    "rejected": SLOW,
    "pending": SLOW,
}
DECISIONS = {"approved": "--yes", "rejected": "--reject", "pending": None}


def write_inputs() -> None:
    for name, text in RUNS.items():
        pathlib.Path(f"{name}.textproto").write_text(f'name: "{name}"\n{text}')
    pathlib.Path("budget.site").write_text("max_epsilon: 12\n")
    pathlib.Path("approval.site").write_text("approval {}\n")
    for shift, site in enumerate(SITES, -1):
        draw = random.Random(site)
        lines = ["age,months,ward,sick\n"]
        for _ in range(400):
            age = draw.gauss(shift / 2, 1)
            lines.append(f"{55 + 10 * age:.1f},{draw.randint(1, 48)},{draw.choice('AB')},"
                         f"{int(2 * age + draw.gauss(shift / 2, 1) > 0)}\n")
        pathlib.Path(f"{site}.csv").write_text("".join(lines))


def client_commands(run: str) -> list[list[str]]:
    if run == "personal":
        return [["personal-client", "--name", f"client-000{i}", "--state", "client_state"]
                for i in (1, 2)]
    if run == "queue" or "train {" in RUNS[run]:
        return [["parley-client", "--name", f"client-000{i + 1}", "--data", f"part:{i}"]
                for i in (0, 1)]
    commands = [["parley-client", "--name", site, "--data", f"csv:{site}.csv,target=sick",
                 "--state", f"state/{run}/{site}"] for site in SITES]
    if run in DECISIONS or "private" in run:
        commands[0] += ["--site", "approval.site" if run in DECISIONS else "budget.site"]
    return commands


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
        if run in ("finished", "fit", "description"):
            return self.finish(run)
        with self.running(run):
            if run == "queue":
                for seed in (1, 2, 3):
                    self.parley("submit", "interrupted.textproto", "--to", SOCKET, "--set",
                                "name=q", "--set", f"seed={seed}", "--set", "stop.rounds=60")
                run = "queue/q-1"
            if run in DECISIONS:
                until(lambda: any(pathlib.Path(f"state/{run}/north").glob("approvals/*.pending")))
                if flag := DECISIONS[run]:
                    self.parley("approve", "--state", f"state/{run}/north", run, flag)
                if run != "approved":
                    return None
            until(lambda: len(rounds_of(run)) >= (3 if run == "interrupted_fit" else 13))
        if pathlib.Path(run, "model.safetensors").exists():
            sys.exit(f"{run} has ended before it could be interrupted; try again")
        return None

    def results(self) -> dict[str, object]:
        """Finishes the interrupted runs."""
        for run in RUNS:
            if run not in ("finished", "fit", "description", "rejected", "pending"):
                self.finish(run, "--resume")
        with self.running("queue"):
            until(lambda: not pathlib.Path("queue/queue").read_text())
        runs = sorted(str(path.parent) for path in pathlib.Path().glob("**/model.safetensors"))
        return {"version": self.parley("--version").strip(), "isa": "avx2",
                "models": {run: hash_of(run) for run in runs},
                "model_hash": {run: rounds_of(run)[-1]["model_hash"] for run in runs},
                "train_loss": {run: rounds_of(run)[-1]["train_loss"] for run in runs}}


def main(bin_dir: str, folder: str) -> None:
    os.environ["PARLEY_ISA"] = "avx2"
    release, target = Release(pathlib.Path(bin_dir).resolve()), pathlib.Path(folder).resolve()
    STUDY.mkdir()
    try:
        os.chdir(STUDY)
        write_inputs()
        for run in (*RUNS, "queue"):
            release.record(run)
        for name, words in (("fit.summary", ("summary", "fit", "--csv")),
                            ("description.table", ("describe", "description", "--csv"))):
            pathlib.Path(f"{name}.csv").write_text(release.parley(*words))
        pathlib.Path("receipt.json").write_text(
            release.parley("privacy", "ledger", "--site", "budget.site", "--json"))
        # These files name the machine, are made from the others, or are large and not read again.
        shutil.copytree(STUDY, target, dirs_exist_ok=True, ignore=shutil.ignore_patterns(
            "lock", "log", "*socket", "report.html", "secure-sum-survey*"))
        (target / "expected.json").write_text(json.dumps(release.results(), indent=1) + "\n")
    finally:
        shutil.rmtree(STUDY)


if __name__ == "__main__":
    main(*sys.argv[1:])
