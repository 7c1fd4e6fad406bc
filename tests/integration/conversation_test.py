#!/usr/bin/python3
"""Released clients and today's coordinator go together, and the other way round.

usage: conversation_test.py BIN_DIR

Says again what tests/released has of their conversations, each side in turn to the program of
today. It has to answer as the released one did, to the bit in all numbers.
"""

from __future__ import annotations

import concurrent.futures
import contextlib
import functools
import json
import os
import pathlib
import shutil
import subprocess
import sys
import unittest
from collections.abc import Callable
from typing import Any

import grpc

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "support"))
from conversations import (  # noqa: E402
    PATIENCE, Line, Script, Service, data_of, hash_model, read_conversation)
from folders import TestFolder  # noqa: E402
from processes import Server, rounds_of  # noqa: E402

BIN = pathlib.Path(sys.argv.pop(1)).resolve()
RELEASED = HERE.parent / "released"
RECORDED = [path for release in ("0.1.0", "0.2.0", "0.3.0", "0.4.0", "0.5.0")
            for path in sorted((RELEASED / release / "conversations").glob("*.txt"))]
# Others each time, for people, or unknown to the release that hears it, which
# passes it over.
VARIES = {
    "register": ("incarnation", "peer_address", "peer_status", "software"),
    "registered": ("config", "run_id", "token", "software"),
    "hello": ("all_to_all", "incarnation", "run_id", "software"),
    "member": ("address", "incarnation"),
    "survey": ("config", "run_id"),
    "task": ("model_hash", "sum_bytes"),
    "update_ready": ("seconds", "blobs"),
    "task_over": ("reason",),
    "goodbye": ("reason", "results"),
    "leave": ("reason",),
}
# Fields that are newer than all recordings, by message type.
NEWER = {"Membership": ("settings",), "PeerLeave": ("completed",), "PeerDone": ("since",),
         "UpdateReady": ("fingerprint",)}
# Of a client; a coordinator looks for those that it knows.
FEATURES_OF_01 = ("inline", "gossip")


def bare(message: Any) -> Any:
    """Without what varies."""
    copy = type(message)()
    copy.CopyFrom(message)
    kind = copy.WhichOneof("kind") if "kind" in message.DESCRIPTOR.oneofs_by_name else None
    holders = copy.membership.member if kind == "membership" else [getattr(copy, kind or "", None)]
    for holder in holders:
        for field in VARIES.get("member" if kind == "membership" else kind or "", ()):
            holder.ClearField(field)
    if kind and hasattr(body := getattr(copy, kind), "DESCRIPTOR"):
        for field in NEWER.get(body.DESCRIPTOR.name, ()):
            body.ClearField(field)
    if kind == "register":
        known = [name for name in copy.register.features if name in FEATURES_OF_01]
        copy.register.ClearField("features")
        copy.register.features.extend(known)
    return copy


def check(line: Line, message: Any) -> None:
    now, then = (line._replace(message=bare(said)) for said in (message, line.message))
    if "gossip" in getattr(message, "run", "") and message.WhichOneof("kind") == "goodbye":
        now.message.goodbye.ClearField("final_model")  # It offers the report, since 0.6.
    assert now.message == then.message, f"was\n{then}\nis\n{now}"
    if line.call == "Session" and line.message.WhichOneof("kind") == "register":
        assert set(message.register.features) >= set(line.message.register.features)


class ReleasedClient:
    """Says to a coordinator, and to the peer that it dials, what one of then said."""

    def __init__(self, coordinator: str) -> None:
        self._addresses = {"Exchange": "", "Session": coordinator}
        self._coordinator = coordinator
        self._registered: Any = None

    def dial_by(self, call: str) -> Any:
        return grpc.insecure_channel(self._addresses.get(call, self._coordinator))

    def hear(self, line: Line, message: Any) -> None:
        if line.call == "Session" and message.HasField("registered"):
            self._registered = message.registered
        if line.call == "Session" and message.HasField("membership"):
            self._addresses["Exchange"] = message.membership.member[1].address
        check(line, message)

    def amend(self, line: Line) -> None:
        """What is drawn anew at each start."""
        if line.call == "Exchange" and line.message.HasField("hello"):
            line.message.hello.run_id = self._registered.run_id
        for holder in (line.message, getattr(line.message, "header", None)):
            if getattr(holder, "token", b""):
                holder.token = self._registered.token


class ConversationTest(unittest.TestCase):
    def setUp(self) -> None:
        if "avx2" not in pathlib.Path("/proc/cpuinfo").read_text():
            self.skipTest("the numbers are those of AVX2")
        os.environ["PARLEY_ISA"] = "avx2"
        self.assertTrue(RECORDED)
        temp = TestFolder()
        self.addCleanup(temp.cleanup)
        self.folder = pathlib.Path(temp.name)

    def client(self, address: str, name: str, data: str) -> subprocess.Popen[bytes]:
        process = subprocess.Popen(
            [BIN / "parley-client", "--server", address, "--name", name, "--data", data,
             "--log", self.folder / f"{name}.log", "--save-model", self.model(name)])
        self.addCleanup(process.wait)
        self.addCleanup(process.kill)
        return process

    def model(self, name: str) -> pathlib.Path:
        return self.folder / f"{name}.safetensors"

    def test_released_clients_with_our_coordinator(self) -> None:
        for path in RECORDED:
            said = read_conversation(path)
            clients = said.by_client()
            with self.subTest(path=path), contextlib.ExitStack() as stack:
                run = self.folder / f"{path.parents[1].name}-{path.stem}"
                server = stack.enter_context(
                    Server(BIN, str(path.with_suffix(".textproto")), str(run),
                           "--log", f"{run}.log"))
                model, peers = server.folder / "model.safetensors", []
                if exchanges(clients):
                    # The second peer is one of today, and takes the first one's call.
                    *_, name = sorted(clients)
                    del clients[name]
                    model, peers = self.model(name), [self.client(server.address, name, "part:1")]
                plays = []
                for lines in clients.values():
                    client = ReleasedClient(server.address)
                    script = stack.enter_context(Script(">", client.hear, client.amend))
                    plays.append((script, functools.partial(script.play, lines, client.dial_by)))
                self.all_at_once(plays)
                self.assertEqual([server.wait(), *(p.wait(PATIENCE) for p in peers)],
                                 [0] * (1 + len(peers)))
                if said.model != "-":  # A validation leaves no model.
                    self.assertEqual(hash_model(model), said.model)

    def test_our_clients_with_a_released_coordinator(self) -> None:
        for path in RECORDED:
            said = read_conversation(path)
            clients = said.by_client()
            names = sorted(clients)
            if exchanges(clients):
                del names[1:]  # the peer that the first one dials is one of then
            with self.subTest(path=path), contextlib.ExitStack() as stack:
                def amend(line: Line) -> None:
                    if line.call == "Session" and line.message.HasField("membership"):
                        for member in line.message.membership.member:
                            member.address = service.address
                script = stack.enter_context(Script("<", check, amend))
                service = stack.enter_context(Service(script.answer))
                run_file = path.with_suffix(".textproto")
                processes = [self.client(service.address, name, data_of(run_file, i))
                             for i, name in enumerate(names)]
                self.all_at_once([(script, functools.partial(script.play, clients[name]))
                                  for name in names])
                self.assertEqual([p.wait(PATIENCE) for p in processes], [0] * len(processes))
                if exchanges(clients):  # else it is the coordinator's
                    self.assertEqual(hash_model(self.model(names[0])), said.model)

    def test_released_peers_finish_their_run_with_our_resumed_coordinator(self) -> None:
        release, name = RELEASED / "0.5.0", "interrupted_gossip"
        run = shutil.copytree(release / name, self.folder / name)
        with contextlib.ExitStack() as stack:
            server = stack.enter_context(Server(BIN, release / f"{name}.textproto", run,
                                                "--resume", "--log", f"{run}.log"))
            plays = []
            for lines in read_conversation(release / f"{name}.txt").by_client().values():
                client = ReleasedClient(server.address)
                script = stack.enter_context(Script(">", client.hear, client.amend))
                plays.append((script, functools.partial(script.play, lines, client.dial_by)))
            self.all_at_once(plays)
            self.assertEqual(server.wait(), 0)
        self.assertNotIn("damaged", pathlib.Path(f"{run}.log").read_text())
        before, rounds = rounds_of(release / name), rounds_of(run)
        self.assertEqual(rounds[:len(before)], before)
        last = json.loads((release / "expected.json").read_text())["last_round"][name]
        self.assertEqual({key: rounds[-1][key] for key in last}, last)
        self.assertEqual([(r["round"], len(r["counted"])) for r in rounds],
                         [(i + 1, len(plays)) for i in range(last["round"])])

    def all_at_once(self, plays: list[tuple[Script, Callable[[], None]]]) -> None:
        with concurrent.futures.ThreadPoolExecutor(len(plays)) as pool:
            futures = [pool.submit(play) for _, play in plays]
            done, _ = concurrent.futures.wait(
                futures, return_when=concurrent.futures.FIRST_EXCEPTION)
            if any(future.exception() for future in done):
                for script, _ in plays:
                    script.give_up()
        for future in done:
            future.result()


def exchanges(clients: dict[str, list[Line]]) -> bool:
    return any(line.call == "Exchange" for lines in clients.values() for line in lines)


if __name__ == "__main__":
    unittest.main()
