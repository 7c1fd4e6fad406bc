#!/usr/bin/env python3
"""Makes the exported models that the tests train, and what PyTorch finds of them.

    make.py NAME ...       with the package parley-fl[export], into this folder

They lie in the repository, so that the tests need no PyTorch. picture, sentence, numbers
and forgetful are as Parley 0.2 wrote them, without a record of their loss: keep them so.
"""

import pathlib
import sys

import parley
import torch
from safetensors.torch import save_file
from torch import nn
from torch.nn import functional

HERE = pathlib.Path(__file__).resolve().parent
ROWS = 6


class Sentence(nn.Module):
    """Says for each of five symbols which comes next; some may be hidden."""

    def __init__(self):
        super().__init__()
        self.symbols = nn.Embedding(7, 4)
        self.mix = nn.Linear(4, 4)
        self.say = nn.Linear(4, 7)

    def forward(self, symbols, seen, pace):
        x = self.symbols(symbols) * seen.unsqueeze(-1) + pace.unsqueeze(1)
        return self.say(x + torch.tanh(self.mix(x.cumsum(1))))


def picture():
    model = nn.Sequential(
        nn.Conv2d(1, 4, 3, padding=1), nn.BatchNorm2d(4), nn.ReLU(), nn.MaxPool2d(2),
        nn.Flatten(), nn.Linear(64, 3))
    return model, nn.CrossEntropyLoss(), (torch.randn(ROWS, 1, 8, 8), torch.randint(0, 3, (ROWS,)))


def sentence():
    inputs = {"symbols": torch.randint(0, 7, (ROWS, 5)), "seen": torch.rand(ROWS, 5) < 0.8,
              "pace": torch.randn(ROWS, 4)}
    return Sentence(), lambda said, y: functional.cross_entropy(
        said.flatten(0, 1), y.flatten()), (inputs, torch.randint(0, 7, (ROWS, 5)))


def numbers():
    """Its first layer is frozen."""
    model = nn.Sequential(nn.Linear(3, 4), nn.Tanh(), nn.Linear(4, 1))
    model[0].requires_grad_(False)
    return model, nn.MSELoss(), (torch.randn(ROWS, 3), torch.randn(ROWS, 1))


def forgetful():
    model = nn.Sequential(nn.Linear(2, 50), nn.Dropout(0.5), nn.Linear(50, 2))
    return model, nn.CrossEntropyLoss(), (torch.randn(ROWS, 2), torch.randint(0, 2, (ROWS,)))


def next_token():
    """Position t predicts target t + 1, with class weights and padding. All sizes are 4."""
    weights = torch.tensor([1.0, 2.0, 0.5, 8.0])
    x, y = torch.randint(0, 4, (2, ROWS, 4))
    y[0], y[1, 2:], y[2, :2] = -100, -100, -100
    return nn.Embedding(4, 4), lambda said, y: functional.cross_entropy(
        said[:, :-1].transpose(1, 2), y[:, 1:], weights), (x, y)


def binary():
    return nn.Linear(3, 1), lambda said, y: functional.binary_cross_entropy_with_logits(
        said[:, 0], y), (torch.randn(ROWS, 3), torch.randint(0, 2, (ROWS,)).float())


def centred():
    model = nn.Sequential(nn.Linear(3, 4), nn.BatchNorm1d(4), nn.ReLU(), nn.Linear(4, 2))
    return model, nn.CrossEntropyLoss(), (torch.randn(ROWS, 3), torch.randint(0, 2, (ROWS,)))


def main():
    for make in (globals()[name] for name in sys.argv[1:]):
        torch.manual_seed(5)
        model, loss, (x, y) = make()
        name = make.__name__
        parley.export_model(model, loss, (x, y), HERE / f"{name}.onnx")
        inputs = x if isinstance(x, dict) else {"x": x}
        found = {k: v.float() for k, v in inputs.items()} | {"y": y.float()}
        if name != "forgetful":  # which depends on what is drawn
            model.eval()
            with torch.no_grad():
                said = model(**x) if isinstance(x, dict) else model(x)
                found["evaluated"] = loss(said, y)
                found["output"] = said
            model.train()  # which changes the buffers
            error = loss(model(**x) if isinstance(x, dict) else model(x), y)
            error.backward()
            found["loss"] = error.detach()
            found |= {f"gradient:{k}": p.grad for k, p in model.named_parameters()
                      if p.requires_grad}
            found |= {f"new:{k}": b.float() for k, b in model.named_buffers()}
        save_file({k: v.contiguous() for k, v in found.items()}, HERE / f"{name}.safetensors")
        print(name, (HERE / f"{name}.onnx").stat().st_size, "bytes")


if __name__ == "__main__":
    main()
