"""Tells whether a forked process could deadlock or fail in a framework that this one has used."""

from __future__ import annotations

import sys
from collections.abc import Callable
from typing import Any

# Each framework's module, and a test of whether it has started threads or a device.
_FRAMEWORKS: dict[str, tuple[str, Callable[[Any], object]]] = {
    "JAX": ("jax._src.xla_bridge", lambda module: module._backends),
    "TensorFlow": ("tensorflow.python.eager.context",
                   lambda module: module.context_safe() and module.context_safe()._initialized),
    "CUDA": ("torch.cuda", lambda module: module.is_initialized()),
    "CuPy": ("cupy", lambda module: True),
}


def prevents_fork() -> str:
    """Returns the name of a framework that does not survive a fork now, or ""."""
    for name, (module, has_started) in _FRAMEWORKS.items():
        try:
            if module in sys.modules and has_started(sys.modules[module]):
                return name
        except AttributeError:  # This release of the framework cannot tell.
            return name
    return ""
