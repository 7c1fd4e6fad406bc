"""Devices that check in over TLS at a fixed rate, and leave whatever the answer is.

A gRPC client needs more CPU time for a connection than the coordinator does, so these speak
HTTP/2 (RFC 9113) themselves. Each check-in has a new connection and a new certificate.
"""

from __future__ import annotations

import concurrent.futures
import pathlib
import socket
import ssl
import struct
import time

PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
DATA, HEADERS, SETTINGS = 0, 1, 4
SESSION = "Coordinator/Session"
REQUEST = {":method": "POST", ":scheme": "https", ":path": "",
           ":authority": "127.0.0.1", "content-type": "application/grpc", "te": "trailers"}
# The list is as long as that of parley-client.
FEATURES = ["check_in", *(f"an.option.of.a_run_file.{i}" for i in range(60))]


def field(number: int, value: bytes) -> bytes:
    """Encodes a length-delimited field of protobuf, with a length of four bytes."""
    length = bytes(len(value) >> 7 * i & 127 | (i < 3) << 7 for i in range(4))
    return bytes([number << 3 | 2]) + length + value


def frame(kind: int, flags: int, stream: int, payload: bytes) -> bytes:
    return len(payload).to_bytes(3, "big") + struct.pack(">BBI", kind, flags, stream) + payload


def call(port: int, context: ssl.SSLContext, method: str, message: bytes,
         server_name: str | None = None) -> bytes:
    """Returns the beginning of the first reply, on a new connection."""
    headers = b"".join(bytes([0, len(key)]) + key.encode() + bytes([len(value)]) + value.encode()
                       for key, value in {**REQUEST, ":path": f"/parley.v1.{method}"}.items())
    request = PREFACE + frame(SETTINGS, 0, 0, b"") + frame(HEADERS, 4, 1, headers) + frame(
        DATA, int(method != SESSION), 1, struct.pack(">BI", 0, len(message)) + message)
    with socket.create_connection(("127.0.0.1", port), 20) as plain:
        plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        with (context.wrap_socket(plain, server_hostname=server_name) as tls,
              tls.makefile("rb") as reply):
            tls.sendall(request)
            while True:
                head = reply.read(9)
                payload = reply.read(int.from_bytes(head[:3], "big"))
                if head[3] == DATA:
                    return payload


def check_in(port: int, name: str, context: ssl.SSLContext) -> float:
    """Returns the seconds until the coordinator's answer to a Register (coordinator.proto)."""
    begun = time.monotonic()
    message = field(3, b"\x08\x01" + field(2, name.encode()) + b"\x19" + struct.pack("<Q", 1)
                    + field(5, b"\x01\x02\x03") + field(7, b"\x01\x02")
                    + b"".join(field(6, feature.encode()) for feature in FEATURES))
    reply = call(port, context, SESSION, message)
    assert b"next round" in reply, reply
    return time.monotonic() - begun


def credentials_of(certificate: pathlib.Path, key: pathlib.Path) -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    context.set_alpn_protocols(["h2"])
    context.load_cert_chain(certificate, key)
    return context


def check_in_all(port: int, devices: dict[str, ssl.SSLContext], rate: float) -> list[float]:
    """Returns the sorted times until the answers. Raises if any device gets none."""
    with concurrent.futures.ThreadPoolExecutor(50) as pool:
        begun, answers = time.monotonic(), []
        for i, (name, context) in enumerate(devices.items()):
            time.sleep(max(0, begun + i / rate - time.monotonic()))
            answers.append(pool.submit(check_in, port, name, context))
        return sorted(answer.result() for answer in answers)
