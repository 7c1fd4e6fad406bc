"""DiLoCo, its streaming form and NoLoCo as plain PyTorch loops that use no code of Parley.

Each worker is a pair of a model and a function that takes its step number t, from 0.
"""

import json
import subprocess

import torch
from torch.nn.utils import parameters_to_vector


def vector(model):
    return parameters_to_vector(model.parameters()).detach().float()


def assign(model, values):
    parameters = list(model.parameters())
    for parameter, part in zip(parameters, values.split([p.numel() for p in parameters])):
        parameter.detach().copy_(part.view_as(parameter))


def cuts(model, fragments):
    """Each fragment ends with the last whole row within its share of the elements."""
    lengths = [p.numel() // len(p) for p in model.parameters() for _ in range(len(p))]
    ends = torch.tensor([0, *lengths]).cumsum(0)
    return [int(ends[ends <= ends[-1] * k // fragments].max()) for k in range(fragments + 1)]


def diloco(workers, rounds, steps, fragments=1, delay=0, keep=0.0, weights=None):
    """Douillard et al., arXiv 2311.08105 and 2501.18512, with torchft's timing of the delay."""
    first = workers[0][0]
    shared, edges, dtype = vector(first), cuts(first, fragments), next(first.parameters()).dtype
    parts = [shared[a:b] for a, b in zip(edges, edges[1:])]
    outer = [torch.optim.SGD([part], lr=0.7, momentum=0.9, nesterov=True) for part in parts]
    weights = weights or [1] * len(workers)
    for t in range(rounds * steps):
        k = t // steps % fragments
        span = slice(edges[k], edges[k + 1])
        for _, step in workers:
            step(t)
        if t % steps + 1 == steps - delay:
            parts[k].grad = sum(weight * (parts[k].to(dtype) - vector(model)[span])
                                for weight, (model, _) in zip(weights, workers)) / sum(weights)
        if t % steps + 1 == steps:
            outer[k].step()
            for model, _ in workers:
                own = vector(model)
                own[span] = keep * own[span] + (1 - keep) * parts[k]
                assign(model, own)
    return shared


def partners_of(bin_dir, peers):
    """Returns the pairs that a run with the default seed draws in its first four rounds."""
    matrices = json.loads(subprocess.check_output(
        [f"{bin_dir}/parley", "topology", "random_matching", "--peers", str(peers), "--json"]))["w"]
    return [[a + b - own for own, ((a, _), (b, _)) in enumerate(rows)] for rows in matrices]


def noloco(workers, partners, steps):
    """Kolehmainen et al., arXiv 2506.10911, as in their code. `partners` has each worker's
    partner for each round. Returns the mean of the final models."""
    slow = torch.stack([vector(model) for model, _ in workers])
    momentum = torch.zeros_like(slow)
    for number, partner in enumerate(partners):
        for own, (model, step) in zip(slow, workers):
            assign(model, own)
            for t in range(number * steps, (number + 1) * steps):
                step(t)
        fast = torch.stack([vector(model) for model, _ in workers])
        momentum = 0.5 * momentum + 0.7 * ((fast + fast[partner]) / 2 - slow)
        slow = slow + momentum
    return slow.mean(0)
