"""The connection of parley.connect(), which follows a coordinator through a restart or takeover.

It does in gRPC what tools/shared does, since the package also works without the programs.
"""

from __future__ import annotations

import contextlib
import logging
import time
from collections.abc import Callable, Iterator, Sequence
from typing import Any

import grpc

from . import _proto
from ._dial import Calls, Unreachable, connection_hint, dial
from ._run_state import RunState
from ._version import VERSION

_log = logging.getLogger("parley")

PATIENCE = 120.0  # Seconds for which the coordinator of a watched run may be absent.
TAKEOVER_PATIENCE = 30.0  # Seconds for which a call waits if none of several addresses responds.
_FIRST_PAUSE, _LONGEST_PAUSE = 0.05, 1.0
_NO_RESPONSE = (grpc.StatusCode.UNAVAILABLE, grpc.StatusCode.DEADLINE_EXCEEDED)


class Connection:
    """Uses the first address that responds, and chooses again after a call that gets no response.

    Nothing is sent before the first call.
    """

    def __init__(self, addresses: Sequence[str], credentials: Any, timeout: float) -> None:
        self._addresses, self._credentials, self._timeout = list(addresses), credentials, timeout
        self._link: tuple[str, Calls] | None = None
        self._closed = False

    @contextlib.contextmanager
    def calls(self) -> Iterator[Calls]:
        """Yield the coordinator's calls, for a request that must not be repeated."""
        if self._link:  # The coordinator may have been replaced since the last call.
            self.query(self._probe)
        with self._calls() as calls:
            yield calls

    def query(self, ask: Callable[[Calls], Any]) -> Any:
        """Return the result of `ask`, which is repeated if the coordinator has been lost."""
        if len(self._addresses) > 1:
            self._open(wait=True)
        if self._link:
            with contextlib.suppress(Unreachable), self._calls() as calls:
                return ask(calls)
        with self._calls() as calls:
            return ask(calls)

    @contextlib.contextmanager
    def _calls(self, wait: bool = True) -> Iterator[Calls]:
        """Yield the coordinator's calls, and turn their errors into those of Coordinator."""
        address, calls = self._open(wait)
        try:
            yield calls
        except grpc.RpcError as error:
            if error.code() in _NO_RESPONSE:
                self._link = None  # Its channel closes once no other thread uses it.
            raise _exception(address, error) from None

    def watch(self, run: str) -> Iterator[Any]:
        """Yield a run's status messages until it ends, and wait for a coordinator that is lost."""
        last: Any = None
        lost_at: float | None = None
        while True:
            try:
                for status in self._stream(last.run if last else run, first=last is None):
                    if last and lost_at is not None and _is_another_run(last, status):
                        raise LookupError("the coordinator was replaced by one that has another "
                                          f"run named {last.run}")
                    last, lost_at = status, None
                    yield status
                    if RunState(status.state).over:
                        return
                raise Unreachable("the coordinator closed the connection")
            except (Unreachable, RuntimeError) as error:  # Behind a proxy, the code may be any.
                if last is None or self._closed:
                    raise
                if lost_at is None:
                    lost_at = time.monotonic()
                    _log.warning("waiting up to %g s for the coordinator to return: %s",
                                 PATIENCE, error)
                absent = time.monotonic() - lost_at
                if absent >= PATIENCE:
                    raise Unreachable(
                        f"the coordinator disconnected before run {last.run} ended, and did not "
                        f"return within {PATIENCE:g} s: {error}") from None
            self._link = None
            time.sleep(min(max(absent, _FIRST_PAUSE), _LONGEST_PAUSE))

    def close(self) -> None:
        self._closed = True
        if link := self._link:
            link[1].channel.close()

    def _stream(self, run: str, first: bool) -> Iterator[Any]:
        with self.calls() if first else self._calls(wait=False) as calls:
            call = calls.watch(_proto.StatusRequest(run=run))
            try:
                yield from call
            finally:
                call.cancel()

    def _probe(self, calls: Calls) -> None:
        """Fails unless the coordinator responds, and speaks this package's protocol."""
        calls.greet(_proto.GreetRequest(), timeout=self._timeout)

    def _open(self, wait: bool) -> tuple[str, Calls]:
        deadline = None
        while not self._closed:
            try:
                link = self._link = self._link or self._connect()
                return link
            except Unreachable as error:
                if len(self._addresses) == 1:  # No standby can take over.
                    raise
                if wait and deadline is None:
                    deadline = time.monotonic() + TAKEOVER_PATIENCE
                    _log.warning("waiting up to %g s for a standby to take over: %s",
                                 TAKEOVER_PATIENCE, error)
                if deadline is None or time.monotonic() >= deadline:
                    raise
            time.sleep(_LONGEST_PAUSE)
        raise ValueError("the connection to the coordinator is closed")

    def _connect(self) -> tuple[str, Calls]:
        errors = []
        for address in list(self._addresses):
            # A coordinator that hangs takes the whole timeout to fail, so it is tried last.
            self._addresses = sorted(self._addresses, key=address.__eq__)
            calls = Calls(dial(address, self._credentials))
            try:
                self._probe(calls)
                return address, calls
            except grpc.RpcError as error:
                calls.channel.close()
                if len(self._addresses) == 1 or error.code() not in _NO_RESPONSE:
                    raise _exception(address, error) from None
                errors.append(str(_exception(address, error)))
        raise Unreachable("; ".join(errors))


def _is_another_run(before: Any, now: Any) -> bool:
    """A coordinator with another folder may give the same name to another run."""
    return bool(before.submit_time and now.submit_time and before.submit_time != now.submit_time)


def _exception(address: str, error: Any) -> Exception:
    code, text = error.code(), (f"the coordinator at {address}: {error.details()}"
                                f"{connection_hint(address, error.details())}")
    if code in _NO_RESPONSE:
        return Unreachable(text)
    if code in (grpc.StatusCode.PERMISSION_DENIED, grpc.StatusCode.UNAUTHENTICATED):
        return PermissionError(text)
    if code is grpc.StatusCode.UNIMPLEMENTED:
        return RuntimeError(f"the coordinator at {address} runs Parley 0.6 or earlier: "
                            f"install Parley {VERSION} there")
    return LookupError(text) if code is grpc.StatusCode.NOT_FOUND else RuntimeError(text)
