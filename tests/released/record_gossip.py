"""Records a gossip run whose coordinator is killed, for record_runs.py."""

from __future__ import annotations

import contextlib
import pathlib
import subprocess
import sys
import threading
from collections.abc import Iterator
from typing import Any

from conversations import Conversation, Line, Service, hash_model
from processes import Server, rounds_of
from record import GOSSIP as SHORT_GOSSIP, Relay
from waiting import wait_until

RUN = "interrupted_gossip"
ROUNDS_BEFORE = 5
GOSSIP = SHORT_GOSSIP.replace("rounds: 3", "rounds: 8").replace(
    "ring {} }", "ring {} } edge_seconds: 3600")


def peer_command(run: str, i: int) -> list[str]:
    return ["parley-client", "--name", f"client-000{i + 1}", "--data", f"part:{i}",
            "--state", f"state/{run}/{i}"]


class HoldingRelay(Relay):
    """Holds the peers after ROUNDS_BEFORE rounds, and keeps their reports too."""

    def __init__(self, coordinator: str) -> None:
        super().__init__(coordinator)
        self.may_connect, self.may_continue = threading.Event(), threading.Event()

    def answer(self, call: str, first: Any, more: Iterator[Any]) -> Iterator[Any]:
        self.may_connect.wait()
        return super().answer(call, first, more)

    def keep(self, line: Line) -> None:
        if line.call == "Exchange":
            if line.message is not None and line.message.ready.step.round > ROUNDS_BEFORE:
                self.may_continue.wait()
        elif line.side == ">" and line.message and line.message.HasField("peer_reports"):
            self.lines.append(line)
        else:
            super().keep(line)


@contextlib.contextmanager
def interrupted_gossip(bin_dir: pathlib.Path, listen: str, target: pathlib.Path) -> Iterator[None]:
    """Within the block, the coordinator is dead, and the peers stand still in mid-run.

    The coordinator is then resumed. The peers' models are only in their memory, so a test needs
    what they tell it from then on, which is written to `target`.
    """
    pathlib.Path(f"{RUN}.textproto").write_text(f'name: "{RUN}"\n{GOSSIP}')
    relay = HoldingRelay(listen)
    with Service(relay.answer) as service, contextlib.ExitStack() as stack:
        stack.callback(relay.may_connect.set)
        stack.callback(relay.may_continue.set)
        relay.address = service.address
        peers = []
        stack.callback(lambda: [(peer.kill(), peer.wait()) for peer in peers])
        with Server(bin_dir, f"{RUN}.textproto", RUN, listen=listen):
            relay.may_connect.set()
            peers += [subprocess.Popen([bin_dir / program, *words, "--server", service.address])
                      for program, *words in (peer_command(RUN, i) for i in (0, 1))]
            wait_until(lambda: len(rounds_of(RUN)) == ROUNDS_BEFORE, "the first rounds")
            relay.may_connect.clear()
        yield
        with Server(bin_dir, f"{RUN}.textproto", RUN, "--resume", listen=listen) as server:
            relay.lines.clear()
            relay.may_connect.set()
            wait_until(lambda: len({line.who for line in relay.lines if line.side == "<"
                                    and line.message and line.message.HasField("membership")})
                       == len(peers), "the peers' return")
            relay.may_continue.set()
            if any([peer.wait() for peer in peers] + [server.wait()]):
                sys.exit(f"{RUN} has failed")
    model = hash_model(pathlib.Path(f"state/{RUN}/0/results/{RUN}.safetensors"))
    (target / f"{RUN}.txt").write_text(str(Conversation(relay.lines, model)))
