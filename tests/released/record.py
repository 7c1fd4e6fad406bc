#!/usr/bin/python3
"""Records what a release's clients and coordinator say to each other.

usage: record.py BIN_DIR FOLDER

BIN_DIR has the release's parley-server and parley-client. FOLDER, such as
tests/released/0.1.0/conversations, gets of each run here its run file, NAME.textproto, and
NAME.txt, whose form is that of tests/support/conversations.py. Add the folder to
tests/integration/conversation_test.py, which says it all again to the programs of today.
Run record_runs.py first, which writes the sites' CSV files beside FOLDER.
"""

from __future__ import annotations

import itertools
import os
import pathlib
import re
import subprocess
import sys
import threading
from collections.abc import Iterator
from typing import Any

import grpc

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "support"))
from conversations import (  # noqa: E402
    Conversation, Line, Service, data_of, dial, hash_model, passes, speaker)
from folders import TestFolder  # noqa: E402
from processes import Server  # noqa: E402

TRAINING = """model { softmax {} }
data {
  train { mixture { rows: 60 features: 4 classes: 3 } }
  partition { parts: 2 }
  held_out: 0.2
}
local { sgd { batch_size: 10 epochs: 1 } step_size { initial: 0.1 } }
aggregation { momentum {} }
stop { rounds: 3 }
"""
GOSSIP = """model { softmax {} }
data { train { mixture { rows: 60 features: 4 classes: 3 } } partition { parts: 2 } }
local { sgd { batch_size: 10 epochs: 1 } step_size { initial: 0.1 } }
gossip { topology { ring {} } }
stop { rounds: 3 }
"""
OWN_DATA = """data { prepare { auto {} } columns: ["age", "smoker", "ward"] held_out: 0.3 }
cohort { min: 2 } stop { rounds: 2 }
"""
RUNS = {
    # Numbers within the messages, and by transfers of their own.
    "inline": TRAINING,
    "transfers": TRAINING + "wire { inline_bytes: 0 }\n",
    "gossip": GOSSIP,
    # Options that require features. Releases after 0.1 have this run.
    "options": TRAINING.replace("local { ", "local { adam_w {} clip_norm: 0.5 class_weight: "
                                "BALANCED ").replace("0.2\n", "0.2 held_out_by_class: true\n"),
    # Releases after 0.2 have these runs.
    "scaffold": TRAINING.replace("momentum {}", "scaffold {}"),
    "compressed": TRAINING.replace("softmax {}", "mlp { hidden: 16 }")
    + "wire { compress { ratio: 4 } }\n",
    "overlap": TRAINING.replace("momentum {}", "plain {}") + "wire { overlap: true }\n",
    "fit": """model { linear_regression {} } local { newton {} }
data { train { regression { rows: 60 features: 3 } } partition { parts: 2 } }
""",
    # Releases after 0.3 have these runs.
    "final_model": TRAINING.replace("parts: 2", "parts: 1"),
    "own_data": OWN_DATA + "model { logistic {} } local { gd {} step_size { initial: 1 } }\n",
    "trees": OWN_DATA + "model { trees { depth: 2 bins: 4 } }\n",
    "formula": """model { logistic {} } local { newton {} } cohort { min: 2 }
data { formula: "sick ~ smoker + I(discharged - admitted)" where: "age > 40" }
""",
    # Releases after 0.4 have these runs, whose peers send each other different payloads.
    "gossip_push_sum": GOSSIP.replace("ring {} }", "one_peer_exponential {} } push_sum {}"),
    "gossip_tracking": GOSSIP.replace("ring {} }", "ring {} } gradient_tracking {}"),
    "gossip_choco": GOSSIP.replace("softmax {}", "mlp { hidden: 16 }")
    .replace("ring {} }", "ring {} } choco { compress { ratio: 4 } }"),
    "gossip_outer": GOSSIP.replace("ring {} }", "ring {} } average_every: 2 "
                                   "outer { step_size: 0.7 momentum: 0.5 }"),
    "gossip_ring_average": GOSSIP,  # Its peers have PARLEY_ALL_TO_ALL=0.
}


class Relay:
    """Passes all on to a coordinator, or from one peer to the other, and keeps it."""

    def __init__(self, coordinator: str) -> None:
        self._coordinator = coordinator
        self._mutex = threading.Lock()
        self._peers: dict[str, str] = {}  # where they listen
        self.address = ""
        self.lines: list[Line] = []

    def keep(self, line: Line) -> None:
        if not passes(line.message):
            with self._mutex:
                self.lines.append(line)

    def answer(self, call: str, first: Any, more: Iterator[Any]) -> Iterator[Any]:
        who = speaker(first)
        to = self._coordinator
        if call == "Exchange":
            (to,) = (address for name, address in self._peers.items() if name != who)

        def said() -> Iterator[Any]:
            try:
                for message in itertools.chain([first], more):
                    if call == "Session" and message.register.peer_address:
                        self._peers[who] = message.register.peer_address
                        message.register.peer_address = self.address
                    self.keep(Line(who, call, ">", message))
                    yield message
            except grpc.RpcError:
                pass  # hung up
            self.keep(Line(who, call, ">", None))

        with grpc.insecure_channel(to) as channel:
            for message in dial(channel, call, said()):
                self.keep(Line(who, call, "<", message))
                yield message
        self.keep(Line(who, call, "<", None))


def record(bin_dir: str, folder: pathlib.Path, name: str, text: str) -> None:
    run_file = folder / f"{name}.textproto"
    run_file.write_text(text)
    env = os.environ | ({"PARLEY_ALL_TO_ALL": "0"} if name == "gossip_ring_average" else {})
    with TestFolder() as temp, Server(bin_dir, str(run_file), f"{temp}/run") as server:
        relay = Relay(server.address)
        with Service(relay.answer) as service:
            relay.address = service.address
            saves = name.startswith("gossip") or name == "final_model"
            clients = [subprocess.Popen(
                [f"{bin_dir}/parley-client", "--server", service.address,
                 "--name", f"client-{i + 1:04}", "--data", data_of(run_file, i),
                 *(["--save-model", f"{temp}/{i}.safetensors"] if saves else [])], env=env)
                for i in range(1 if name in ("final_model", "validation") else 2)]
            codes = [client.wait() for client in clients] + [server.wait()]
        if any(codes):
            sys.exit(f"{name}: exit codes {codes}")
        # Gossip leaves none at the coordinator.
        model = pathlib.Path(temp, "0.safetensors")
        if not model.exists():
            model = server.folder / "model.safetensors"
        said = Conversation(relay.lines, "-" if name == "validation" else hash_model(model))
    # A peer hangs up if it is dialled before it knows the membership. A replay cannot repeat that.
    if sum(line.call == "Exchange" and line.message is not None and line.message.HasField("hello")
           for line in said.lines) > 2:
        return record(bin_dir, folder, name, text)
    (folder / f"{name}.txt").write_text(str(said))


def main(bin_dir: str, folder: str) -> None:
    os.environ["PARLEY_ISA"] = "avx2"  # whose numbers all machines have that run the tests
    pathlib.Path(folder).mkdir(parents=True, exist_ok=True)
    # Its run file contains the model of an earlier run. With a second client, the tasks' phases
    # would depend on which client arrives first.
    validation = pathlib.Path(folder, "../validation/written.textproto").read_text()
    runs = {**RUNS, "validation": re.sub(r"cohort {[^}]*}", "cohort { min: 1 }", validation)}
    for name, text in runs.items():
        record(bin_dir, pathlib.Path(folder), name, text)


if __name__ == "__main__":
    main(*sys.argv[1:])
