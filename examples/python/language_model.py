"""Trains a small character-level transformer in an ordinary PyTorch loop, as one of several sites.

    parley run examples/python/language_model.textproto --clients 2 -- \\
        python3 examples/python/language_model.py TEXT_FILE
"""

from __future__ import annotations

import pathlib
import sys

import torch
from torch import nn

import parley

CHARACTERS, CONTEXT = 128, 64


class Transformer(nn.Module):  # type: ignore[misc]
    def __init__(self, width: int = 64, layers: int = 2) -> None:
        super().__init__()
        self.embedding = nn.Embedding(CHARACTERS, width)
        self.blocks = nn.ModuleList(
            nn.TransformerEncoderLayer(width, 4, 4 * width, dropout=0, activation="gelu",
                                       batch_first=True, norm_first=True, bias=False)
            for _ in range(layers))
        self.head = nn.Linear(width, CHARACTERS, bias=False)
        angles = torch.arange(CONTEXT)[:, None] * torch.logspace(0, -2, width // 2)
        self.register_buffer("positions", torch.cat([angles.sin(), angles.cos()], 1),
                             persistent=False)

    def forward(self, text: torch.Tensor) -> torch.Tensor:
        """Returns the mean loss of predicting each character from those before it."""
        x = self.embedding(text[:, :-1]) + self.positions
        future = torch.ones(CONTEXT, CONTEXT, dtype=torch.bool, device=x.device).triu(1)
        for block in self.blocks:
            x = block(x, future, is_causal=True)
        scores = self.head(nn.functional.layer_norm(x, x.shape[-1:]))
        return nn.functional.cross_entropy(scores.flatten(0, 1), text[:, 1:].flatten())


def read(path: str) -> tuple[torch.Tensor, torch.Tensor]:
    """Returns the training text, and the last tenth as a batch for validation."""
    text = torch.tensor(list(pathlib.Path(path).read_bytes())) % CHARACTERS
    cut = len(text) * 9 // 10
    return text[:cut], text[cut:].unfold(0, CONTEXT + 1, CONTEXT)


def batch_of(text: torch.Tensor, seed: int, size: int = 8) -> torch.Tensor:
    windows = text.unfold(0, CONTEXT + 1, 1)
    generator = torch.Generator().manual_seed(seed)
    return windows[torch.randint(len(windows), (size,), generator=generator)]


def main() -> None:
    text, validation = read(sys.argv[1])
    torch.manual_seed(0)
    model = Transformer()
    optimizer = torch.optim.AdamW(model.parameters(), lr=3e-3)
    site = parley.torch.Site(model, optimizer)
    own = text.chunk(site.parts)[site.part]
    while not site.finished:
        batch = batch_of(own, site.step)
        loss = model(batch)
        loss.backward()
        site.record(loss=loss, tokens=batch[:, 1:].numel())
        optimizer.step()
        optimizer.zero_grad()
    with torch.no_grad():
        print(f"validation loss {model(validation[:256]):.3f}")


if __name__ == "__main__":
    main()
