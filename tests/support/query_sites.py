"""A queue with sites whose data sets are commands or SQL."""

import json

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
            f"--site {name}/site.textproto --state {name}/state --data-root {name}/data")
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
                                    self.lines(f"approve --state {site}/state")))
        return self.parley(f"approve --state {site}/state {name} --yes")
