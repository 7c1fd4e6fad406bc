"""Channels to a coordinator, with the settings of common/rpc/channel.cc."""

from __future__ import annotations

import logging
import os
import pathlib
import re
from dataclasses import dataclass
from os import PathLike
from typing import Any, Protocol, Union

from ._proxy import goes_by_proxy, is_loopback, proxy_hint, proxy_url
from ._version import VERSION
from ._wire import MAX_CHUNK_BYTES, MAX_SERVER_MESSAGE_BYTES, PROTOCOL_VERSION

# gRPC's own handlers of a fork break connections that are in use, and processes that
# never use gRPC, as those of a DataLoader and of run(), need none.
os.environ.setdefault("GRPC_ENABLE_FORK_SUPPORT", "0")
# Its own way to look up names asks DNS alone. The system's knows those of mDNS, too.
os.environ.setdefault("GRPC_DNS_RESOLVER", "native")
# gRPC itself is imported only where it is used: a client behind parley-client does without.

Path = Union[str, "PathLike[str]"]


class Refused(RuntimeError):
    """The client is incompatible with the run, or the coordinator rejected it."""


class Dismissed(Refused):
    """The coordinator ended the session, and the client only repeats its reason."""


class Mismatch(ValueError):
    """A site's frozen weights, columns or classes are not the run's. Waiting would not help."""


class Unreachable(ConnectionError):
    """No coordinator responds at the given address."""


@dataclass(frozen=True)
class Tls:
    """Paths of the PEM files for a TLS connection.

    Attributes:
        ca: Certificate of the authority that signed the coordinator's certificate.
        cert: This program's certificate, if the coordinator requires one. A client's name must
            match the name in its certificate.
        key: Private key of `cert`, without a passphrase.
    """

    ca: Path
    cert: Path | None = None
    key: Path | None = None

    def credentials(self) -> Any:
        """Read the files and return gRPC channel credentials."""
        import grpc
        return grpc.ssl_channel_credentials(*self._read())

    def _read(self) -> tuple[bytes, bytes | None, bytes | None]:
        import ssl
        if (self.cert is None) != (self.key is None):
            raise ValueError("parley.Tls: cert and key must be given together")
        if self.cert is not None and self.key is not None:
            # gRPC would say no more than that the connection failed.
            try:
                ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT).load_cert_chain(
                    self.cert, self.key, password="")
            except ssl.SSLError as error:
                raise ValueError(f"cannot load certificate {self.cert} with key {self.key} (the "
                                 f"key must match and have no passphrase): {error}") from error
        return (
            pathlib.Path(self.ca).read_bytes(),
            None if self.key is None else pathlib.Path(self.key).read_bytes(),
            None if self.cert is None else pathlib.Path(self.cert).read_bytes())


def check_address(address: str, tls: Tls | None, insecure: bool) -> None:
    """ValueError: unencrypted where that was not asked for."""
    if tls is None and not insecure and not is_loopback(address):
        raise ValueError(f"refusing unencrypted transport to {address}, which is not a loopback "
                         "address; pass tls=parley.Tls(...), or insecure=True to allow it")


def _unsupported_key_of(address: str) -> str:
    """Return the type of the server's key if BoringSSL cannot use it, or an empty string."""
    import socket
    import ssl
    host, _, port = address.rpartition(":")
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE  # Nothing is sent.
    try:
        with socket.create_connection((host.strip("[]"), int(port)), timeout=2) as plain:
            with context.wrap_socket(plain) as secured:
                certificate = secured.getpeercert(binary_form=True) or b""
    except (OSError, ValueError):
        return ""
    # These are the DER encodings of the keys' algorithms.
    kinds = {"Ed25519": "302a300506032b6570", "P-521": "2a8648ce3d020106052b81040023"}
    return next((kind for kind, der in kinds.items() if bytes.fromhex(der) in certificate), "")


def connection_hint(address: str, error: str) -> str:
    """Return advice to append to gRPC's text for a failed connection, or an empty string."""
    if "NO_COMMON_SIGNATURE_ALGORITHMS" in (error or ""):  # This comes from BoringSSL.
        return ("; the grpcio of PyPI supports neither P-521 nor Ed25519 keys, so request a "
                "certificate for a new key with `parley certs request NAME --key NEW.key`")
    if (re.search("failed to connect.*(Socket closed|handshake)", error or "", re.I)
            and not goes_by_proxy(address) and (kind := _unsupported_key_of(address))):
        return (f"; the coordinator's key is of type {kind}, which the grpcio of PyPI does not "
                "support, so ask its operator to use P-256, P-384 or RSA")
    return proxy_hint(address, error)


class KeyFiles(Protocol):
    """Files from which gRPC credentials are read: a Tls or a Kit."""

    def credentials(self) -> Any: ...


class Keys:
    """A Tls's credentials over time: renewed files are taken up at the next dial. Whoever
    renews them may be half done; what they were before holds until then."""

    def __init__(self, tls: KeyFiles | None) -> None:
        self._tls = tls
        self._credentials: Any = None

    def now(self) -> Any:
        """None: without TLS. Errors are those of the files, where they never were in order."""
        if self._tls is None:
            return None
        try:
            self._credentials = self._tls.credentials()
        except (OSError, ValueError) as error:
            if self._credentials is None:
                raise
            logging.getLogger("parley").warning(
                "cannot reload the TLS files: %s; continuing with the previously loaded "
                "certificates", error)
        return self._credentials


def dial(address: str, credentials: Any) -> Any:
    """A channel with a connection of its own, encrypted if there are credentials. Nothing is
    sent yet."""
    import grpc
    options = [
        ("grpc.primary_user_agent", f"parley/{VERSION} parley-protocol/{PROTOCOL_VERSION}"),
        ("grpc.keepalive_time_ms", 30000),
        ("grpc.keepalive_timeout_ms", 10000),
        ("grpc.keepalive_permit_without_calls", 1),
        ("grpc.http2.max_pings_without_data", 0),
        ("grpc.max_receive_message_length", MAX_SERVER_MESSAGE_BYTES),
        ("grpc.max_send_message_length", MAX_CHUNK_BYTES + (64 << 10)),
        ("grpc.use_local_subchannel_pool", 1),
        ("grpc.enable_retries", 0),  # the session's business
        ("grpc.service_config_disable_resolution", 1),
        ("grpc.min_reconnect_backoff_ms", 10000),
    ]
    if goes_by_proxy(address):
        options.append(("grpc.http_proxy", proxy_url()))
    else:
        options.append(("grpc.enable_http_proxy", 0))
    if credentials is None:
        return grpc.insecure_channel(address, options)
    return grpc.secure_channel(address, credentials, options)


class Calls:
    """The calls of the two services, over one channel."""

    def __init__(self, channel: Any) -> None:
        from . import _proto as p

        def call(kind: str, path: str, request: Any, reply: Any) -> Any:
            return getattr(channel, kind)(f"/parley.v1.{path}", request.SerializeToString,
                                          reply.FromString)

        self.channel = channel
        self.session = call("stream_stream", "Coordinator/Session", p.ClientMessage,
                            p.ServerMessage)
        self.download = call("unary_stream", "Coordinator/Download", p.DownloadRequest, p.Chunk)
        self.upload = call("stream_unary", "Coordinator/Upload", p.Chunk, p.UploadReply)
        self.greet = call("unary_unary", "Admin/Greet", p.GreetRequest, p.GreetReply)
        self.get_status = call("unary_unary", "Admin/GetStatus", p.StatusRequest, p.RunStatus)
        self.watch = call("unary_stream", "Admin/Watch", p.StatusRequest, p.RunStatus)
        self.stop = call("unary_unary", "Admin/Stop", p.StopRequest, p.StopReply)
        self.remove = call("unary_unary", "Admin/Remove", p.RemoveRequest, p.RemoveReply)
        self.submit = call("unary_unary", "Admin/Submit", p.SubmitRequest, p.SubmitReply)
        self.list_runs = call("unary_unary", "Admin/ListRuns", p.ListRunsRequest, p.ListRunsReply)
        self.read_file = call("unary_stream", "Admin/ReadFile", p.ReadFileRequest, p.FileBytes)
