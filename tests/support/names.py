"""Names that the system's resolver knows and DNS does not, as with mDNS, and a
company's proxy that lets nothing through: for programs that tests start."""

from __future__ import annotations

import os
import pathlib
import socket
import threading

from preload import preloading


def environment(folder: pathlib.Path, *names: str, **variables: str) -> dict[str, str]:
    """In which these names stand for this machine. By Debian's libnss-wrapper."""
    hosts = folder / "hosts"
    # One line: else 127.0.0.1 itself resolves to as many equal addresses as there are lines, and
    # gRPC 1.51 may then take a second to tell that a connection failed.
    hosts.write_text(f"127.0.0.1 {' '.join(names)}\n")
    return {**os.environ, **variables,
            "NSS_WRAPPER_HOSTS": str(hosts), "NSS_WRAPPER_DISABLE_DEEPBIND": "1",
            # nss_wrapper itself leaks.
            **preloading("libnss_wrapper.so", "detect_leaks=0")}


class RefusingProxy:
    """At `url`. Use it in a with statement."""

    def __init__(self) -> None:
        self._socket = socket.create_server(("127.0.0.1", 0))
        self.url = f"http://127.0.0.1:{self._socket.getsockname()[1]}"
        self._thread = threading.Thread(target=self._refuse)

    def _refuse(self) -> None:
        while True:
            connection, _ = self._socket.accept()
            with connection:
                if not connection.recv(4096):
                    return  # from __exit__
                connection.sendall(b"HTTP/1.1 403 Forbidden\r\n\r\n")

    def __enter__(self) -> RefusingProxy:
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        with socket.create_connection(self._socket.getsockname()):
            pass
        self._thread.join()
        self._socket.close()
