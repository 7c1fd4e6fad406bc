"""Measures the four statements in the abstract of arXiv 2306.02913 on Fashion-MNIST.

    pip install numpy scipy matplotlib
    python3 examples/python/decentralization_abstract.py studies/abstract

Writes table.md and penalty.svg, which docs/decentralization.md shows. If it is interrupted, the
same command continues. modules/papers/study/decentralization/README.md defines the measurements.
"""

import argparse
import csv
import gzip
import json
import pathlib
import shutil
import subprocess
import sys
from collections.abc import Callable
from typing import Any

import numpy as np
from matplotlib.figure import Figure
from numpy.typing import NDArray
from scipy import special, stats
from scipy.sparse import linalg

Array = NDArray[Any]
Numbers = dict[str, float]
Cells = dict[tuple[str, int], pathlib.Path]  # one seed's run folders, by arm and batch

STUDY = pathlib.Path(__file__).resolve().parents[1] / "decentralization_abstract.textproto"
STEP_SIZES = (0.1, 0.8)  # the paper's, for batches of 1,024 and 8,192
BATCHES = (128, 1024, 8192)
TENSORS = ("layer0.weight", "layer0.bias", "layer1.weight", "layer1.bias")
CLASSES = 10
# The third statement is also measured with peers whose data differ. It needs no SAM.
DIFFERING = ["--set=run.data.partition.shards.per_part=2",
             "--set=decentralization.arm=[{ topology { ring {} } }]"]
# The statement, the measurement, what the statement predicts, and the measurement's key.
ROWS = (
    ("1", "Share of the gradient's shift that SAM leaves unexplained", "near 0", "residual"),
    ("1", "Distance from the ring's model: SAM's ÷ C-SGD's", "near 0", "distance"),
    ("1", "Tr H: SAM ÷ ring", "near 1", "sam trace"),
    ("2", "Largest curvature: smoothed ÷ plain loss", "below 1", "smoothing"),
    ("3", "The ring's penalty: batch 8,192 ÷ batch 1,024", "1 or more", "ring growth"),
    ("3", "The same if the peers' data differ", "1 or more", "differing ring growth"),
    ("3", "C-SGD's penalty: batch 8,192 ÷ batch 1,024", "about 1/8", "c_sgd growth"),
    ("3", "Tr H at batch 8,192: ring ÷ C-SGD", "below 1", "trace"),
    ("3", "The same if the peers' data differ", "below 1", "differing trace"),
    ("4", "Test NLL: posterior ÷ mean model", "below 1", "nll"),
    ("4", "AUC with which disagreement finds wrong answers", "above 0.5", "auc"),
    ("4", "The same for the mean model's entropy", "for comparison", "entropy auc"))


def parley(*words: object) -> str:
    done = subprocess.run(["parley", *map(str, words)], capture_output=True, text=True)
    if done.returncode:
        sys.exit(done.stderr)
    return done.stdout


def prepare(source: pathlib.Path, out: pathlib.Path) -> None:
    """Save Fashion-MNIST with 7 x 7 pixels, normalized by the training set's statistics."""
    def read(name: str, header: int) -> Array:
        data = gzip.decompress((source / f"{name}-ubyte.gz").read_bytes())
        return np.frombuffer(data, np.uint8, offset=header)

    train, test = (read(f"{name}-images-idx3", 16).reshape(-1, 7, 4, 7, 4).mean((2, 4))
                   for name in ("train", "t10k"))
    for file, name, x in (("train", "train", train), ("test", "t10k", test)):
        np.savez(out / file, x=np.float32((x.reshape(-1, 49) - train.mean()) / train.std()),
                 y=np.int64(read(f"{name}-labels-idx1", 8)))


def weights(path: pathlib.Path) -> Array:
    """Return the parameters in a float32 safetensors file as one vector."""
    data = path.read_bytes()
    start = 8 + int.from_bytes(data[:8], "little")
    header = json.loads(data[8:start])
    tensors = (data[start:][slice(*header[name]["data_offsets"])] for name in TENSORS)
    return np.frombuffer(b"".join(tensors), "<f4").astype(float)


def gradient(w: Array, x: Array, y: Array) -> Array:
    """Return the gradient of the mean cross-entropy of an MLP with one tanh layer."""
    width = (len(w) - CLASSES) // (x.shape[1] + 1 + CLASSES)
    w0, b0, w1, b1 = np.split(w, np.cumsum([width * x.shape[1], width, width * CLASSES]))
    w0, w1 = w0.reshape(width, -1), w1.reshape(CLASSES, width)
    hidden = np.tanh(x @ w0.T + b0)
    outer = (special.softmax(hidden @ w1.T + b1, axis=1) - np.eye(CLASSES)[y]) / len(y)
    inner = outer @ w1 * (1 - hidden**2)
    parts = inner.T @ x, inner.sum(0), outer.T @ hidden, outer.sum(0)
    return np.concatenate([part.ravel() for part in parts])


def curvature(field: Callable[[Array], Array], points: Array) -> float:
    """Return the spectral norm of the mean Hessian at `points`, given the gradient `field`.

    This is the local Lipschitz constant of the mean gradient if all points move together.
    """
    def times(v: Array) -> Any:
        return np.mean([field(w + 1e-5 * v) - field(w - 1e-5 * v) for w in points], axis=0) / 2e-5

    size = points.shape[1]
    start = np.random.default_rng(0).normal(size=size)
    hessian = linalg.LinearOperator((size, size), times, dtype=float)
    return float(abs(linalg.eigsh(hessian, 1, v0=start, tol=1e-4)[0][0]))


def batch_penalty(w: Array, x: Array, y: Array, batch: int, step_size: float,
                  draws: int = 32) -> float:
    """Return η/4 · E‖g − ∇L‖² for the gradient g of a random batch (arXiv 2101.12176)."""
    rng, full = np.random.default_rng(0), gradient(w, x, y)
    batches = (rng.choice(len(y), batch, replace=False) for _ in range(draws))
    return step_size / 4 * float(np.mean(
        [np.sum((gradient(w, x[rows], y[rows]) - full)**2) for rows in batches]))


def diagnostics(run: pathlib.Path) -> list[Numbers]:
    lines = map(json.loads, (run / "metrics.jsonl").read_text().splitlines())
    return [line["average_direction"] for line in lines if "average_direction" in line]


def late_mean(run: pathlib.Path, name: str) -> float:
    """Return the mean of a diagnostic over the second half of the run."""
    values = [numbers[name] for numbers in diagnostics(run)]
    return float(np.mean(values[len(values) // 2:]))


def measure_ring(cells: Cells) -> Numbers:
    """Return the ring's penalties, and its Tr H at the large batch relative to C-SGD's."""
    found = {f"ring {batch}": late_mean(cells["ring", batch], "gap_peers") for batch in BATCHES}
    found["ring growth"] = found["ring 8192"] / found["ring 1024"]
    ring, central = (late_mean(cells[arm, 8192], "hessian_trace") for arm in ("ring", "c_sgd"))
    found["trace"] = ring / central
    return found


def measure(cells: Cells, step_size: float,
            kept: pathlib.Path, test: pathlib.Path, x: Array, y: Array) -> Numbers:
    """Measure one seed. A study keeps no peer's model, so one run is repeated in `kept`."""
    found = measure_ring(cells)
    models = {key: weights(cell / "model.safetensors") for key, cell in cells.items()}
    for batch in BATCHES:
        found[f"c_sgd {batch}"] = batch_penalty(models["c_sgd", batch], x, y, batch, step_size)
    found["c_sgd growth"] = found["c_sgd 8192"] / found["c_sgd 1024"]
    traces = {key: late_mean(cell, "hessian_trace") for key, cell in cells.items()}
    found["sam trace"] = traces["ring-shaped", 1024] / traces["ring", 1024]
    sam, central = (float(np.linalg.norm(models[arm, 1024] - models["ring", 1024]))
                    for arm in ("ring-shaped", "c_sgd"))
    found["distance"] = sam / central

    shutil.rmtree(kept, ignore_errors=True)
    parley("simulate", cells["ring", 1024] / "run.textproto", "--dir", kept, "--threads=1",
           "--set=gossip.keep_ensemble=true", "--set=diagnostics.average_direction.draws=16",
           "--set=diagnostics.average_direction.every=1000000")
    last = diagnostics(kept)[-1]
    found["residual"] = last["gradient_residual"] / last["gradient_shift"]

    peers = np.array([weights(file) for file in sorted(kept.glob("ensemble/end/*.safetensors"))])
    smoothed, found["curvature"] = (curvature(lambda w: gradient(w, x[:1000], y[:1000]), points)
                                    for points in (peers, peers.mean(0, keepdims=True)))
    found["smoothing"] = smoothed / found["curvature"]

    scores = json.loads(parley("evaluate", kept, f"arrays:{test}", "--json", "--ensemble=end",
                               "--posterior", "--scale=1"))
    found["nll"] = scores["posterior"]["nll"] / scores["mean_model"]["nll"]
    found["auc"] = scores["posterior"]["disagreement_auc_wrong"]
    found["entropy auc"] = scores["mean_model"]["entropy_auc_wrong"]
    return found


def run_study(folder: pathlib.Path, step_size: float, changes: list[str]) -> dict[str, Cells]:
    """Run the study with one step size, and return the runs of each seed."""
    # The study shows its own progress and errors.
    if subprocess.call(["parley", "study", "decentralization", folder.parent / STUDY.name,
                        "--dir", folder, f"--set=decentralization.step_size=[{step_size}]",
                        *changes]):
        sys.exit(1)
    seeds: dict[str, Cells] = {}
    for run in csv.DictReader((folder / "study.csv").read_text().splitlines()):
        if run["evaluated_on"] == "test":
            cells = seeds.setdefault(run["seed"], {})
            cells[run["arm"], int(run["total_batch"])] = folder / "cells" / run["cell"]
    return seeds


def study(out: pathlib.Path, step_size: float, changes: list[str]) -> list[Numbers]:
    """Return the measurements of each seed at one step size."""
    folder = out / f"eta{step_size}"
    seeds = run_study(folder, step_size, changes)
    differing = run_study(out / f"shards-eta{step_size}", step_size, DIFFERING + changes)
    train = np.load(out / "train.npz")
    x, y = train["x"].astype(float), train["y"]
    return [measure(cells, step_size, folder / f"kept-{seed}", out / "test.npz", x, y)
            | {f"differing {key}": value for key, value in measure_ring(differing[seed]).items()}
            for seed, cells in seeds.items()]


def interval(values: list[float]) -> Any:
    """Return the geometric mean, and the ends of Student's 95 % interval of the logarithms."""
    logs = np.log(values)
    half = stats.t.ppf(0.975, len(logs) - 1) * stats.sem(logs)
    return np.exp(logs.mean() + np.array([0, -half, half]))


def table(results: list[list[Numbers]]) -> str:
    def cell(values: list[float]) -> str:
        return "{:.3f} [{:.3f}, {:.3f}]".format(*interval(values))

    head = ["Statement", "Measurement", "Predicted", *(f"Step size {s}" for s in STEP_SIZES)]
    rows = [[*words, *(cell([seed[key] for seed in seeds]) for seeds in results)]
            for *words, key in ROWS]
    text = "".join(f"| {' | '.join(row)} |\n" for row in [head, ["---"] * len(head), *rows])
    ring, central = ("{:.3g} [{:.3g}, {:.3g}]".format(*interval(
        [large[f"{arm} 8192"] / small[f"{arm} 1024"] for small, large in zip(*results)]))
        for arm in ("ring", "c_sgd"))
    return (f"{text}\nIf batch and step size both grow eightfold, as in the paper, the ring's "
            f"penalty grows by a factor of\n{ring}, and C-SGD's by {central}.\n")


def draw(results: list[list[Numbers]], path: pathlib.Path) -> None:
    figure = Figure(figsize=(7.5, 3.6), layout="constrained")
    for axes, step_size, seeds in zip(figure.subplots(1, 2, sharey=True), STEP_SIZES, results):
        for arm, label, style in (
                ("differing ring", "ring, different data", dict(color="#009e73", marker="^")),
                ("ring", "ring, similar data", dict(color="#0072b2", marker="o")),
                ("c_sgd", "C-SGD", dict(color="#d55e00", marker="s"))):
            mean, low, high = np.transpose(
                [interval([seed[f"{arm} {batch}"] for seed in seeds]) for batch in BATCHES])
            axes.errorbar(BATCHES, mean, [mean - low, high - mean], label=label, capsize=4,
                          markersize=4, **style)
        axes.plot(BATCHES, mean[0] / 2 * BATCHES[0] / np.array(BATCHES), ":", color="grey",
                  label="slope of 1/B")
        axes.set(xscale="log", yscale="log", title=f"Step size {step_size}",
                 xlabel="Total batch B")
        axes.set_xticks(BATCHES, [f"{batch:,}" for batch in BATCHES])
        axes.minorticks_off()
    figure.axes[0].set_ylabel("Penalty added to the loss")
    figure.axes[1].legend(frameon=False, loc="lower left", fontsize="small")
    figure.savefig(path, metadata={"Date": None})


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("out", type=pathlib.Path, help="folder for the runs and the results")
    parser.add_argument("--data", type=pathlib.Path, default="/usr/share/datasets/fashion-mnist",
                        help="folder with Fashion-MNIST's four files; default: %(default)s")
    parser.add_argument("--set", action="append", default=[], metavar="FIELD=VALUE",
                        help="change the study, for example decentralization.repeats=2")
    parser.add_argument("--threads", type=int, help="default: all cores")
    args = parser.parse_args()
    if not (args.data / "train-images-idx3-ubyte.gz").exists():
        parser.error(f"{args.data} does not contain Fashion-MNIST; install Debian's "
                     "dataset-fashion-mnist, or name its folder with --data")
    args.out.mkdir(parents=True, exist_ok=True)
    prepare(args.data, args.out)
    shutil.copy(STUDY, args.out)
    changes = [f"--set={change}" for change in args.set]
    changes += [f"--threads={args.threads}"] if args.threads else []
    results = [study(args.out, step_size, changes) for step_size in STEP_SIZES]
    (args.out / "seeds.json").write_text(json.dumps(dict(zip(STEP_SIZES, results)), indent=1))
    (args.out / "table.md").write_text(table(results), "utf-8")
    draw(results, args.out / "penalty.svg")
    print(f"\n{table(results)}")


if __name__ == "__main__":
    main()
