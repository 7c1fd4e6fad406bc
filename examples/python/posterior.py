"""Compares the peers' posterior with their ensemble, their mean model and temperature scaling.

    pip install numpy scipy
    python3 examples/python/posterior.py examples/prepared runs/posterior

The first folder is the output of decentralization.py. For each seed, 16 peers on a ring train its
network until it overfits. A quarter of the test pictures is held out to fit the scale and the
temperature, and the others are evaluated. Prints the tables of client/gossip/DIAGNOSTICS.md.
"""

import argparse
import json
import pathlib
import subprocess
from typing import Any

import numpy as np
from scipy import stats

RUN = """
model { exported { path: %s } }
data { train { arrays { path: %s } } partition { parts: 16 } }
start { random { per_peer: true } }
local {
  sgd { batch_size: 64 steps: 1 }
  step_size { initial: 0.8 warmup_rounds: 25 step_decay { at_rounds: [200, 400] } }
}
gossip {
  topology { ring {} } d_sgd { order: ADAPT_WHILE_COMMUNICATING } weights: EQUAL
  keep_ensemble: true
}
evaluation { every: 0 }
stop { rounds: 500 }
"""
PREDICTORS = {"mean_model": "mean model", "ensemble": "ensemble",
              "unscaled": "posterior, scale 1", "posterior": "posterior, fitted scale",
              "temperature": "temperature scaling"}


def parley(*words: object) -> str:
    return subprocess.run(["parley", *map(str, words)], stdout=subprocess.PIPE, text=True,
                          check=True).stdout


def interval(values: Any, digits: int = 3) -> str:
    """Return the mean of `values` with Student's 95 % interval."""
    mean, half = np.mean(values), stats.t.ppf(0.975, len(values) - 1) * stats.sem(values)
    return f"{mean:+.{digits}f} [{mean - half:+.{digits}f}, {mean + half:+.{digits}f}]"


def evaluate(run: pathlib.Path, moment: str) -> Any:
    words = ["evaluate", run, f"arrays:{run.parent}/evaluated.npz", "--ensemble", moment, "--json",
             "--posterior", "--held-out", f"arrays:{run.parent}/held_out.npz"]
    result = json.loads(parley(*words))
    result["unscaled"] = json.loads(parley(*words, "--scale", 1))["posterior"]
    (run / f"{moment}.json").write_text(json.dumps(result))
    return result


def report(moment: str, results: list[Any]) -> None:
    def of(predictor: str, measure: str) -> Any:
        return np.array([result[predictor][measure] for result in results])

    print(f"\nAt {moment}:\n\n| Predictor | Accuracy | NLL | ECE | NLL − mean model's |")
    print("|---|---|---|---|---|")
    for name, title in PREDICTORS.items():
        means = [f"{of(name, measure).mean():.3f}" for measure in ("accuracy", "nll", "ece")]
        change = "" if name == "mean_model" else interval(of(name, "nll") - of("mean_model", "nll"))
        print("|", " | ".join([title, *means, change]), "|")
    print()
    for measure in ("nll", "ece", "accuracy"):
        print(f"Posterior − temperature scaling, {measure}:",
              interval(of("posterior", measure) - of("temperature", measure)))
    for name in ("scale", "temperature"):
        print(f"Fitted {name}:", *(f"{value:.3g}" for value in of("fit", name)))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("prepared", type=pathlib.Path)
    parser.add_argument("out", type=pathlib.Path)
    parser.add_argument("--seeds", type=int, default=5, help="at least 2; default: 5")
    args = parser.parse_args()
    if args.seeds < 2:
        parser.error(f"--seeds must be at least 2, got {args.seeds}")
    if args.out.exists():
        parser.error(f"{args.out} exists already; choose another folder")
    test = np.load(args.prepared / "test.npz")
    args.out.mkdir(parents=True)
    cut = len(test["y"]) // 4
    np.savez(args.out / "held_out.npz", **{name: test[name][:cut] for name in test})
    np.savez(args.out / "evaluated.npz", **{name: test[name][cut:] for name in test})
    run_file = args.out / "run.textproto"
    paths = [str(args.prepared.resolve() / name) for name in ("cnn.onnx", "train.npz")]
    run_file.write_text(RUN % tuple(json.dumps(path, ensure_ascii=False) for path in paths))
    runs = [args.out / f"seed-{seed}" for seed in range(1, args.seeds + 1)]
    for seed, run in enumerate(runs, 1):
        parley("simulate", run_file, "--set", f"seed={seed}", "--dir", run)
    for moment in ("end", "before_decay"):
        report(moment, [evaluate(run, moment) for run in runs])


if __name__ == "__main__":
    main()
