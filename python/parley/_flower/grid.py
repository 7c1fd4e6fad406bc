"""Flower's Grid, over the bridge to a coordinator whose run has `messages`."""

from __future__ import annotations

import collections
import contextlib
import dataclasses
import itertools
import logging
import math
import os
import threading
import time
import uuid
from collections.abc import Callable, Iterable, Iterator
from typing import Any

import numpy as np
from flwr import common
from flwr.serverapp import Grid

from .. import _proto
from .._bridge import Call
from .._wire import Array
from . import codec
from .host import say
from .internals import (ErrorCode, RunNotRunningException, set_metadata,
                        strategies_without_polling)
from .progress import Progress
from .project import SERVER_NODE_ID, node_id
from .rounds import Rounds
from .strategies import StrategyCall, calls_handled_by

_MAX_STEP = 1000  # messages, so that a step fits a frame of the bridge
_MAX_HEADER = 1000  # bytes
_MAX_WARNINGS = 30
_LOAD_SECONDS = 120  # for which a run waits for further sites that load the app
# Flower's codes for these, whose names its newer releases lack.
_MESSAGE_UNAVAILABLE, _REPLY_UNAVAILABLE = 3, 4
_ERROR_CODES = {"FAILED": ErrorCode.CLIENT_APP_RAISED_EXCEPTION, "GONE": ErrorCode.NODE_UNAVAILABLE,
                "EXPIRED": _MESSAGE_UNAVAILABLE}

_log = logging.getLogger("parley")


@dataclasses.dataclass
class _Sent:
    """A message whose reply has not been pulled."""

    request: Any  # without its content
    reply: Any = None
    expires: float = math.inf  # of the reply, in monotonic time


@dataclasses.dataclass
class _Step:
    """The parts of a BridgeStep."""

    end_round: dict[str, Any] | None = None
    finish: bool = False
    messages: list[dict[str, Any]] = dataclasses.field(default_factory=list)
    bodies: list[list[bytes]] = dataclasses.field(default_factory=list)
    indices: dict[Any, int] = dataclasses.field(default_factory=dict)

    def add(self, body: list[bytes], number: int, client: str, header: bytes, ttl: float) -> None:
        # Messages with equal records and the very same arrays share one body.
        index = self.indices.setdefault((body[0], *map(id, body[1:])), len(self.bodies))
        if index == len(self.bodies):
            self.bodies.append(body)
        self.messages.append({"id": number, "client": client, "header": header, "body": index,
                              "ttl_seconds": ttl})

    def answer(self, call: Call) -> None:
        codec.write_pieces(call.memory[0], (piece for body in self.bodies for piece in body))
        call.result(step={"end_round": self.end_round, "finish": self.finish,
                          "body_bytes": [sum(map(len, body)) for body in self.bodies],
                          "messages": self.messages})


class ParleyGrid(Grid):  # type: ignore[misc]
    """Thread-safe. After close(), Flower's methods raise RunNotRunningException.

    Attributes:
        sent: The number of messages.
        is_finished: Whether finish() has been called.
        warnings: Those that have been printed and added to the run's result.
    """

    def __init__(self, run: Any, min_nodes: int) -> None:
        self.sent, self.is_finished = 0, False
        self.warnings: list[str] = []
        self._progress = Progress()
        self._run, self._min_nodes = run, min_nodes
        self._ids = itertools.count(1)  # the bridge's
        self._changed = threading.Condition()
        self._closed = False
        self._names: dict[int, str] = {}  # of all nodes that have ever registered
        # A client registers before it decides to join, so it is a node only once it has answered.
        self._ungreeted: set[int] = set()
        self._greetings: dict[int, int] = {}  # nodes by the bridge's ID
        self._present: set[int] = set()
        self._awaited: dict[int, _Sent] = {}  # by the bridge's ID
        self._unpulled: dict[str, _Sent] = {}  # by Flower's ID
        self._sums: dict[int, Any] = {}  # by the bridge's ID; None until they are delivered
        self._rounds = Rounds()
        self._collect: Call | None = None
        self._answers: collections.deque[Callable[[Call], None]] = collections.deque()

    # Flower's interface

    @property
    def run(self) -> Any:
        return dataclasses.replace(self._run)

    def set_run(self, run: Any) -> None:
        raise NotImplementedError("Parley's Grid belongs to one run")

    def create_message(self, content: Any, message_type: str, dst_node_id: int, group_id: str,
                       ttl: float | None = None) -> Any:
        return common.Message(content, dst_node_id, message_type, ttl=ttl, group_id=group_id)

    def get_node_ids(self) -> list[int]:
        with self._changed:
            self._check_open()
            return sorted(self._present, key=self._names.__getitem__)

    def push_messages(self, messages: Iterable[Any]) -> list[str]:
        # An invalid message raises before any is sent.
        encoded = [self._encode(message) for message in messages]
        ids, steps = [], [_Step()]
        with self._changed:
            self._check_open()
            for message, header, body in encoded:
                metadata = codec.decode_header(header)
                if (client := self._names.get(metadata.dst_node_id)) is None:
                    _log.error("a message is not sent, because there is no node %d",
                               metadata.dst_node_id)
                    continue
                if self._rounds.begins_round(message):
                    steps.append(_Step(self._rounds.end()))
                elif len(steps[-1].messages) == _MAX_STEP:
                    steps.append(_Step())
                self.sent += 1
                self._progress.add_message(message)
                number = next(self._ids)
                steps[-1].add(body, number, client, header, metadata.ttl)
                ids.append(metadata.message_id)
                self._awaited[number] = self._unpulled[metadata.message_id] = _Sent(
                    common.Message(content=common.RecordDict(), metadata=metadata))
            self._take(*(step.answer for step in steps if step.messages))
        return ids

    def pull_messages(self, reply_to_message_ids: Iterable[str] | None = None, *,
                      message_ids: Iterable[str] | None = None) -> list[Any]:
        """Older releases of Flower have the second name. Without either, pulls every reply."""
        replies = []
        wanted = message_ids if reply_to_message_ids is None else reply_to_message_ids
        with self._changed:
            self._check_open()
            for message_id in dict.fromkeys(self._unpulled if wanted is None else wanted):
                if (sent := self._unpulled.get(message_id)) is None:
                    replies.append(self._unknown(message_id))
                elif sent.reply is not None:
                    del self._unpulled[message_id]
                    replies.append(sent.reply if time.monotonic() < sent.expires else _error(
                        sent.request, _REPLY_UNAVAILABLE, "the reply has expired"))
                    self._progress.add_reply(replies[-1])
        return replies

    def send_and_receive(self, messages: Iterable[Any], *,
                         timeout: float | None = None) -> list[Any]:
        ids = self.push_messages(messages)
        with self._changed:
            waiting = [self._unpulled[message_id] for message_id in ids]

            def is_done() -> bool:
                while waiting and waiting[-1].reply is not None:
                    waiting.pop()
                return self._closed or not waiting

            self._changed.wait_for(is_done, timeout and min(timeout, threading.TIMEOUT_MAX))
            return self.pull_messages(ids)

    # Parley's side

    @contextlib.contextmanager
    def watching(self) -> Iterator[None]:
        """Run the ServerApp within it. Raises RunFailed if the app has achieved nothing."""
        try:
            with calls_handled_by(self._handle), strategies_without_polling():
                yield
        except SystemExit as exit:  # A strategy may stop the run in this way.
            if exit.code not in (0, None):
                raise
        self._check_open()
        for text in self._progress.verdict(self._names):
            self.warn(text, always=True)

    def _handle(self, call: StrategyCall) -> Any:
        result = None
        try:
            result = call()
        finally:  # A strategy may save its model, and then stop the run with an exception.
            self._progress.add_call(call, result)
        return result

    def warn(self, text: str, always: bool = False) -> None:
        text = " ".join(text[:600].encode(errors="replace").decode().split())
        with self._changed:
            if text in self.warnings:
                return
            self.warnings.append(text)
            say(f"warning: {text}")
            if not always and len(self.warnings) > _MAX_WARNINGS:
                self.warn("Further warnings are only in the log.", always=True)
            else:
                self._take(lambda call: call.result(step={"warnings": [text]}))

    def receive(self, call: Call) -> None:
        """Handles a request of the coordinator."""
        if call.kind == "delivery" and call.request.delivery.id in self._awaited:
            return self._deliver(call.request.delivery, call.memory)
        with self._changed:
            if call.kind == "collect":
                self._collect = call
                self._take()
            elif call.kind == "presence":
                self._note_presence(call.request.presence)
            elif (delivery := call.request.delivery).id in self._sums:
                total = None
                if call.memory:
                    with open(call.memory.pop(), "rb") as file:
                        file.seek(0)
                        total = np.fromfile(file, np.float64, delivery.bytes // 8)
                self._sums[delivery.id] = delivery, total
            elif call.memory:
                os.close(call.memory.pop())
                self._present.add(self._greetings.pop(delivery.id))
            else:
                node = self._greetings.pop(delivery.id)
                if delivery.outcome == _proto.BridgeDelivery.EXPIRED:  # because of a sum
                    self._greet(node)
            self._changed.notify_all()

    def secure_sum(self, nodes: Iterable[int], question: bytes, scalars: int, elements: int,
                   timeout: float) -> tuple[list[int], Array, float]:
        """Returns the nodes that are in the sum, the sums of their scalars and vectors, and the
        unit of the vectors. Raises ConnectionError if there is no sum. Other messages expire."""
        with self._changed:
            number = next(self._ids)
            self._sums[number] = None
            step = {"id": number, "clients": [self._names[node] for node in nodes],
                    "question": question, "scalars": scalars, "elements": elements,
                    "ttl_seconds": timeout}
            self._take(lambda call: call.result(step={"sum": step}))
            self._changed.wait_for(lambda: self._closed or self._sums[number])
            self._check_open()
            delivery, total = self._sums.pop(number)
        if total is None:
            raise ConnectionError(delivery.reason)
        return [node_id(client) for client in delivery.clients], total, delivery.unit

    def report(self, category: str, content: Any) -> None:
        """Adds the metrics of a reply that did not travel to the round's report."""
        with self._changed:
            self._rounds.add_metrics(category, content)

    def wait_for_nodes(self) -> None:
        with self._changed:
            self._changed.wait_for(lambda: self._closed or len(self._present) >= self._min_nodes)
            self._changed.wait_for(lambda: self._closed or not self._greetings, _LOAD_SECONDS)
            self._check_open()

    def poll(self) -> None:
        """Answers the coordinator if it has stopped waiting for the next step."""
        with self._changed:
            if self._collect is not None and self._collect.cancelled.is_set():
                self._collect.result()

    def finish(self, failure: str = "") -> None:
        """Ends the run. All sites see the text of a `failure`."""
        with self._changed:
            self.is_finished = True
            last = _Step(self._rounds.end(), finish=True)
            self._take(lambda call: call.fail(failure) if failure else last.answer(call))

    def close(self) -> None:
        with self._changed:
            self._closed = True
            self._changed.notify_all()

    def _check_open(self) -> None:
        if self._closed:
            raise RunNotRunningException

    def _take(self, *answers: Callable[[Call], None]) -> None:
        self._answers.extend(answers)
        if self._collect is not None and self._answers and not self._collect.cancelled.is_set():
            call, self._collect = self._collect, None
            self._answers.popleft()(call)

    def _note_presence(self, presence: Any) -> None:
        node = node_id(presence.client)
        self._names[node] = presence.client
        self._present.discard(node)
        (self._ungreeted.add if presence.present else self._ungreeted.discard)(node)
        # Until enough clients have come, the coordinator reports that it waits for them.
        while self._ungreeted and len(self._names) >= self._min_nodes:
            self._greet(self._ungreeted.pop())

    def _greet(self, node: int) -> None:
        number, step = next(self._ids), _Step()
        self._greetings[number] = node
        step.add([codec.GREETING], number, self._names[node], codec.GREETING, math.inf)
        self._take(step.answer)

    def _encode(self, message: Any) -> tuple[Any, bytes, list[bytes]]:
        metadata = message.metadata
        if metadata.reply_to_message_id or not metadata.ttl > 0 or not message.has_content():
            raise ValueError("a ServerApp can send only messages that have content and a positive "
                             "time to live, and are not replies")
        set_metadata(metadata, message_id=str(uuid.uuid4()), run_id=self._run.run_id,
                     src_node_id=SERVER_NODE_ID)
        if len(header := codec.encode_header(metadata)) > _MAX_HEADER:
            raise ValueError(f"a message's type and group_id must fit in {_MAX_HEADER} bytes")
        return message, header, codec.encode_body(message)

    def _deliver(self, delivery: Any, memory: list[int]) -> None:
        sent = self._awaited.pop(delivery.id)
        if not memory:
            outcome = _proto.BridgeDelivery.Outcome.Name(delivery.outcome)
            reply = _error(sent.request, _ERROR_CODES[outcome], delivery.reason)
        else:
            try:
                body, ttl = codec.decode_body(memory[0], delivery.bytes)
                # The metadata comes from the request, so no site can reply for another.
                reply = common.Message(**body, reply_to=sent.request)
                sent.expires = time.monotonic() + min(reply.metadata.ttl, ttl)
            except ValueError as error:
                reply = _error(sent.request, ErrorCode.UNKNOWN, str(error))
            finally:
                os.close(memory.pop())
        with self._changed:
            sent.reply = reply
            self._rounds.add(reply)
            self._changed.notify_all()

    def _unknown(self, message_id: str) -> Any:
        request = common.Message(common.RecordDict(), SERVER_NODE_ID, "system")
        set_metadata(request.metadata, message_id=message_id)
        return _error(request, _MESSAGE_UNAVAILABLE,
                      "there is no such message, or its reply has been pulled")


def _error(request: Any, code: int, reason: str) -> Any:
    return common.Message(common.Error(code, reason), reply_to=request)
