"""Tells whether a forked process could deadlock or fail in a framework that this one has used."""

from __future__ import annotations

import os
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


def fork_loses_cuda() -> bool:
    """Returns whether a forked process could not use CUDA, as after torch.cuda.is_available().

    PyTorch tells that only in the forked process itself.
    """
    torch = sys.modules.get("torch")
    if torch is None or not torch.backends.cuda.is_built():
        return False
    child = os.fork()
    if child == 0:
        try:
            os._exit(int(torch.cuda._is_in_bad_fork()))
        finally:
            os._exit(1)
    return os.waitpid(child, 0)[1] != 0
