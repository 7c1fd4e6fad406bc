"""A cluster of Slurm with one node, this machine, in a folder of its own (needs root)."""

from __future__ import annotations

import os
import pathlib
import shutil
import socket
import subprocess
from collections.abc import Callable

from ports import reserve_port
from waiting import wait_until

PATIENCE = 120  # seconds, for what takes a few
CONFIG = """
ClusterName=test
SlurmctldHost={host}(127.0.0.1)
SlurmUser=root
AuthType=auth/munge
CredType=cred/munge
AuthInfo=socket={folder}/munge.socket
SlurmctldPort={controller}
SlurmdPort={node}
SlurmctldPidFile={folder}/slurmctld.pid
SlurmdPidFile={folder}/slurmd.pid
StateSaveLocation={folder}/state
SlurmdSpoolDir={folder}/spool
ProctrackType=proctrack/linuxproc
TaskPlugin=task/none
MpiDefault=none
SelectType=select/cons_tres
SelectTypeParameters=CR_CPU
SchedulerParameters=batch_sched_delay=0,sched_interval=1
SlurmdParameters=config_overrides
NodeName={host} NodeAddr=127.0.0.1 CPUs=2 State=UNKNOWN
PartitionName=all Nodes=ALL Default=YES MaxTime=INFINITE State=UP
"""


def why_not() -> str:
    """Why there can be no cluster here, or an empty string."""
    if os.geteuid() != 0:
        return "Slurm's daemons need root"
    for program in ("munged", "slurmctld", "slurmd", "sbatch"):
        if shutil.which(program) is None:
            return f"there is no {program}: apt-get install slurm-wlm"
    return ""


class Cluster:
    """Use it in a with statement; `environment` is for its commands."""

    def __init__(self, folder: str) -> None:
        self.folder = pathlib.Path(folder)
        self.environment = {**os.environ, "SLURM_CONF": f"{folder}/slurm.conf"}
        self._daemons: list[subprocess.Popen[bytes]] = []

    def __enter__(self) -> Cluster:
        try:
            self._start()
        except BaseException:
            self.__exit__()
            raise
        return self

    def _start(self) -> None:
        for name in ("state", "spool"):
            (self.folder / name).mkdir()
        key = self.folder / "munge.key"
        key.write_bytes(os.urandom(128))
        key.chmod(0o400)
        (self.folder / "slurm.conf").write_text(CONFIG.format(
            host=socket.gethostname().partition(".")[0], folder=self.folder,
            controller=reserve_port(), node=reserve_port()))
        # Forced: others than root cannot come to the socket, and need not.
        files = [f"--{kind}-file={self.folder}/munge.{kind}" for kind in ("pid", "log", "seed")]
        self._daemon("munged", "--foreground", "--force", f"--key-file={key}", *files,
                     f"--socket={self.folder}/munge.socket")
        self._wait_for("socket of munged", lambda: (self.folder / "munge.socket").exists())
        self._daemon("slurmctld", "-D")
        self._daemon("slurmd", "-D")
        self._wait_for("node", lambda: self.command("sinfo", "-h", "-o", "%T") == "idle")

    def _daemon(self, *words: str) -> None:
        with open(self.folder / f"{words[0]}.said", "w") as log:
            self._daemons.append(subprocess.Popen(
                words, cwd=self.folder, env=self.environment, stdin=subprocess.DEVNULL,
                stdout=log, stderr=log))

    def _wait_for(self, what: str, condition: Callable[[], bool]) -> None:
        def ended() -> list[object]:
            return [daemon.args for daemon in self._daemons if daemon.poll() is not None]

        def details() -> str:
            said = "\n".join(f.read_text()[-2000:] for f in self.folder.glob("*.said"))
            return f"{what}; ended: {ended()}\n{said}"

        wait_until(lambda: condition() or ended(), details)
        if ended():
            raise RuntimeError(f"no {details()}")

    def command(self, *words: str) -> str:
        """What it prints; where it fails, nothing."""
        return subprocess.run(words, env=self.environment, capture_output=True, text=True,
                              check=False).stdout.strip()

    def __exit__(self, *_: object) -> None:
        self.command("scancel", "--user=root")
        for daemon in reversed(self._daemons):
            daemon.terminate()
            try:
                daemon.wait(PATIENCE)
            except subprocess.TimeoutExpired:
                daemon.kill()
                daemon.wait()
