"""A queue with sites whose data sets are commands or SQL."""

import json
import os
import pathlib
import shutil
import signal
import subprocess
import tempfile

from guards import GuardTest


class QuerySitesCase(GuardTest):
    def setUp(self):
        super().setUp()
        _, self.address = self.serve("--queue --dir runs --listen 127.0.0.1:0")

    def site(self, name, text=None, flags=""):
        """Its files are outside of both its working folder and its data root."""
        (self.cwd / name / "data").mkdir(parents=True, exist_ok=True)
        if text is not None:
            self.write(f"{name}/site.textproto", text)
        process = self.start(
            f"{name}.log", f"parley-client --server {self.address} --name {name} {flags} "
            f"--site-file {name}/site.textproto --state {name}/state --data-root {name}/data")
        self.wait_until(lambda: any(site["name"] == name and site["connected"]
                                    for site in self.lines(f"sites {self.address}")),
                        lambda: self.read(f"{name}.log"))
        return process

    def parley(self, command, code=0):
        done = self.call(f"parley {command}")
        self.assertEqual(done.returncode, code, done.stdout)
        return done.stdout

    def lines(self, command):
        return [json.loads(line) for line in self.parley(f"{command} --json").splitlines()
                if line.startswith("{")]

    def copies(self):
        return list(self.cwd.glob("*/state/copies/run-*/*.csv"))

    def approve(self, site, name):
        self.wait_until(lambda: any(request["run"] == name for request in
                                    self.lines(f"approve --dir {site}/state")))
        return self.parley(f"approve --dir {site}/state {name} --yes")

    def start_postgres(self):
        """It listens only on a socket in a new folder, which the services a, b and c name."""
        programs = max(pathlib.Path("/usr/lib/postgresql").glob("*/bin"))
        folder = self.enterContext(tempfile.TemporaryDirectory(dir="/tmp"))
        user = "nobody" if os.getuid() == 0 else None  # PostgreSQL refuses root.
        if user:
            shutil.chown(folder, user)
        subprocess.run([programs / "initdb", "-N", "-A", "trust", "-U", "site", "db"], cwd=folder,
                       user=user, check=True, stdout=subprocess.DEVNULL)
        server = subprocess.Popen([programs / "postgres", "-F", "-D", "db", "-h", "", "-k", folder],
                                  cwd=folder, user=user)
        self.addCleanup(server.wait)
        self.addCleanup(server.send_signal, signal.SIGINT)
        self.write("services", "".join(f"[{name}]\nhost={folder}\nuser=site\ndbname=postgres\n"
                                       f"options=-csearch_path={name}\n" for name in "abc"))
        os.environ["PGSERVICEFILE"] = str(self.cwd / "services")
        self.wait_until(lambda: subprocess.call(["pg_isready", "-qd", "service=a"]) == 0)

    def psql(self, site, text):
        subprocess.run(["psql", f"service={site}", "-Xq", "-v", "ON_ERROR_STOP=1"], input=text,
                       text=True, cwd=self.cwd, check=True)
