"""Follows a page of the manual as its reader would, with all its machines on this one."""

from __future__ import annotations

import contextlib
import os
import pathlib
import re
import signal
import subprocess
import tempfile
from typing import Any

from manual import TOP, Page
from names import environment
from ports import reserve_port
from waiting import wait_until

PATIENCE = 300  # seconds, for what takes a few


class Terminal:
    """One command, started in a shell."""

    def __init__(self, command: str, **options: Any) -> None:
        self.command = command
        self._output = tempfile.TemporaryFile("a+")
        self.process = subprocess.Popen(
            ["bash", "-eo", "pipefail", "-c", command], stdin=subprocess.DEVNULL,
            stdout=self._output, stderr=self._output, start_new_session=True, **options)

    def output(self) -> str:
        size = os.fstat(self._output.fileno()).st_size
        return os.pread(self._output.fileno(), size, 0).decode(errors="replace")

    def wait_for(self, text: str) -> None:
        """Waits until it has printed this. If it ends first, it has to succeed."""
        wait_until(lambda: text in self.output() or self.process.poll() is not None,
                   f"'{text}' from {self.command}")
        if self.process.poll() is not None:
            self.wait()

    def wait(self) -> str:
        """Returns its output. It has to succeed."""
        with contextlib.suppress(subprocess.TimeoutExpired):
            self.process.wait(PATIENCE)
        output = self.output()
        if self.process.returncode != 0:
            raise AssertionError(f"{self.command}\nexit code {self.process.returncode}\n{output}")
        return output

    def close(self) -> None:
        if self.process.poll() is None:
            os.killpg(self.process.pid, signal.SIGKILL)
            self.process.wait()
        self._output.close()


class Reader(contextlib.ExitStack):
    """Use it in a with statement. A block's clients run side by side, and the next block waits
    for the end of their run. A queue, or a coordinator without clients, stays up until the next
    coordinator starts or the page ends. `parley serve` and the sites of `parley join` stay up
    until the reader is closed. A page that joins without inviting gets a coordinator and an
    analyst, as in docs/consortium.md."""

    def __init__(self, bin_dir: pathlib.Path, folder: pathlib.Path, page: Page) -> None:
        super().__init__()
        self._folder, self._page = folder, page
        self._env = environment(folder, *set(re.findall(r"[\w-]+\.example\b", page.text)),
                                PATH=f"{bin_dir}:{os.environ['PATH']}", no_grpc_proxy="example",
                                PARLEY_HOME=str(folder / "analyst"))
        self._invitations: dict[str, str] = {}
        self._joining: list[Terminal] = []
        self._members: dict[str, Terminal] = {}
        self._ports: dict[str, int] = {}
        self._servers: list[Terminal] = []
        self._clients: list[Terminal] = []
        (folder / "examples").symlink_to(TOP / "examples")

    def follow(self, by: str | None = None, page: Page | None = None) -> None:
        """Saves the page's files, and runs the blocks that have this `by` mark. A further `page`
        finds the consortium of the first."""
        for block in (page or self._page).blocks:
            if name := block.file_name():
                (self._folder / name).write_text(self._localized(block.text))
            if block.language != "sh" or "skip" in block.marks or block.marks.get("by") != by:
                continue
            for command in block.commands():
                if command.startswith("parley join"):
                    self._join(command)
                    continue
                while self._joining:
                    self._joining.pop().wait_for("waiting for a run")
                if command.startswith("parley serve"):
                    self._serve_consortium(command)
                elif command.startswith("parley invite"):
                    self._invite(command)
                elif command.startswith("parley-server"):
                    self.serve(command)
                elif command.startswith("parley-client"):
                    self._clients.append(self._start(f"exec {command}"))
                elif command.startswith("parley approve"):  # A later command sends the request.
                    self._start(f"until {command}; do sleep 0.2; done")
                elif re.match(r"parley (run|simulate|study) ", command):
                    self.run(f"{command} {block.marks.get('with', '')}")
                else:
                    self.run(command)
            if self._clients and not any("--queue" in s.command for s in self._servers):
                self._finish(stop=False)
        self._finish(stop=True)

    def run(self, command: str) -> str:
        return self._start(command).wait()

    def _start(self, command: str, **options: Any) -> Terminal:
        terminal = Terminal(self._localized(command), cwd=self._folder, env=self._env, **options)
        self.callback(terminal.close)
        return terminal

    def serve(self, command: str) -> None:
        if "--listen" not in command and "--resume" not in command:
            raise AssertionError(f"{command}\nneeds --listen, for the test to choose a free port")
        self._finish(stop=True)
        ready, write = os.pipe()
        self._servers.append(self._start(f"exec {command} --ready-fd {write}", pass_fds=[write]))
        os.close(write)
        with os.fdopen(ready) as pipe:
            if not pipe.readline():
                self._finish(stop=False)

    def _serve_consortium(self, command: str) -> None:
        self._start(f"exec {command} --listen 127.0.0.1:7070 --http 127.0.0.1:8080").wait_for(
            "live at")

    def _invite(self, command: str) -> None:
        for line, name in re.findall(r"^(parley://(\w+)@\S+)$", self.run(command), re.M):
            self._invitations[name] = line

    def _join(self, command: str) -> None:
        """Pastes the invitation. The next command of another kind waits until it has joined."""
        if running := self._members.get(command.split()[2]):  # The site is started anew.
            running.process.terminate()
            running.wait()
            self._joining.append(self._start(f"exec {command}"))
            return
        shortened, name = re.findall(r"(parley://(\w+)@…)", command)[0]
        if not self._invitations:
            self._serve_consortium("parley serve hub --address localhost:7070")
            self._invite("parley invite alice --role analyst --dir hub")
            self._join("parley join parley://alice@…")
        if name not in self._invitations:
            self._invite(f"parley invite {name} --dir hub")
        pasted = command.replace(shortened, self._invitations[name])
        self._members[name] = self._start(f"exec {pasted}")
        self._joining.append(self._members[name])

    def _finish(self, stop: bool) -> None:
        for terminal in self._clients + self._servers:
            if stop:
                terminal.process.terminate()
                # One that was exiting anyway no longer handles the signal.
                if terminal.process.wait(PATIENCE) == -signal.SIGTERM:
                    continue
            terminal.wait()
        self._clients, self._servers = [], []

    def _localized(self, text: str) -> str:
        """With loopback, free ports, and kits where they were made."""
        text = text.replace("0.0.0.0:", "127.0.0.1:").replace("localhost:", "127.0.0.1:")
        text = text.replace("--kit ", "--kit certs/")
        return re.sub(r":(70\d\d|8080)\b", lambda port: f":{self._port_for(port[1])}", text)

    def _port_for(self, written: str) -> int:
        if written not in self._ports:
            self._ports[written] = reserve_port()
        return self._ports[written]
