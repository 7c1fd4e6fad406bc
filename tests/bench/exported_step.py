#!/usr/bin/env python3
"""What exporting a model costs, and its training step beside PyTorch's.

    tests/bench/exported_step.py [--seconds 10] [--bin build/release/bin] [MODEL ...]

Exports each model of exported_models.py, which includes the comparison with one eager step, and
prints the CPU time of that. Then ONNX Runtime and PyTorch in eager mode take turns at computing
the loss and gradients, in float32 on one thread; the median CPU time counts. Finally parley-client
trains the model for one step, which gives its peak memory and the seconds until the round's end.

Needs parley-fl[export], timm, transformers and peft, and PARLEY_ONNXRUNTIME where the programs do
not find ONNX Runtime.
"""

import argparse
import pathlib
import statistics
import subprocess
import sys
import tempfile
import time

import numpy as np
import parley
import onnx
import torch
from exported_models import MODELS
from parley import export
from parley._exporter import _export_check, _training_step

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "support"))
from processes import PeakAnonymous, Server  # noqa: E402


def cpu_seconds(function, *args):
    begin = time.process_time()
    function(*args)
    return time.process_time() - begin


def step_times(path, model, loss, batch, seconds):
    """Returns the milliseconds of a step in ONNX Runtime and in PyTorch."""
    session = _export_check.Session(onnx.load(path), 0)
    parts = _training_step.Parts.in_float32(model.train())

    def exported():
        session.run({**parts.learned, **parts.buffers, **batch.tensors(),
                     **session.draws(len(batch.targets))})

    def eager():
        model.zero_grad()
        output = model(**batch.inputs) if batch.by_name else model(*batch.inputs.values())
        loss(output, batch.targets).backward()
    turns = []
    while len(turns) < 5 or sum(map(sum, turns)) < seconds:
        turns.append((cpu_seconds(exported), cpu_seconds(eager)))
    return [1e3 * statistics.median(times) for times in zip(*turns[2:])]  # The first warm up.


def first_round(programs, folder, batch):
    """Returns the client's peak memory in MB, and the seconds for which it ran."""
    np.savez(folder / "rows.npz", y=batch.targets, **batch.inputs)
    (folder / "run.textproto").write_text(f"""
        model {{ exported {{ path: "net.onnx" }} }}
        data {{ train {{ arrays {{ path: "rows.npz" }} }} partition {{ parts: 1 }} }}
        local {{ sgd {{ batch_size: {len(batch.targets)} steps: 1 }}
                step_size {{ initial: 0.01 }} }}
        stop {{ rounds: 1 }}""")
    with Server(programs, folder / "run.textproto", folder / "run") as server:
        begin = time.monotonic()
        client = subprocess.Popen([programs / "parley-client", "--server", server.address])
        memory = PeakAnonymous(client.pid)
        assert client.wait() == 0
        return memory.stop() / 1e6, time.monotonic() - begin


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("models", nargs="*", metavar="MODEL", help=", ".join(MODELS))
    parser.add_argument("--seconds", type=float, default=10, help="CPU time of each comparison.")
    parser.add_argument("--bin", type=pathlib.Path, default=pathlib.Path("build/release/bin"))
    words = parser.parse_args()
    if set(words.models) - set(MODELS):
        parser.error(f"the models are {', '.join(MODELS)}")
    torch.set_num_threads(1)
    print("| model | export, CPU s | step, ms | PyTorch, ms | ratio | client's memory "
          "| first round |\n|---|---|---|---|---|---|---|")
    for name in words.models or MODELS:
        torch.manual_seed(1)
        model, loss, example = MODELS[name]()
        batch = export._batch_of(model, example)
        with tempfile.TemporaryDirectory() as made:
            path = pathlib.Path(made) / "net.onnx"
            exporting = cpu_seconds(parley.export_model, model, loss, example, path)
            here, there = step_times(path, model, loss, batch, words.seconds)
            memory, seconds = first_round(words.bin, path.parent, batch)
        print(f"| {name} | {exporting:.0f} | {here:.1f} | {there:.1f} | {here / there:.2f} | "
              f"{memory:.0f} MB | {seconds:.1f} s |", flush=True)


if __name__ == "__main__":
    main()
