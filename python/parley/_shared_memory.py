"""The memory that a program shares for the duration of a call, as numpy arrays."""

from __future__ import annotations

import ctypes
import functools
import mmap
import os
import threading
import weakref
from typing import Any

import numpy as np

from ._wire import Parameters, Spec

_MAP_FIXED, _MAP_POPULATE, _MADV_POPULATE_WRITE = 0x10, 0x8000, 23  # on x86-64 and arm64

_lock = threading.RLock()
_loans: set[Loan] = set()  # those whose arrays still show the shared memory


@functools.cache
def _libc() -> Any:
    libc = ctypes.CDLL(None, use_errno=True)
    libc.mmap.restype = ctypes.c_void_p
    libc.mmap.argtypes = [ctypes.c_void_p, ctypes.c_size_t, ctypes.c_int, ctypes.c_int,
                          ctypes.c_int, ctypes.c_long]
    libc.munmap.argtypes = [ctypes.c_void_p, ctypes.c_size_t]
    libc.madvise.argtypes = [ctypes.c_void_p, ctypes.c_size_t, ctypes.c_int]
    return libc


def _map(address: int | None, size: int, flags: int, descriptor: int) -> int:
    mapped: int = _libc().mmap(address, size, mmap.PROT_READ | mmap.PROT_WRITE, flags,
                               descriptor, 0)
    if mapped == ctypes.c_void_p(-1).value:
        code = ctypes.get_errno()
        raise OSError(code, f"cannot map {size} bytes of shared memory: {os.strerror(code)}")
    return mapped


class Loan:
    """Lends shared memory to a user's function, which may keep the arrays or fork.

    Use it in a with statement, before the call is answered. At its end, and before a fork,
    arrays that still exist become private copies, which no other process changes.

    Attributes:
        write_through: Whether the program sees changes to the arrays. A fork ends that.
    """

    def __init__(self, descriptor: int, spec: Spec, *, write_through: bool) -> None:
        self._descriptor, self._spec, self.write_through = descriptor, spec, write_through
        self._size = os.fstat(descriptor).st_size
        flags = mmap.MAP_SHARED | _MAP_POPULATE if write_through else mmap.MAP_PRIVATE
        self._address = _map(None, self._size, flags, descriptor)
        self._buffer: Any = (ctypes.c_char * self._size).from_address(self._address)
        weakref.finalize(self._buffer, _libc().munmap, self._address, self._size).atexit = False

    def tensors(self) -> Parameters:
        """Returns new views of the spec's tensors."""
        return self._spec.split(np.frombuffer(self._buffer, self._spec.dtype, self._spec.elements))

    def __enter__(self) -> Loan:
        with _lock:
            _loans.add(self)
        return self

    def __exit__(self, *_: object) -> None:
        with _lock:
            remaining = weakref.ref(self._buffer)
            self._buffer = None
            if self in _loans and (kept := remaining()) is not None:
                self._make_private(kept)
            _loans.discard(self)

    def _make_private(self, buffer: Any) -> None:
        # A private mapping at the same address keeps the arrays valid, and writing to one of
        # its pages makes the kernel copy that page.
        if self.write_through:
            self.write_through = False
            _map(self._address, self._size, mmap.MAP_PRIVATE | _MAP_FIXED, self._descriptor)
        if _libc().madvise(self._address, self._size, _MADV_POPULATE_WRITE):  # before Linux 5.14
            np.frombuffer(buffer, np.uint8)[::mmap.PAGESIZE] += 0


def store(descriptor: int, spec: Spec, tensors: Parameters) -> None:
    """Writes some of the spec's tensors into the shared memory."""
    if not tensors:
        return
    with _lock, Loan(descriptor, spec, write_through=True) as loan:  # No thread forks meanwhile.
        shared = loan.tensors()
        for name, values in tensors.items():
            shared[name][...] = values
        del shared


def _before_fork() -> None:
    _lock.acquire()
    while _loans:
        loan = _loans.pop()
        loan._make_private(loan._buffer)


if hasattr(os, "register_at_fork"):
    os.register_at_fork(before=_before_fork, after_in_parent=_lock.release,
                        after_in_child=_lock.release)
