"""Ports for programs whose address must be known before they start."""

from __future__ import annotations

import atexit
import socket


def reserve_port() -> int:
    """Returns a port of loopback that stays reserved until this process ends.

    The port is bound, so the kernel gives it to nobody else. It does not listen, so connections
    are refused until a server binds it with SO_REUSEADDR, as Parley's programs do.
    """
    holder = socket.socket()
    atexit.register(holder.close)
    holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    holder.bind(("127.0.0.1", 0))
    return int(holder.getsockname()[1])
