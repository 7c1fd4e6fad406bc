"""The memory that a program shares for the duration of a call, as numpy arrays."""

from __future__ import annotations

import ctypes
import functools
import mmap
import os
import weakref
from typing import Any

import numpy as np

from ._wire import Parameters, Spec

_MAP_FIXED, _MAP_POPULATE = 0x10, 0x8000  # the same on x86-64 and arm64


@functools.cache
def _libc() -> Any:
    libc = ctypes.CDLL(None, use_errno=True)
    libc.mmap.restype = ctypes.c_void_p
    libc.mmap.argtypes = [ctypes.c_void_p, ctypes.c_size_t, ctypes.c_int, ctypes.c_int,
                          ctypes.c_int, ctypes.c_long]
    libc.munmap.argtypes = [ctypes.c_void_p, ctypes.c_size_t]
    return libc


def _map(address: int | None, size: int, flags: int, descriptor: int) -> int:
    mapped: int = _libc().mmap(address, size, mmap.PROT_READ | mmap.PROT_WRITE, flags,
                               descriptor, 0)
    if mapped == ctypes.c_void_p(-1).value:
        code = ctypes.get_errno()
        raise OSError(code, f"cannot map {size} bytes of shared memory: {os.strerror(code)}")
    return mapped


class Loan:
    """Lends shared memory to a user's function, which may keep the arrays.

    Use it in a with statement, before the call is answered. At its end, arrays that still
    exist become private copies, which neither process changes again.
    """

    def __init__(self, descriptor: int, spec: Spec, *, write_through: bool) -> None:
        """The program sees changes to the arrays only if `write_through` is true."""
        self._descriptor, self._spec, self._shared = descriptor, spec, write_through
        self._size = os.fstat(descriptor).st_size
        flags = mmap.MAP_SHARED | _MAP_POPULATE if write_through else mmap.MAP_PRIVATE
        self._address = _map(None, self._size, flags, descriptor)
        self._buffer: Any = (ctypes.c_char * self._size).from_address(self._address)
        weakref.finalize(self._buffer, _libc().munmap, self._address, self._size).atexit = False

    def tensors(self) -> Parameters:
        """Returns new views of the spec's tensors."""
        return self._spec.split(np.frombuffer(self._buffer, self._spec.dtype, self._spec.elements))

    def __enter__(self) -> Loan:
        return self

    def __exit__(self, *_: object) -> None:
        remaining = weakref.ref(self._buffer)
        self._buffer = None
        if (kept := remaining()) is None:
            return
        # A private mapping at the same address keeps the arrays valid, and writing to one of
        # its pages makes the kernel copy that page.
        if self._shared:
            _map(self._address, self._size, mmap.MAP_PRIVATE | _MAP_FIXED, self._descriptor)
        np.frombuffer(kept, np.uint8)[::mmap.PAGESIZE] += 0
