"""A site's copy of a Flower app, as a client for either kind of round."""

from __future__ import annotations

import functools
import json
import logging
import sys
from collections.abc import Callable, Mapping, Sequence
from typing import Any

from flwr import common

from .._adapter import refuse_unsupported
from .._bridge import Call, describe
from .._client import Client
from .._flower_app import App
from .._job import Evaluation, Task, Workbench
from .._native import NativeSession
from .._seeds import derive
from .._task_state import TaskState
from .._wire import Parameters
from . import codec, internals
from .held_reply import HeldReply, identify
from .project import Project, enter_context, node_id

OWN_ROUND = "flower.own_round"  # the key of the strategy's settings in model.custom.params

_STATE, _WEIGHTS = "flower.state", "flower.weights"

_log = logging.getLogger("parley")


class Node(Client):
    """Call run() as for any client.

    `invoke` calls its argument, which runs the ClientApp, and returns the result.
    """

    def __init__(self, project: Project, node_config: Mapping[str, Any], name: str | None = None,
                 invoke: Callable[[Callable[[], Any]], Any] = lambda call: call()) -> None:
        self._project, self._node_config, self._invoke = project, node_config, invoke
        self._app = project.load("clientapp")
        super().__init__(functools.partial(self._work, "train"),
                         functools.partial(self._work, "evaluate"), name=name, check=self._check)
        self._adapter = functools.cache(lambda keys: App.of(self._app, dict(keys)))

    def reply(self, config: Any, message: Any, state: dict[str, Any]) -> Any:
        """Returns the ClientApp's reply to a message of the run that has this run file."""
        reply = self._in_context(config, message.metadata.run_id, message.metadata.dst_node_id,
                                 state, functools.partial(self._app, message))
        if not isinstance(reply, common.Message):
            raise TypeError(f"the ClientApp must return a Message, not {type(reply).__name__}")
        return reply

    def answerer(self) -> Callable[[Call], None]:
        """Returns a function that answers the calls of a parley-client that runs already."""
        return _Session(self, self._bench, (), sys.maxsize)._answer

    def _all_features(self) -> list[str]:
        return ["messages", "messages.secure_sum"]

    def _native_session(self, words: Sequence[str], retries: int | None) -> NativeSession:
        # As in Flower, a node stays however often its ClientApp fails.
        return _Session(self, self._bench, words, sys.maxsize if retries is None else retries)

    def _check(self, config: Any) -> None:
        self._project.run_config_of(config)
        if config.HasField("messages"):
            return
        if OWN_ROUND not in config.model.custom.params:
            raise ValueError("the run was not started by `parley run APP`")
        refuse_unsupported(config, "a Flower app", ["local", "aggregation.scaffold", "personal",
                                                    "aggregation.fed_nova", "data.held_out"])
        if not internals.functions_of(self._app):
            raise ValueError("Parley's own round needs a ClientApp with @app.train()")

    def _own_round(self, config: Any) -> tuple[App, dict[str, Any]]:
        settings = json.loads(config.model.custom.params[OWN_ROUND])
        app = self._adapter(tuple(settings["keys"].items()))
        app.keeps_originals = True
        return app, settings

    def _work(self, kind: str, parameters: Parameters, task: Task) -> Any:
        app, settings = self._own_round(task.config)
        if kind == "evaluate" and not app.handles(kind):
            return Evaluation(0, {})
        return self._in_context(
            task.config, derive(task.config.name), node_id(task.client), task.state,
            lambda context: getattr(app, kind)(
                parameters, {**settings[kind], app.round_key: task.round}, context, task.round))

    def _in_context(self, config: Any, run_id: int, node: int, state: dict[str, Any],
                    function: Callable[[Any], Any]) -> Any:
        def call() -> Any:
            context = enter_context(run_id, node, self._node_config,
                                    self._project.run_config_of(config), state.get(_STATE))
            result = function(context)
            state[_STATE] = context.state
            return result

        return self._invoke(call)


class _Session(NativeSession):
    """Also answers messages. As in Flower, an exception fails only its message."""

    def __init__(self, node: Node, bench: Workbench, words: Sequence[str],
                 retries: int | None) -> None:
        super().__init__(bench, words, retries)
        self._node = node
        self._states: dict[int, TaskState] = {}  # by run; like a SuperNode's, only in memory
        self._held: dict[int, HeldReply] = {}  # the latest reply of each run with secure sums

    def _answer(self, call: Call) -> None:
        if call.kind == "end":
            self._states.pop(call.request.end.run, None)
            self._held.pop(call.request.end.run, None)
        if call.kind != "message":
            return super()._answer(call)
        request = call.request.message
        if request.header == codec.GREETING:
            return call.result(reply_bytes=codec.write_pieces(call.memory[1], [codec.GREETING]))
        try:
            size = codec.write_pieces(call.memory[1], self._reply(request, call.memory[0])
                                      if request.bytes else [self._term(request)])
        except Exception as error:
            _log.error("%s cannot reply", request.client, exc_info=True)
            call.fail(describe(error))
        else:
            call.result(reply_bytes=size)

    def _reply(self, request: Any, memory: int) -> list[bytes]:
        config = self._runs[request.run].config
        message = common.Message(**codec.decode_body(memory, request.bytes)[0],
                                 metadata=codec.decode_header(request.header))
        self._held.pop(request.run, None)
        identity = identify(message) if config.privacy.HasField("secure_sum") else None
        if identity is not None and message.metadata.dst_node_id != node_id(request.client):
            raise ValueError("the message is for another node")
        with self._states.setdefault(request.run, TaskState()).use(None) as state:
            reply = self._node.reply(config, message, state())
        if identity is not None:
            self._held[request.run] = HeldReply(identity, message, reply)
            reply = self._held[request.run].public
        return codec.encode_body(reply, reply.metadata.ttl)

    def _term(self, request: Any) -> bytes:
        if request.run not in self._held:
            raise ValueError("this site holds no reply to sum; it may have restarted")
        # Unlike the app's state, the weights outlast a restart.
        with self._runs[request.run].state.use(None) as state:
            return self._held[request.run].term(request.header, state().setdefault(_WEIGHTS, {}))
