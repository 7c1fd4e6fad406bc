#!/usr/bin/env python3
"""A PyTorch model trained by native clients, against PyTorch itself.

    tests/bench/exported.py TRAIN TEST [--seeds 5] [--rounds 3] [--bin build/release/bin]

Exports a small ResNet, has four clients train it on equal parts of the pictures
(files as those of CIFAR-10's binary version), and does the same in PyTorch: the
same batches, the same averages. Says how far the parameters are apart after each
seed, and both accuracies with their standard errors. A rounding error that turns one
ReLU on or off is seen in all later steps: so PyTorch is compared with itself, too,
computing by other kernels. Needs parley-fl[export].
"""

import argparse
import gzip
import json
import pathlib
import statistics
import subprocess
import tempfile

import numpy as np
import parley
import torch
import xxhash
from safetensors.torch import load_file, save_file
from torch import nn
from torch.nn import functional

CLIENTS, BATCH, RATE, MOMENTUM = 4, 32, 0.05, 0.9
MASK = (1 << 64) - 1


class Block(nn.Module):
    def __init__(self, inputs, outputs, stride):
        super().__init__()
        self.conv1 = nn.Conv2d(inputs, outputs, 3, stride, 1, bias=False)
        self.conv2 = nn.Conv2d(outputs, outputs, 3, 1, 1, bias=False)
        self.bn1, self.bn2 = nn.BatchNorm2d(outputs), nn.BatchNorm2d(outputs)
        self.skip = nn.Sequential() if stride == 1 else nn.Sequential(
            nn.Conv2d(inputs, outputs, 1, stride, bias=False), nn.BatchNorm2d(outputs))

    def forward(self, x):
        y = self.bn2(self.conv2(functional.relu(self.bn1(self.conv1(x)))))
        return functional.relu(y + self.skip(x))


def resnet():
    return nn.Sequential(
        nn.Conv2d(3, 16, 3, 1, 1, bias=False), nn.BatchNorm2d(16), nn.ReLU(), Block(16, 16, 1),
        Block(16, 32, 2), Block(32, 64, 2), nn.AdaptiveAvgPool2d(1), nn.Flatten(),
        nn.Linear(64, 10))


class Rng:
    """common/base/random.h"""

    def __init__(self, seed, who, number, purpose):
        key = xxhash.xxh3_64_intdigest(purpose.encode(),
                                       xxhash.xxh3_64_intdigest(who.encode(), seed))
        key = xxhash.xxh3_64_intdigest(number.to_bytes(8, "little"), key)
        self.state = []
        for _ in range(4):
            key = (key + 0x9E3779B97F4A7C15) & MASK
            z = ((key ^ (key >> 30)) * 0xBF58476D1CE4E5B9) & MASK
            z = ((z ^ (z >> 27)) * 0x94D049BB133111EB) & MASK
            self.state.append(z ^ (z >> 31))

    def next(self):
        def turned(x, k):
            return ((x << k) | (x >> (64 - k))) & MASK
        s = self.state
        result = (turned((s[0] + s[3]) & MASK, 23) + s[0]) & MASK
        t = (s[1] << 17) & MASK
        s[2] ^= s[0]
        s[3] ^= s[1]
        s[1] ^= s[2]
        s[0] ^= s[3]
        s[2] ^= t
        s[3] = turned(s[3], 45)
        return result

    def below(self, n):
        m = self.next() * n
        while m & MASK < (1 << 64) % n:
            m = self.next() * n
        return m >> 64


def batches(rows, seed, client, number):
    """An epoch's, as common/model/local_solver.cc deals them out."""
    rng, order = Rng(seed, f"client-{client + 1:04}", number, "batches"), list(range(rows))
    for begin in range(0, rows, BATCH):
        end = min(begin + BATCH, rows)
        if end - begin < 2:  # too few for a batch's variance
            return
        for i in range(begin, end):
            j = i + rng.below(rows - i)
            order[i], order[j] = order[j], order[i]
        yield order[begin:end]


def pictures(path):
    opened = gzip.open if str(path).endswith(".gz") else open
    with opened(path, "rb") as file:
        records = np.frombuffer(file.read(), "u1").reshape(-1, 3073)
    x = (records[:, 1:] / np.float32(255)).astype("f4").reshape(-1, 3, 32, 32)
    return torch.tensor(x), torch.tensor(records[:, 0].astype("i8"))


def in_pytorch(start, x, y, seed, rounds):
    """Federated averaging over the same parts: the parameters in the end."""
    model, state = resnet(), {k: v.clone() for k, v in start.items()}
    loss = nn.CrossEntropyLoss()
    for number in range(1, rounds + 1):
        ends = []
        for client in range(CLIENTS):
            model.load_state_dict(state)
            model.train()
            steps = torch.optim.SGD(model.parameters(), RATE, MOMENTUM)
            own_x, own_y = x[client::CLIENTS], y[client::CLIENTS]
            for rows in batches(len(own_y), seed, client, number):
                steps.zero_grad()
                loss(model(own_x[rows]), own_y[rows]).backward()
                steps.step()
            ends.append({k: v.clone() for k, v in model.state_dict().items()})
        state = {k: torch.stack([e[k] for e in ends]).mean(0) if v.is_floating_point()
                 else ends[0][k] for k, v in state.items()}
    return state


def accuracy(state, x, y):
    model = resnet()
    model.load_state_dict(state)
    model.eval()
    with torch.no_grad():
        return (model(x).argmax(1) == y).float().mean().item()


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("train", type=pathlib.Path)
    parser.add_argument("test", type=pathlib.Path)
    parser.add_argument("--seeds", type=int, default=5)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--bin", type=pathlib.Path, default=pathlib.Path("build/release/bin"))
    words = parser.parse_args()
    (x, y), (test_x, test_y) = pictures(words.train), pictures(words.test)
    scores = {"native clients": [], "PyTorch": []}
    with tempfile.TemporaryDirectory() as name:
        folder = pathlib.Path(name)
        parley.export_model(resnet(), nn.CrossEntropyLoss(), (x[:8], y[:8]), folder / "net.onnx")
        (folder / "parts").write_text("".join(f"{i % CLIENTS}\n" for i in range(len(y))))
        (folder / "run.textproto").write_text(f"""
            model {{ exported {{ path: "net.onnx" }} }}
            data {{ train {{ cifar10 {{ paths: "{words.train.resolve()}" }} }}
                    test {{ cifar10 {{ paths: "{words.test.resolve()}" }} }}
                    partition {{ index_file {{ path: "parts" }} }} }}
            local {{ sgd {{ batch_size: {BATCH} epochs: 1 }} momentum: {MOMENTUM}
                     step_size {{ initial: {RATE} }} }}
            start {{ file: "start.safetensors" }}
            stop {{ rounds: {words.rounds} }}""")
        for seed in range(1, words.seeds + 1):
            torch.manual_seed(seed)
            start = resnet().state_dict()
            save_file(start, folder / "start.safetensors")
            subprocess.run([words.bin / "parley", "run", folder / "run.textproto", "--dir",
                            folder / f"run{seed}", "--set", f"seed={seed}", "--json"], check=True,
                           stdout=subprocess.DEVNULL)
            native = load_file(folder / f"run{seed}/model.safetensors")
            twin = in_pytorch(start, x, y, seed, words.rounds)
            scores["native clients"].append(accuracy(native, test_x, test_y))
            scores["PyTorch"].append(accuracy(twin, test_x, test_y))
            learned = dict(resnet().named_parameters())

            def distance(a, b, names=learned):
                return sum(((a[k] - b[k]) ** 2).sum().item() for k in names) ** 0.5
            apart, moved = distance(native, twin), distance(twin, start)
            told = json.loads((folder / f"run{seed}/metrics.jsonl").read_text().splitlines()[-1])
            print(f"seed {seed}: parameters {apart / moved:.1e} of their way apart; accuracy "
                  f"{scores['native clients'][-1]:.4f} (the run says "
                  f"{told['test_set']['accuracy']:.4f}) and {scores['PyTorch'][-1]:.4f}",
                  flush=True)
            if seed == 1:
                with torch.backends.mkldnn.flags(enabled=False):
                    other = in_pytorch(start, x, y, seed, words.rounds)
                print(f"seed 1: PyTorch without oneDNN {distance(other, twin) / moved:.1e} from "
                      "PyTorch", flush=True)
    for who, all_scores in scores.items():
        error = statistics.stdev(all_scores) / len(all_scores) ** 0.5 if words.seeds > 1 else 0
        print(f"{who}: accuracy {statistics.mean(all_scores):.4f} ± {error:.4f}")


if __name__ == "__main__":
    main()
