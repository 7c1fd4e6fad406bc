"""Starts programs as systemd does by our unit files, where there is no systemd: it
owns their NOTIFY_SOCKET, and knows when they are to be started again."""

from __future__ import annotations

import pathlib
import queue
import re
import shlex
import signal
import socket
import subprocess
import threading

PATIENCE = 120  # seconds, for what takes a few


class Service:
    """A unit of packaging/systemd. What it has in /etc, /var and /usr/bin is in `root`
    and `bin_dir`."""

    def __init__(self, unit: pathlib.Path, instance: str, root: pathlib.Path,
                 bin_dir: pathlib.Path) -> None:
        text = unit.read_text().replace("%i", instance)
        text = re.sub(r"(?<=[= ])/(?=etc/|var/)", f"{root}/", text)
        self._settings = dict(re.findall(r"^(\w+)=(.*)", text, re.M))
        self._bin_dir = bin_dir
        self.folder = root / "var/lib" / self._settings["StateDirectory"]
        self.folder.mkdir(parents=True, exist_ok=True)
        self._socket = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        self._socket.bind("")  # to a name that is free
        self._said: queue.Queue[str] = queue.Queue()
        self._thread = threading.Thread(target=self._listen, daemon=True)
        self._thread.start()
        self.process: subprocess.Popen[bytes]

    def _listen(self) -> None:
        while text := self._socket.recv(10000):
            for line in text.decode().splitlines():
                self._said.put(line)

    def start(self) -> None:
        """Returns once it is ready."""
        listed = subprocess.check_output(
            ["sh", "-eac", '. "$0"; env -0', self._settings["EnvironmentFile"]], text=True)
        variables = dict(entry.split("=", 1) for entry in listed.split("\0") if entry)
        flags = variables.get("FLAGS", "")
        words = shlex.split(self._settings["ExecStart"].replace("$FLAGS", flags))
        with open(f"{self.folder}.log", "a") as log:
            self.process = subprocess.Popen(
                [self._bin_dir / pathlib.Path(words[0]).name, *words[1:]], stderr=log,
                cwd=self._settings["WorkingDirectory"], stdin=subprocess.DEVNULL,
                env={**variables, "WATCHDOG_USEC": "1000000",
                     "NOTIFY_SOCKET": "@" + self._socket.getsockname()[1:].decode()})
        self.hear("READY=1")

    def hear(self, pattern: str) -> str:
        """Waits until it says a line like that."""
        while not re.fullmatch(pattern, line := self._said.get(timeout=PATIENCE)):
            pass
        return line

    def stop(self) -> None:
        self.process.terminate()
        self.hear("STOPPING=1")
        self.process.wait(PATIENCE)

    def restart(self) -> None:
        self.stop()
        self.start()

    def is_started_again(self) -> bool:
        """Now that it has ended by itself."""
        code = self.process.wait(PATIENCE)
        known = f"{self._settings.get('RestartPreventExitStatus', '')} " \
                f"{self._settings.get('SuccessExitStatus', '')} 0".split()
        if str(code) in known or code in (-signal.SIGTERM, -signal.SIGINT, -signal.SIGHUP):
            return False
        return {"on-failure": True, "on-abnormal": code < 0}[self._settings["Restart"]]

    def close(self) -> None:
        if self.process.poll() is None:
            self.process.kill()
            self.process.wait()
        self._socket.shutdown(socket.SHUT_RDWR)  # ends the thread
        self._thread.join()
        self._socket.close()
