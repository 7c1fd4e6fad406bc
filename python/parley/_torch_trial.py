"""Checks that privacy.dp gives each trainable parameter the gradient that plain training would."""

from __future__ import annotations

import logging
from collections.abc import Callable, Iterable, Mapping
from typing import Any

import torch

from ._seeds import seeded
from ._torch_gradients import UnitBatch, UnitGradients, stack
from ._torch_layers import LayerGradients
from ._torch_modes import in_mode
from ._torch_reach import hook_tables
from ._torch_state import listed


def check_hooks(model: torch.nn.Module) -> None:
    """Raises ValueError if a trainable parameter has a gradient hook. A hook that masks a
    gradient could not mask the noise, and one that takes a step would mix the rows."""
    if hooked := [name for name, p in model.named_parameters()
                  if p.requires_grad and any(hook_tables(p))]:
        raise ValueError(
            "with privacy.dp, parley-client adds noise to the gradient and takes the steps, so "
            f"gradient hooks cannot apply, but these parameters have some: {listed(hooked)}. "
            "Remove the hooks. To keep a part of a parameter fixed, mask it in forward()")


def check_reach(gradients: UnitGradients, names: Iterable[str], batches: Iterable[Any]) -> None:
    """Raises ValueError if no batch gives some parameter a gradient, and warns of gradients that
    are always 0. `names` are those of the parameters of `gradients`."""
    names = list(names)
    unreached, zero = set(names), set(names)
    for batch in batches:
        try:
            found = gradients.backward(batch)
        except Exception:  # Training skips such a unit too.
            continue
        reached = {name: one for name, one in zip(names, found) if one is not None}
        unreached -= set(reached)
        zero -= {name for name, one in reached.items() if one.any()}
        if not zero:
            return
    if unreached:
        raise ValueError(
            "privacy.dp would train these parameters on noise alone, because the loss does not "
            f"reach them: {listed(sorted(unreached))}. Freeze them with requires_grad_(False), or "
            "look for detach(), no_grad() or a re-entrant checkpoint whose inputs need no "
            "gradient. If only rare rows use them, add 0 * parameter.sum() to the loss")
    logging.getLogger("parley").warning(
        "the gradient of these parameters was 0 for every row that was tried, so this site may "
        "send only noise for them; freeze them unless other rows train them: %s",
        listed(sorted(zero)))


def fill_zeros(parameters: Mapping[str, torch.Tensor]) -> None:
    """Randomizes parameters that are all 0, as LoRA's are, and so hide the gradients of others."""
    with torch.no_grad():
        for parameter in parameters.values():
            if not parameter.any():
                parameter.normal_(0, 0.1)


def can_vectorize(model: torch.nn.Module, gradients: UnitGradients, batch: Any) -> bool:
    """Returns whether torch.func finds the gradients that autograd does. For example, it misses
    a parameter that the model or the loss holds in a list or a closure. Raises an exception
    if torch.func cannot run the model."""
    if any(any(module._get_backward_hooks()) or module._get_backward_pre_hooks()
           for module in model.modules()):
        return False

    def both() -> list[tuple[torch.Tensor, torch.Tensor]]:
        with seeded(0):
            plain = gradients.of_one(batch)
        with seeded(0):
            return list(zip(plain, gradients.of_alike([UnitBatch(batch)])))

    if _agree(pairs := both()):
        return True
    if any(plain.any() and not other.any() for plain, other in pairs):
        return False
    with in_mode(model, training=False):  # Their dropout may differ despite the same seed.
        return _agree(both())


def can_use_layers(model: torch.nn.Module, gradients: UnitGradients,
                   trace: Callable[[], LayerGradients], unit: UnitBatch) -> bool:
    """Returns whether the layers give the gradients that autograd does, or raises their error."""
    trace()  # In training, the model may do more.
    with in_mode(model, training=False):  # without dropout
        layers = trace()
        return layers.takes(unit) and _agree(
            zip(layers.of_stacked(stack([unit])), gradients.of_one(unit.batch)))


def _agree(pairs: Iterable[tuple[torch.Tensor, torch.Tensor]]) -> bool:
    """Allows for rounding to 16 bits, and for gradients that consist of rounding errors."""
    norms = [(float(a.abs().float().norm()), float((a - b).abs().float().norm())) for a, b in pairs]
    largest = max(norm for norm, _ in norms)
    return all(error <= 0.03 * norm + 1e-5 * largest for norm, error in norms)
