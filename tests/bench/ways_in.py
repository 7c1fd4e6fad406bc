"""Times each feature through each way in, on a small and a large table, beside its peer.

usage: PYTHON ways_in.py BIN_DIR [--rows N...] [--turns N] [--only FEATURE...]

PYTHON needs Parley's package, pandas, scikit-learn, statsmodels and xgboost; R needs jsonlite.
Four sites share the rows. A peer works on the pooled rows in this process, after its imports. It
reads the CSV files only if Parley does, which is not so for the data frames of Python and R.
The real sites have joined over TLS on loopback, and have pinned each other.
"""

from __future__ import annotations

import argparse
import contextlib
import dataclasses
import functools
import os
import pathlib
import re
import shlex
import statistics
import subprocess
import tempfile
import time
import warnings
from collections.abc import Callable, Iterator
from typing import Any

import numpy as np
import pandas as pd
import statsmodels.api as sm
import xgboost
from sklearn.neural_network import MLPClassifier
from tables import ROOT, head, row

import parley
from ports import reserve_port
from waiting import wait_until

SITES = ["north", "south", "east", "west"]
FILES = " ".join(f"{site}.csv" for site in SITES)
NUMBERS = [f"x{i}" for i in range(10)]
FORMULA = f"ill ~ ward + {' + '.join(NUMBERS)}"
TREES, EPOCHS = 30, 5
OWN_DATA = f"""model {{ mlp {{ hidden: 32 }} }} stop {{ rounds: {EPOCHS} }}
local {{ sgd {{ batch_size: 32 }} step_size {{ initial: 0.05 }} }}
data {{ prepare {{ auto {{}} }}"""
POOLED_DATA = OWN_DATA + """ train { csv { path: "pooled.csv" target: "ill" } }
                             partition { by_column { column: "site" } }"""
WAYS = ["command", "Python", "R", "simulator", "real sites"]
Frames = dict[str, pd.DataFrame]


@dataclasses.dataclass(frozen=True)
class Feature:
    peer_name: str
    peer: Callable[[pd.DataFrame], object]
    command: str
    python: Callable[[Frames], object]
    r: str = ""  # An expression of the list `sites`.
    simulator: str = ""
    real_sites: str = ""


def design(rows: pd.DataFrame) -> Any:
    return pd.get_dummies(rows[["ward", *NUMBERS]], drop_first=True, dtype=float)


def fit_pooled(rows: pd.DataFrame) -> Any:
    return sm.Logit(rows["ill"], sm.add_constant(design(rows))).fit(disp=False)


def describe_pooled(rows: pd.DataFrame) -> object:
    groups = rows.groupby("ill")
    return rows.describe(), groups.describe(), groups["ward"].value_counts()


def grow_pooled(rows: pd.DataFrame) -> object:
    return xgboost.train({"objective": "binary:logistic"},
                         xgboost.DMatrix(design(rows), rows["ill"]), TREES)


def train_pooled(rows: pd.DataFrame) -> object:
    return MLPClassifier((32,), solver="sgd", momentum=0, batch_size=32, learning_rate_init=0.05,
                         max_iter=EPOCHS).fit(design(rows), rows["ill"])


def predict_pooled(rows: pd.DataFrame) -> object:
    risks = 1 / (1 + np.exp(-design(rows).sum(axis=1)))
    return risks.to_csv(os.devnull)


def training(name: str) -> Feature:
    return Feature("scikit-learn", train_pooled, f"run {name}.textproto",
                   lambda _: parley.run(run=f"{name}.textproto", progress=False),
                   simulator=f"simulate {name}.textproto",
                   real_sites=f"submit own_{name}.textproto hub --watch")


def analysis(peer_name: str, peer: Callable[[pd.DataFrame], object], command: str,
             python: Callable[[Frames], object], r: str) -> Feature:
    return Feature(peer_name, peer, f"{command} {FILES}", python, r, real_sites=f"{command} hub")


FIT = f"fit '{FORMULA}' --family binomial"
LARGE_LEAVES = "model.trees.min_child_weight=2.5"  # Real sites refuse smaller ones.
FEATURES = {
    "describe": analysis("pandas", describe_pooled, "describe --by ill",
                         lambda sites: parley.describe(sites, by="ill"),
                         "parley_describe(sites, by = 'ill')"),
    "fit": analysis("statsmodels", fit_pooled, FIT,
                    lambda sites: parley.fit(FORMULA, sites, family="binomial"),
                    f"parley_fit({FORMULA}, sites, family = 'binomial')"),
    "trees": analysis("XGBoost", grow_pooled, f"{FIT} --trees {TREES} --set {LARGE_LEAVES}",
                      lambda sites: parley.trees(FORMULA, sites, family="binomial", trees=TREES),
                      f"parley_trees({FORMULA}, sites, family = 'binomial', trees = {TREES})"),
    "federated": training("federated"),
    "gossip": training("gossip"),
    "predict": Feature("pandas", predict_pooled, "predict model pooled.csv",
                       lambda sites: parley.load("model").predict(pd.concat(sites.values()))),
}


def write_inputs(rows: int) -> Frames:
    rng = np.random.default_rng(rows)
    table = pd.DataFrame(rng.normal(size=(rows, len(NUMBERS))).round(3), columns=NUMBERS)
    table["ward"] = rng.choice(["A", "B", "C"], rows)
    table["ill"] = (table["x0"] + table["x1"] * table["x2"] > rng.logistic(size=rows)).astype(int)
    site_of = rng.choice(SITES, rows, p=[0.4, 0.3, 0.2, 0.1])
    table.assign(site=site_of).to_csv("pooled.csv", index=False)
    frames = {site: table[site_of == site] for site in SITES}
    for site, frame in frames.items():
        frame.to_csv(f"{site}.csv", index=False)
    for name, mode in (("federated", ""), ("gossip", "gossip {}")):
        pathlib.Path(f"{name}.textproto").write_text(f"{POOLED_DATA} }} {mode}")
        pathlib.Path(f"own_{name}.textproto").write_text(
            f"{OWN_DATA} outcome: 'ill' }} cohort {{ min: 4 }} {mode}")
    call(f"{FIT} {FILES} --dir model")
    return frames


def call(words: str, check: bool = True) -> str:
    done = subprocess.run(["parley", *shlex.split(words)], text=True, stdin=subprocess.DEVNULL,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False)
    if check and done.returncode:
        raise SystemExit(f"parley {words} failed:\n{done.stdout}")
    return done.stdout


@contextlib.contextmanager
def consortium() -> Iterator[None]:
    def start(name: str, words: str) -> None:
        with open(f"{name}.log", "w") as log:
            process = subprocess.Popen(["parley", *words.split()], stdout=log, stderr=log)
        stack.callback(process.wait)
        stack.callback(process.terminate)

    # The repeated runs must not wait for an approval.
    pathlib.Path("site.textproto").write_text(
        "similar_rows: RECORD gossip { with_pinned_sites: true }")
    address = f"127.0.0.1:{reserve_port()}"
    with contextlib.ExitStack() as stack:
        start("hub", f"serve hub --address {address} --listen {address} "
                     f"--http 127.0.0.1:{reserve_port()}")
        wait_until(lambda: "is listening" in pathlib.Path("hub.log").read_text(), "the coordinator")
        for site in SITES:
            line = call(f"invite {site} --dir hub").splitlines()[0]
            call(f"join {line} --no-start --data csv:{site}.csv")
        for site in SITES:
            digest = re.findall(r"(?m)^digest\s+(\S+)", call(f"pin {site}", check=False))[0]
            call(f"pin {site} --digest {digest}")
            start(site, f"join {site} --site-file site.textproto")
        wait_until(lambda: call("sites hub").count(" idle ") == len(SITES), "the sites")
        yield


def seconds_of(work: Callable[[], object]) -> float:
    start = time.perf_counter()
    work()
    return time.perf_counter() - start


def seconds_in_r(expression: str) -> float:
    script = f"""library(parley)
        sites <- sapply(c({', '.join(map(repr, SITES))}), \\(site) read.csv(paste0(site, '.csv')),
                        simplify = FALSE)
        cat(system.time(suppressWarnings({expression}))[['elapsed']])"""
    return float(subprocess.check_output(["Rscript", "-e", script], text=True).split()[-1])


def measure(feature: Feature, frames: Frames) -> dict[str, tuple[float, float]]:
    """Returns the seconds of each way that the feature has, and those of its peer."""
    reading = seconds_of(lambda: [pd.read_csv(f"{site}.csv") for site in SITES])
    peer = seconds_of(lambda: feature.peer(pd.concat(frames.values(), ignore_index=True)))
    commands = {"command": feature.command, "simulator": feature.simulator,
                "real sites": feature.real_sites}
    found = {way: (seconds_of(functools.partial(call, words)), reading + peer)
             for way, words in commands.items() if words}
    python_reads = bool(feature.simulator)
    found["Python"] = seconds_of(lambda: feature.python(frames)), peer + reading * python_reads
    if feature.r:
        found["R"] = seconds_in_r(feature.r), peer
    return found


def cell(turns: list[dict[str, tuple[float, float]]], way: str) -> str:
    if way not in turns[0]:
        return ""
    seconds = statistics.median(turn[way][0] for turn in turns)
    return f"{seconds:.2f} s ({statistics.median(t[way][0] / t[way][1] for t in turns):.1f})"


def main() -> None:
    flags = argparse.ArgumentParser(description=__doc__)
    flags.add_argument("bin", type=pathlib.Path)
    flags.add_argument("--rows", type=int, nargs="+", default=[4_000, 400_000])
    flags.add_argument("--turns", type=int, default=3)
    flags.add_argument("--only", nargs="+", choices=FEATURES, default=list(FEATURES))
    args = flags.parse_args()
    warnings.simplefilter("ignore")
    with tempfile.TemporaryDirectory() as top:
        os.environ.update(PATH=f"{args.bin.resolve()}:{os.environ['PATH']}", R_LIBS_USER=top,
                          PARLEY_BIN=str(args.bin.resolve()), PARLEY_HOME=top)
        subprocess.run(["R", "CMD", "INSTALL", "-l", top, ROOT / "r/parley"], check=True,
                       capture_output=True)
        head("Elapsed time, and in brackets its multiple of the peer's",
             "feature", "rows", "peer", *WAYS)
        for number, rows in enumerate(args.rows):
            os.mkdir(f"{top}/{number}")
            with contextlib.chdir(f"{top}/{number}"):
                frames = write_inputs(rows)
                with consortium():
                    for name in args.only:
                        turns = [measure(FEATURES[name], frames) for _ in range(args.turns)]
                        row(name, f"{rows:,}", FEATURES[name].peer_name,
                            *(cell(turns, way) for way in WAYS))


if __name__ == "__main__":
    main()
