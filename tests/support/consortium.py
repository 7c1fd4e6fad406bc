"""Runs the commands of a consortium in a folder in which hub.example is this machine."""

from __future__ import annotations

import json
import pathlib
import shlex
import subprocess
import sys
import unittest

from folders import TestFolder
from manual import TOP
from names import environment
from ports import reserve_port
from waiting import wait_until


class ConsortiumCase(unittest.TestCase):
    bin: pathlib.Path

    def setUp(self) -> None:
        self.folder = pathlib.Path(self.enterContext(TestFolder()))
        self.port, self.http = reserve_port(), reserve_port()
        self.address = f"hub.example:{self.port}"
        self.env = {name: value for name, value in environment(self.folder, "hub.example").items()
                    if not name.lower().endswith("_proxy")
                    and name not in ("PARLEY_HOME", "XDG_CONFIG_HOME")}
        self.env["HOME"] = str(self.folder)
        self.started = 0
        subprocess.run([sys.executable, TOP / "examples/made_up_patients.py"], cwd=self.folder,
                       check=True)

    def words(self, command: str) -> list[str]:
        program, *rest = shlex.split(command)
        return [str(self.bin / program), *rest]

    def call(self, command: str, code: int = 0, stdin: str = "", **variables: str) -> str:
        done = subprocess.run(self.words(command), cwd=self.folder, env=self.env | variables,
                              input=stdin, text=True, stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, timeout=300, check=False)
        self.assertEqual(done.returncode, code, f"{command}\n{done.stdout}")
        return done.stdout

    def start(self, command: str, ready: str) -> subprocess.Popen[bytes]:
        """Starts a program, and waits until it has printed `ready`."""
        self.started += 1
        self.log = self.folder / f"{self.started}.log"
        with self.log.open("w") as log:
            process = subprocess.Popen(self.words(command), cwd=self.folder, env=self.env,
                                       stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        self.addCleanup(process.wait)
        self.addCleanup(process.kill)
        wait_until(lambda: ready in self.log.read_text() or process.poll() is not None, ready,
                   logs=self.folder)
        self.assertIsNone(process.poll(), self.log.read_text())
        return process

    def stop(self, process: subprocess.Popen[bytes]) -> None:
        process.terminate()
        self.assertEqual(process.wait(120), 0)

    def serve(self, command: str = "parley serve hub --address hub.example:7070",
              more: str = "") -> subprocess.Popen[bytes]:
        return self.start(f"{command.replace(':7070', f':{self.port}')} --listen "
                          f"127.0.0.1:{self.port} --http 127.0.0.1:{self.http} {more}", "live at")

    def site(self, command: str) -> subprocess.Popen[bytes]:
        return self.start(command, "waiting for a run")

    def invite(self, words: str) -> str:
        return self.call(f"parley invite --dir hub {words}").splitlines()[0]

    def audit(self, event: str) -> list[dict[str, str]]:
        lines = (self.folder / "hub/audit.jsonl").read_text().splitlines()
        return [entry for entry in map(json.loads, lines) if entry["event"] == event]
