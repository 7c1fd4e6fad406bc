#!/usr/bin/python3
"""Row-level differential privacy for PyTorch models. Needs parley, torch, opacus and peft.

    private_torch.py step [MODEL...]    a step, as a multiple of Opacus's
    private_torch.py accuracy [RUNS]    fashion_private.textproto, in PyTorch and built in

Both steps draw a Poisson batch, read its rows from a data set in memory, clip, add noise and take
a step of SGD, on one thread. They take turns, and each figure is a median of CPU times, scaled
to the expected batch size. Parley's includes that of parley-client.
"""

from __future__ import annotations

import dataclasses
import gzip
import itertools
import pathlib
import statistics
import sys
import tempfile
import threading
import time
import warnings
from collections.abc import Callable
from typing import Any

import numpy as np
import parley
import torch
from torch import nn
from torch.utils.data import DataLoader, TensorDataset

RUN_FILE = pathlib.Path(__file__).resolve().parents[2] / "examples/fashion_private.textproto"
STEPS, TINY_STEPS, WARM_UP = 15, 300, 2


def fashion(kind: str) -> TensorDataset:
    def read(name: str, header: int) -> torch.Tensor:
        with gzip.open(f"/usr/share/datasets/fashion-mnist/{kind}-{name}-ubyte.gz") as file:
            return torch.tensor(np.frombuffer(file.read(), np.uint8, offset=header))
    return TensorDataset(read("images-idx3", 16).view(-1, 784) / 255, read("labels-idx1", 8).long())


def mlp() -> tuple[nn.Module, Any, int]:
    """Returns a model, its rows and the batch size, as the next five do."""
    return nn.Sequential(nn.Linear(784, 200), nn.ReLU(), nn.Linear(200, 10)), fashion("t10k"), 200


def cnn() -> tuple[nn.Module, Any, int]:
    return nn.Sequential(
        nn.Unflatten(1, (1, 28, 28)), nn.Conv2d(1, 16, 3), nn.ReLU(), nn.MaxPool2d(2),
        nn.Conv2d(16, 32, 3), nn.ReLU(), nn.MaxPool2d(2), nn.Flatten(),
        nn.Linear(800, 10)), fashion("t10k"), 200


def tiny() -> tuple[nn.Module, Any, int]:
    """An MLP with 738 parameters, which shows the fixed costs of a step."""
    return (nn.Sequential(nn.Linear(20, 32), nn.ReLU(), nn.Linear(32, 2)),
            TensorDataset(torch.randn(2000, 20), torch.randint(2, (2000,))), 64)


def tiny_custom() -> tuple[nn.Module, Any, int]:
    """The same MLP as a class of its own."""
    class Custom(nn.Sequential):
        def forward(self, x: torch.Tensor) -> torch.Tensor:
            return self[2](torch.relu(self[0](x)))
    model, rows, batch_size = tiny()
    return Custom(*model), rows, batch_size


def tiny_scaled() -> tuple[nn.Module, Any, int]:
    """With arithmetic of its own, Parley has to differentiate it with vmap."""
    class Scaled(nn.Sequential):
        def forward(self, x: torch.Tensor) -> torch.Tensor:
            return super().forward(x / 2)
    model, rows, batch_size = tiny()
    return Scaled(*model), rows, batch_size


def lora() -> tuple[nn.Module, Any, int]:
    """A BERT of four layers of width 256, on 64 tokens of which a quarter are padding."""
    import peft
    import transformers
    config = transformers.BertConfig(hidden_size=256, num_hidden_layers=4, num_attention_heads=4,
                                     intermediate_size=1024)
    model = peft.get_peft_model(transformers.BertForSequenceClassification(config),
                                peft.LoraConfig(task_type="SEQ_CLS"))
    masks = (torch.arange(64) < torch.randint(32, 65, (2000, 1))).long()
    rows = TensorDataset(torch.randint(30000, (2000, 64)), masks, torch.randint(2, (2000,)))
    return model, rows, 32


def loss_of(output: Any, target: torch.Tensor) -> torch.Tensor:
    return nn.functional.cross_entropy(getattr(output, "logits", output), target)


def opacus_step(model: nn.Module, rows: Any, batch_size: int) -> Callable[[], int]:
    """Returns a function that takes a step, and returns the rows of its batch."""
    import opacus
    model, optimizer, loader = opacus.PrivacyEngine().make_private(
        module=model.train(), optimizer=torch.optim.SGD(model.parameters(), 0.1),
        data_loader=DataLoader(rows, batch_size), noise_multiplier=1, max_grad_norm=1)
    batches = itertools.chain.from_iterable(itertools.repeat(loader))

    def step() -> int:
        *inputs, target = next(batches)
        optimizer.zero_grad()
        loss_of(model(*inputs), target).backward()
        optimizer.step()
        return len(target)
    return step


def compare_steps(make: Callable[[], tuple[nn.Module, Any, int]]) -> None:
    model, rows, batch_size = make()
    steps = TINY_STEPS if make in (tiny, tiny_custom, tiny_scaled) else STEPS
    theirs = opacus_step(*make())
    client = parley.torch.client(model, loss_of, DataLoader(rows, batch_size))
    work, times, drawn = client._bench.private, [], []

    def cpu_time() -> float:
        program = client._session._bridge.process.pid
        return time.process_time() + time.clock_gettime(~program << 3 | 2)  # clock_getcpuclockid

    def taking_turns(parameters: Any, task: Any) -> Any:
        if task.kind == "sum_gradients":
            times.append(cpu_time())
            drawn.extend([theirs(), len(task.units)])
            times.append(cpu_time())
        return work(parameters, task)

    client._bench = dataclasses.replace(client._bench, private=taking_turns)
    sites: list[threading.Thread] = []

    def start_site(address: str) -> None:
        sites.append(threading.Thread(target=client.run, args=[address]))
        sites[0].start()

    with tempfile.TemporaryDirectory() as folder:
        parley.serve(start=client, clients=1, rounds=1, listen="127.0.0.1:0",
                     on_listening=start_site, folder=folder, progress=False,
                     run=f"local {{ sgd {{ steps: {WARM_UP + steps + 1} }} }} "
                         f"privacy {{ dp {{ epsilon: 3 rows: {len(rows)} }} }}")
        sites[0].join()
    spans = (1000 * batch_size * np.diff(times) / drawn[:-1])[2 * WARM_UP:]
    opacus_ms, parley_ms = np.median(spans[0::2]), np.median(spans[1::2])
    print(f"{make.__name__}: Parley {parley_ms:.1f} ms, Opacus {opacus_ms:.1f} ms, "
          f"ratio {parley_ms / opacus_ms:.2f}", flush=True)


def built_in_accuracy(seed: int, folder: str) -> float:
    run = parley.run(run=RUN_FILE, simulate=True, folder=folder, progress=False,
                     sets={"seed": seed, "evaluation.every": 0})
    return float(run.accuracy)


def pytorch_accuracy(seed: int, folder: str) -> float:
    """The same run file without its model and data. The weights start as the built-in ones do."""
    torch.manual_seed(seed)
    model = mlp()[0]
    nn.init.kaiming_uniform_(model[0].weight, nonlinearity="relu")
    nn.init.xavier_uniform_(model[2].weight)
    for layer in model[::2]:
        nn.init.zeros_(layer.bias)
    text = RUN_FILE.read_text()
    client = parley.torch.client(model, nn.CrossEntropyLoss(), DataLoader(fashion("train"), 200))
    run = parley.run(client, clients=10, simulate=True, folder=folder, progress=False,
                     run=text[text.index("local {"):].replace("evaluation { every: 50 }", ""),
                     sets={"privacy.dp.rows": 6000})
    parley.torch.write(model, run.parameters)
    images, labels = fashion("t10k").tensors
    return float((model(images).argmax(1) == labels).double().mean())


def compare_accuracy(runs: int) -> None:
    for accuracy in (pytorch_accuracy, built_in_accuracy):
        found = []
        for seed in range(1, runs + 1):
            with tempfile.TemporaryDirectory() as folder:
                found.append(100 * accuracy(seed, folder))
        print(f"{accuracy.__name__}: {statistics.mean(found):.1f} % "
              f"({min(found):.1f} to {max(found):.1f})", flush=True)


def main() -> None:
    torch.set_num_threads(1)
    warnings.filterwarnings("ignore", "Secure RNG|Full backward hook")
    kind, *rest = sys.argv[1:] or [""]
    if kind == "step":
        for make in (mlp, cnn, lora, tiny, tiny_custom, tiny_scaled):
            if make.__name__ in rest or not rest:
                compare_steps(make)
    elif kind == "accuracy":
        compare_accuracy(int(rest[0]) if rest else 3)
    else:
        sys.exit(__doc__)


if __name__ == "__main__":
    main()
