#!/usr/bin/python3
"""Measures boosted trees beside XGBoost; run it with a Python that has xgboost and pandas.

speed    CPU time of all five processes, against one thread of XGBoost on the pooled rows. Both
         start from the same CSV files. The second ratio leaves out XGBoost's time for reading.
trips    round trips for a tree, from its times on two delayed links of unlimited bandwidth.
quality  the table of docs/trees.md. FOLDER has heart-disease-4-hospitals/flamby-{train,test}.csv,
         a9a/a9a{,.t}.svm.gz and ijcnn1/ijcnn1{,.t}.svm.gz.
"""

from __future__ import annotations

import argparse
import asyncio
import collections
import json
import pathlib
import resource
import subprocess
import tempfile
import threading
from collections.abc import Sequence
from typing import Any

import numpy as np
import pandas as pd
import xgboost as xgb
from sklearn.datasets import load_svmlight_file
from sklearn.metrics import roc_auc_score

from tables import ROOT, head, ratio, row
from processes import Server, rounds_of

SITES = 4
SECURE = "privacy { secure_sum {} }"


def cpu_seconds(who: int) -> float:
    return sum(resource.getrusage(who)[:2])


def write_sites(folder: pathlib.Path, rows: int, columns: int) -> list[pathlib.Path]:
    rng = np.random.default_rng(1)
    linear, products = rng.normal(0, 0.3, (2, columns))
    files = [folder / f"site-{site}.csv" for site in range(SITES)]
    for site, file in enumerate(files):
        x = rng.normal(0.1 * site, 1, (rows // SITES, columns))
        y = rng.logistic(size=len(x)) < x @ linear + (x * np.roll(x, 1, axis=1)) @ products
        np.savetxt(file, np.column_stack([x, y]), ["%.4f"] * columns + ["%d"], ",", comments="",
                   header=",".join([*(f"x{j:02}" for j in range(columns)), "y"]))
    return files


def delayed(address: str, seconds: float) -> str:
    """Returns an address that passes connections on to `address`, so much later each way."""
    loop = asyncio.new_event_loop()

    async def carry(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            while data := await reader.read(1 << 22):
                loop.call_later(seconds, writer.write, data)
        except ConnectionError:
            pass
        loop.call_later(seconds, writer.close)

    async def connect(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        far_reader, far_writer = await asyncio.open_connection(*address.split(":"))
        await asyncio.gather(carry(reader, far_writer), carry(far_reader, writer))

    relay = loop.run_until_complete(asyncio.start_server(connect, "127.0.0.1", 0))
    threading.Thread(target=loop.run_forever, daemon=True).start()
    return f"127.0.0.1:{relay.sockets[0].getsockname()[1]}"


def federate(programs: str, files: Sequence[pathlib.Path], settings: str,
             delay: float = 0) -> tuple[float, list[dict[str, Any]]]:
    """Returns the CPU seconds of all processes, and the rounds' metrics."""
    used = cpu_seconds(resource.RUSAGE_CHILDREN)
    with tempfile.TemporaryDirectory() as temp:
        pathlib.Path(temp, "x.textproto").write_text(f"cohort {{ min: {SITES} }} {settings}")
        with Server(programs, f"{temp}/x.textproto", f"{temp}/run",
                    "--log", f"{temp}/log") as server:
            address = delayed(server.address, delay) if delay else server.address
            clients = [subprocess.Popen(
                [f"{programs}/parley-client", "--server", address, "--name", file.stem, "--data",
                 f"csv:{file},target=y", "--state", file.stem], cwd=temp,
                stderr=subprocess.DEVNULL) for file in files]
            if server.wait() != 0:
                raise RuntimeError(pathlib.Path(temp, "log").read_text())
            for client in clients:
                client.wait()
            return cpu_seconds(resource.RUSAGE_CHILDREN) - used, server.rounds()


def bare(programs: str, files: Sequence[pathlib.Path], masked: bool) -> tuple[float, float]:
    """Returns the CPU seconds of bare/bare_trees.cc, and the loss of 99 trees."""
    used = cpu_seconds(resource.RUSAGE_CHILDREN)
    loss = subprocess.check_output(
        [f"{programs}/bare_trees", "masked" if masked else "plain", *files])
    return cpu_seconds(resource.RUSAGE_CHILDREN) - used, float(loss)


def pooled(files: Sequence[pathlib.Path]) -> tuple[float, float, float]:
    """Returns XGBoost's CPU seconds with and without reading, and the loss of 99 trees."""
    start = cpu_seconds(resource.RUSAGE_SELF)
    table = pd.concat(map(pd.read_csv, files), ignore_index=True)
    x, y = table.drop(columns="y").to_numpy(np.float32), table.y
    read = cpu_seconds(resource.RUSAGE_SELF)
    rows = xgb.QuantileDMatrix(x, y, nthread=1)
    model = xgb.train({"objective": "binary:logistic", "nthread": 1}, rows, 100)
    end = cpu_seconds(resource.RUSAGE_SELF)
    p = model.predict(rows, iteration_range=(0, 99))
    return end - start, end - read, -np.log(np.where(y, p, 1 - p)).mean()


def speed(args: argparse.Namespace, folder: pathlib.Path) -> None:
    kinds = {"Parley": "", "Parley with a secure sum": SECURE}
    for count in [args.rows] if args.rows else [20_000, 200_000]:
        files = write_sites(folder, count, 30)
        baselines, runs = [], collections.defaultdict(list)
        floors = collections.defaultdict(list)
        for _ in range(args.turns):
            baselines.append(pooled(files))
            for name, privacy in kinds.items():
                floors[name].append(bare(args.bin, files, bool(privacy)))
                runs[name].append(federate(
                    args.bin, files, f"model {{ trees {{}} }} stop {{ rounds: 100 }} {privacy}"))
        whole, training, losses = zip(*baselines)
        head(f"100 trees of depth 6 on {count:,} rows of 30 columns", "Program", "CPU seconds",
             "Ratio", "Against training alone", "Loss of 99 trees", "Uploaded MB", "Model")
        row(f"XGBoost {xgb.__version__}", f"{np.median(whole):.1f}", 1,
            f"{np.median(training):.1f} s", f"{losses[0]:.4f}", "", "")
        for name, turns in runs.items():
            seconds, rounds = [used for used, _ in turns], turns[0][1]
            row(name, f"{np.median(seconds):.1f}", f"{ratio(seconds, whole):.2f}",
                f"{ratio(seconds, training):.2f}", f"{rounds[-1]['train_loss']:.4f}",
                f"{sum(line['bytes_up'] for line in rounds) / 1e6:.0f}", rounds[-1]["model_hash"])
            seconds = [used for used, _ in floors[name]]
            row("its sums on bare sockets", f"{np.median(seconds):.1f}",
                f"{ratio(seconds, whole):.2f}", f"{ratio(seconds, training):.2f}",
                f"{floors[name][0][1]:.4f}", "", "")


def trips(args: argparse.Namespace, folder: pathlib.Path) -> None:
    files = write_sites(folder, args.rows or 20_000, 10)

    def tree_seconds(settings: str, round_trip: float) -> float:
        _, rounds = federate(args.bin, files, "model { trees {} } stop { rounds: 12 }" + settings,
                             round_trip / 2)
        return float(np.median(np.diff([line["elapsed_seconds"] for line in rounds])))

    head("A tree of depth 6", "Run", "Seconds with a round trip of 40 ms", "Round trips")
    held_out = "data { held_out: 0.2 }"
    for name, settings in (("plain", ""), ("with held-out rows", held_out),
                           ("with a secure sum", SECURE), ("with both", held_out + SECURE)):
        near, far = tree_seconds(settings, 0.04), tree_seconds(settings, 0.14)
        row(name, f"{near:.2f}", f"{(far - near) / 0.1:.1f}")


def split_rows(data: pathlib.Path, name: str, seed: int) -> tuple[pd.DataFrame, pd.DataFrame]:
    """Returns training rows with a column `site`, and test rows. The outcome is `y`."""
    rng = np.random.default_rng(seed)
    if name == "heart":  # A third of each hospital's rows is for the test.
        table = pd.concat([pd.read_csv(data / f"heart-disease-4-hospitals/flamby-{part}.csv")
                           for part in ("train", "test")], ignore_index=True)
        table = table.rename(columns={"disease": "y"})
        test = table.groupby("site").sample(frac=1 / 3, random_state=seed)
        return table.drop(test.index), test.drop(columns="site")
    tables = []
    for ending in ("svm.gz", "t.svm.gz"):
        x, y = load_svmlight_file(data / name / f"{name}.{ending}",
                                  n_features={"a9a": 123, "ijcnn1": 22}[name])
        tables.append(pd.DataFrame(x.toarray()).add_prefix("x").assign(y=(y > 0).astype(int)))
    train, test = tables
    # Each class is divided among five sites in shares from a Dirichlet distribution.
    shares = rng.dirichlet([1] * 5, size=2).cumsum(axis=1)
    sites = (rng.random((len(train), 1)) > shares[train.y]).sum(axis=1)
    return train.assign(site=[f"site{site}" for site in sites]), test


def simulated_auc(programs: str, folder: pathlib.Path, settings: str, data: str = "") -> float:
    with tempfile.TemporaryDirectory() as temp:
        pathlib.Path(folder, "x.textproto").write_text(
            f'{settings} evaluation {{ every: 0 }} data {{ {data} train {{ csv {{ path: '
            '"train.csv" target: "y" ignore: "site" } } partition { by_column { column: "site" } } '
            'test { csv { path: "test.csv" target: "y" } } }')
        subprocess.run([f"{programs}/parley", "simulate", "x.textproto", "--dir", f"{temp}/run"],
                       cwd=folder, check=True, capture_output=True)
        return float(rounds_of(f"{temp}/run")[-1]["test_set"]["auc"])


def compare(programs: str, folder: pathlib.Path, train: pd.DataFrame, test: pd.DataFrame,
            seed: int) -> dict[str, float]:
    small = len(train) < 1000
    trees, depth = (50, 3) if small else (100, 6)
    settings = {"objective": "binary:logistic", "eta": 0.1, "max_depth": depth, "nthread": 1}
    columns = list(test.columns.drop("y"))
    tested = xgb.DMatrix(test[columns], nthread=1)
    sites = [xgb.DMatrix(rows[columns], rows.y, nthread=1) for _, rows in train.groupby("site")]

    def auc(rows: xgb.DMatrix) -> float:
        return float(roc_auc_score(test.y, xgb.train(settings, rows, trees).predict(tested)))

    alone = [auc(site) for site in sites]
    found = {"pooled XGBoost": auc(xgb.DMatrix(train[columns], train.y, nthread=1))}
    train.to_csv(folder / "train.csv", index=False)
    test.to_csv(folder / "test.csv", index=False)
    found["Parley"] = simulated_auc(
        programs, folder,
        f"model {{ trees {{ depth: {depth} learning_rate: 0.1 }} }} stop {{ rounds: {trees} }}")
    # As in Flower: in each round, each site adds one tree to the shared forest.
    margins = [np.zeros(matrix.num_row()) for matrix in (*sites, tested)]
    for _ in range(trees // len(sites)):
        for matrix, margin in zip((*sites, tested), margins):
            matrix.set_base_margin(margin)
        added = [xgb.train(settings, site, 1) for site in sites]
        margins = [margin + sum(tree.predict(matrix, output_margin=True) - margin for tree in added)
                   for matrix, margin in zip((*sites, tested), margins)]
    found |= {"bagging": float(roc_auc_score(test.y, margins[-1])),
              "best site alone": max(alone), "a site alone, on average": float(np.mean(alone))}
    ranges = " ".join(f"column {{ name: {json.dumps(name)} number {{ low: {train[name].min()} "
                      f"high: {max(train[name].max(), train[name].min() + 1e-3)} }} }}"
                      for name in columns)
    found["Parley with ε = 1"] = simulated_auc(
        programs, folder,
        f"seed: {seed} model {{ trees {{ depth: {2 if small else 4} }} classes: 2 }} "
        f"stop {{ rounds: {50 if small else 300} }} "
        "privacy { secure_sum {} dp { epsilon: 1 delta: 1e-5 } }", f"prepare {{ {ranges} }}")
    return found


def quality(args: argparse.Namespace, folder: pathlib.Path) -> None:
    results = {name: pd.DataFrame([
        compare(args.bin, folder, *split_rows(args.data, name, seed), seed)
        for seed in range(1, 1 + args.seeds * (4 if name == "heart" else 1))])
        for name in args.sets}
    head("Test AUC: mean and standard deviation over the seeds", "", *results)
    for method in next(iter(results.values())):
        row(method, *(f"{aucs[method].mean():.3f} ± {aucs[method].std():.3f}"
                      for aucs in results.values()))


def main() -> None:
    parts = {"speed": speed, "trips": trips, "quality": quality}
    flags = argparse.ArgumentParser(description=__doc__,
                                    formatter_class=argparse.RawDescriptionHelpFormatter)
    flags.add_argument("part", choices=parts)
    flags.add_argument("--bin", default=str(ROOT / "build/release/bin"))
    flags.add_argument("--rows", type=int)
    flags.add_argument("--turns", type=int, default=3)
    flags.add_argument("--data", type=pathlib.Path, metavar="FOLDER", default=".")
    flags.add_argument("--sets", nargs="+", default=["heart", "a9a", "ijcnn1"])
    flags.add_argument("--seeds", type=int, default=3, help="four times as many for heart")
    args = flags.parse_args()
    with tempfile.TemporaryDirectory() as temp:
        parts[args.part](args, pathlib.Path(temp))


if __name__ == "__main__":
    main()
