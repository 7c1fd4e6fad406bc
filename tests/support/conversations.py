"""What clients and a coordinator say to each other: its files, and how to say it again.

A line is a message in protobuf text format, or nothing where a side has said all:

    client-0001 Session > register { name: "client-0001" ... }
    client-0001 Session < registered { ... }

It begins with the client and the call, and `>` comes from who dialled. Lines stand in the
order in which a relay between the two saw them: who said one may have known what is above.
The last one is the beginning of the SHA-256 of the model that came of it.
"""

from __future__ import annotations

import concurrent.futures
import hashlib
import itertools
import json
import pathlib
import queue
import sys
import threading
import time
from collections.abc import Callable, Iterable, Iterator
from typing import Any, NamedTuple

import grpc
from google.protobuf import text_format
from google.protobuf.message import Message

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / "tests" / "conformance"))
from conformance_test import make_stubs  # noqa: E402
from folders import TestFolder  # noqa: E402

_STUBS = TestFolder()
make_stubs(ROOT / "proto", _STUBS.name, "admin", "peer")
sys.path.insert(0, _STUBS.name)
from parley.v1 import admin_pb2, coordinator_pb2 as pb, peer_pb2  # noqa: E402

# By call: its service, what who dialled says, and what is answered.
CALLS: dict[str, tuple[str, Any, Any]] = {
    "Session": ("Coordinator", pb.ClientMessage, pb.ServerMessage),
    "Download": ("Coordinator", pb.DownloadRequest, pb.Chunk),
    "Upload": ("Coordinator", pb.Chunk, pb.UploadReply),
    "Exchange": ("Peer", peer_pb2.PeerMessage, peer_pb2.PeerMessage),
    "ReadFile": ("Admin", admin_pb2.ReadFileRequest, admin_pb2.FileBytes),
}
# What comes by the clock, or is for people. Reports of gossip are sent as many
# together as there are.
PASSING = {"heartbeat", "progress", "notice", "peer_reports", "reports_taken"}
PATIENCE = 60  # seconds, for what comes at once


class Line(NamedTuple):
    who: str
    call: str
    side: str  # ">" or "<"
    message: Any  # None: that side has said all

    def __str__(self) -> str:
        text = "" if self.message is None else text_format.MessageToString(
            self.message, as_one_line=True, use_short_repeated_primitives=True) or "{}"
        return f"{self.who} {self.call} {self.side} {text}".rstrip()


class Conversation(NamedTuple):
    lines: list[Line]
    model: str

    def __str__(self) -> str:
        return "\n".join([*map(str, self.lines), self.model, ""])

    def by_client(self) -> dict[str, list[Line]]:
        clients: dict[str, list[Line]] = {}
        for line in self.lines:
            clients.setdefault(line.who, []).append(line)
        return clients


def hash_model(path: pathlib.Path) -> str:
    """As 0.1 wrote it, without what the file says of the model."""
    data = path.read_bytes()
    end = 8 + int.from_bytes(data[:8], "little")
    header = json.loads(data[8:end])
    header.pop("__metadata__", None)
    text = json.dumps(header, separators=(",", ":")).encode()
    text += b" " * (-len(text) % 8)
    plain = len(text).to_bytes(8, "little") + text + data[end:]
    return hashlib.sha256(plain).hexdigest()[:16]


def read_conversation(path: pathlib.Path) -> Conversation:
    lines = []
    *text_lines, model = path.read_text().splitlines()
    for line in text_lines:
        who, call, side, *text = line.split(" ", 3)
        message = CALLS[call][1 if side == ">" else 2]() if text else None
        if text and text != ["{}"]:
            text_format.Parse(text[0], message)
        lines.append(Line(who, call, side, message))
    return Conversation(lines, model)


def passes(message: Message | None) -> bool:
    """Whether it may be there or not."""
    return isinstance(message, (pb.ClientMessage, pb.ServerMessage)) and \
        message.WhichOneof("kind") in PASSING


def lane(message: Message) -> tuple[str, ...]:
    """Messages keep their order only within a lane. A peer's control messages overtake the model
    that it is sending, and it confirms its neighbour's model whenever that has arrived."""
    kind = message.WhichOneof("kind") if isinstance(message, peer_pb2.PeerMessage) else None
    if kind in ("begin", "chunk", "end"):
        return ("payload",)
    return ("received",) if kind == "received" else ()


def speaker(first: Any) -> str:
    """Who dialled, by what it says first."""
    if isinstance(first, pb.ClientMessage):
        return str(first.register.name)
    if isinstance(first, pb.DownloadRequest):
        return str(first.task.client)
    if isinstance(first, pb.Chunk):
        return str(first.header.task.client)
    if isinstance(first, admin_pb2.ReadFileRequest):
        return "client-0001"  # The request has no name, so such a run has only this client.
    return str(first.hello.name)


def data_of(run_file: pathlib.Path, client: int) -> str:
    """Returns a client's --data: a part of the run's data, or else a CSV file of the release."""
    if "train {" in run_file.read_text():
        return f"part:{client}"
    return f"csv:{run_file.parents[1] / ('south.csv', 'west.csv')[client]},target=sick"


class Service(grpc.GenericRpcHandler):  # type: ignore[misc]
    """Serves all calls on a free port of loopback, each by `answer`, which is given the call,
    its first message and those that follow. Use it in a with statement."""

    Answer = Callable[[str, Any, Iterator[Any]], Iterable[Any]]

    def __init__(self, answer: Answer) -> None:
        self._answer = answer
        self._server = grpc.server(concurrent.futures.ThreadPoolExecutor(32), handlers=[self])
        self.address = f"127.0.0.1:{self._server.add_insecure_port('127.0.0.1:0')}"
        self._server.start()

    def __enter__(self) -> Service:
        return self

    def __exit__(self, *_: object) -> None:
        self._server.stop(None).wait()

    def service(self, details: Any) -> Any:
        call = details.method.rpartition("/")[2]

        def answer(requests: Iterator[Any], context: Any) -> Iterator[Any]:
            try:
                yield from self._answer(call, next(requests), requests)
            except grpc.RpcError as error:  # of a call that was passed on
                context.abort(error.code(), error.details())

        return grpc.stream_stream_rpc_method_handler(
            answer, CALLS[call][1].FromString, CALLS[call][2].SerializeToString)


def dial(channel: Any, call: str, requests: Iterable[Any]) -> Any:
    """The answers. To gRPC a single message is a stream of one."""
    service, request, answer = CALLS[call]
    return channel.stream_stream(f"/parley.v1.{service}/{call}", request.SerializeToString,
                                 answer.FromString)(iter(requests))


class Script:
    """Says one side of a conversation again, `ours`, to real programs, and hears the other.
    What a program says goes to `check`, with the line that was said then; `amend` gives our
    messages what is another now. Use it in a with statement."""

    def __init__(self, ours: str, check: Callable[[Line, Any], None],
                 amend: Callable[[Line], None] = lambda line: None) -> None:
        self._ours, self._check, self._amend = ours, check, amend
        self._mutex = threading.Lock()
        self._queues: dict[tuple[str, ...], queue.Queue[Any]] = {}
        self._over = False

    def __enter__(self) -> Script:
        return self

    def __exit__(self, *_: object) -> None:
        self.give_up()

    def give_up(self) -> None:
        """Lets go of whoever waits in a call."""
        with self._mutex:
            self._over = True
            for waiting in self._queues.values():
                waiting.put(None)

    def play(self, lines: Iterable[Line], dial_by: Callable[[str], Any] | None = None) -> None:
        """`dial_by`: a call's channel, where our side is the one that dials."""
        said_some = set()
        for line in lines:
            key = line.who, line.call
            if line.message is None:
                # Theirs ends a call too where we dialled.
                ends = line.side == "<" or self._ours == ">"
                if ends and key in said_some:
                    said_some.discard(key)
                    self._queue(self._ours, *key).put(None)
            elif line.side == self._ours:
                self._amend(line)
                if dial_by is not None and key not in said_some:
                    self._listen(key, self._dial(dial_by(line.call), line))
                else:
                    self._queue(self._ours, *key).put(line.message)
                said_some.add(key)
            else:
                try:
                    message = self._queue(line.side, *key, *lane(line.message)).get(
                        timeout=PATIENCE)
                except queue.Empty:
                    message = None
                if message is None:
                    raise AssertionError(f"there never comes {line}")
                self._check(line, message)
        for key in said_some:  # which ended too late to be heard
            self._queue(self._ours, *key).put(None)

    def answer(self, call: str, first: Any, more: Iterator[Any]) -> Iterator[Any]:
        """Of a Service."""
        key = speaker(first), call
        self._listen(key, itertools.chain([first], more))
        return iter(self._queue("<", *key).get, None)

    def _dial(self, channel: Any, line: Line) -> Iterable[Any]:
        """The answers of a call that begins with the line. A peer hangs up until it has heard
        of the membership itself, and is dialled again, as its neighbours do."""
        key = ">", line.who, line.call
        end = time.monotonic() + PATIENCE
        while time.monotonic() < end:
            # Whoever sent the last call's may still look into its queue.
            with self._mutex:
                self._queues.pop(key, None)
            says = self._queue(*key)
            says.put(line.message)
            answers = dial(channel, line.call, iter(says.get, None))
            if line.call != "Exchange":
                return answers
            try:
                return itertools.chain([next(answers)], answers)
            except (grpc.RpcError, StopIteration):
                says.put(None)
        return ()

    def _queue(self, *key: str) -> queue.Queue[Any]:
        """Of what a side says in a call, and then in the next. None: it has said all."""
        with self._mutex:
            if key not in self._queues:
                self._queues[key] = queue.Queue()
                if self._over:
                    self._queues[key].put(None)
            return self._queues[key]

    def _listen(self, key: tuple[str, str], messages: Iterable[Any]) -> None:
        theirs = "<" if self._ours == ">" else ">"

        def listen() -> None:
            try:
                for message in messages:
                    if not passes(message):
                        self._queue(theirs, *key, *lane(message)).put(message)
            except grpc.RpcError:
                pass  # the end, whatever its status

        threading.Thread(target=listen, daemon=True).start()
