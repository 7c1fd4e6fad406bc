"""A way to a server that can be cut: what goes over it has to dial again."""

from __future__ import annotations

import contextlib
import socket
import threading


class CutLine:
    """Passes connections at `port` of this machine on to another one. Use it in a
    with statement. With `after`, it cuts itself once that many bytes have gone to the server."""

    def __init__(self, port: int, after: int = 0) -> None:
        self.sent = 0  # bytes that have gone to the server
        self.first_bytes = bytearray()  # Of those, the first few megabytes.
        self._after = after
        self._to = port
        self._listener = socket.create_server(("127.0.0.1", 0))
        self.port = self._listener.getsockname()[1]
        self._lock = threading.Lock()
        self._open: set[socket.socket] = set()

    def __enter__(self) -> CutLine:
        threading.Thread(target=self._accept, daemon=True).start()
        return self

    def __exit__(self, *_: object) -> None:
        self._listener.close()
        self.cut()

    def cut(self) -> None:
        """Breaks all that is open; new connections pass."""
        with self._lock:
            for end in self._open:
                with contextlib.suppress(OSError):
                    end.shutdown(socket.SHUT_RDWR)

    def _accept(self) -> None:
        while True:
            try:
                near, _ = self._listener.accept()
            except OSError:
                return  # __exit__
            try:
                far = socket.create_connection(("127.0.0.1", self._to))
            except OSError:
                near.close()
                continue
            with self._lock:
                self._open |= {near, far}
            for ends in ((near, far, True), (far, near, False)):
                threading.Thread(target=self._pump, args=ends, daemon=True).start()

    def _pump(self, source: socket.socket, sink: socket.socket, counts: bool) -> None:
        with contextlib.suppress(OSError):
            while data := source.recv(1 << 16):
                sink.sendall(data)
                if counts:
                    if len(self.first_bytes) < 4 << 20:
                        self.first_bytes += data
                    self.sent += len(data)
                    if self.sent - len(data) < self._after <= self.sent:
                        self.cut()
        with contextlib.suppress(OSError):
            sink.shutdown(socket.SHUT_RDWR)
        with self._lock:
            self._open.discard(source)
        source.close()
