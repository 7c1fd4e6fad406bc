#!/usr/bin/python3
"""The results, downloads and dates of a queue's runs on the live page.

    results_test.py BIN [--pictures FOLDER]

Needs Debian's chromium; the exit code is 77, skipped, without it.
"""

import http.client
import json
import math
import pathlib
import random
import ssl
import sys
import time
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "support"))
from chromium import Chromium, require_chromium  # noqa: E402
from guards import GuardTest, tls_flags  # noqa: E402

PICTURES = pathlib.Path(sys.argv[3]) if sys.argv[2:3] == ["--pictures"] else None
OLD = "old" if PICTURES else "<b>old"  # A category must stay text.
TOKEN = "0123456789abcdef"
LOGIN = {"Authorization": f"Bearer {TOKEN}"}
SITES = ("north", "south", "west")
COLUMNS = 'prepare { auto {} } columns: ["age", "arm"]'
STEPS = "local { gd { steps: 2 } step_size { initial: 0.5 } } stop { rounds: 8 }"
RUNS = {
    "fit": f"model {{ logistic {{}} }} data {{ {COLUMNS} }} local {{ newton {{}} }}",
    "table": 'describe { survival { time: "days" times: [20, 40, 60] by: "arm" } }',
    "training": f"model {{ logistic {{}} }} data {{ {COLUMNS} held_out: 0.2 }} {STEPS}",
    "gossip": f"""model {{ logistic {{}} }} gossip {{ topology {{ ring {{}} }} }} {STEPS}
                  data {{ {COLUMNS} held_out: 0.2 partition {{ parts: 3 }} }}""",
    "broken": f"""model {{ logistic {{}} }} {STEPS} limits {{ unfit_seconds: 1 }}
                  data {{ prepare {{ auto {{}} }} columns: ["weight"] }}""",
}
CHECK = "JSON.parse(document.documentElement.dataset.check)"
ENDED = "/finished|failed/.test(JSON.parse(document.documentElement.dataset.live).state)"
CARDS = "[...document.querySelectorAll('.card, .tiles')].filter((card) => card.offsetHeight > 0)"
LINKS = "[...document.querySelectorAll('#downloads a')].map((link) => link.pathname)"


def rows(seed):
    draw = random.Random(seed)
    lines = ["age,arm,days,died"]
    for _ in range(200):
        age, new = draw.randint(30, 85), draw.random() < 0.5
        died = draw.random() < 1 / (1 + math.exp(1.2 * new - 0.5 - 0.04 * (age - 57)))
        lines.append(f"{age},{'new' if new else OLD},{draw.randint(1, 90)},"
                     f"{'yes' if died else 'no'}")
    return "\n".join(lines) + "\n"


class ResultsTest(GuardTest):
    bin = pathlib.Path(sys.argv[1]).resolve()

    def start_queue(self, flags):
        self.server, address = self.serve(
            f"--queue --dir runs --listen localhost:0 --audit audit.log {flags} "
            + tls_flags("localhost"))
        self.address = "localhost:" + address.rpartition(":")[2]
        self.port = int(self.read("runs/http-address").rpartition(":")[2])

    def restart(self, flags):
        self.server.terminate()
        self.assertEqual(self.server.wait(), 0)
        self.start_queue(flags)

    def submit(self, name):
        self.write(f"{name}.textproto",
                   RUNS[name] + ("" if name == "gossip" else " cohort { min: 3 }"))
        self.check_call(f"parley submit {name}.textproto {self.address} {tls_flags('ann')}")

    def get(self, path, headers=None, certificate=None, method="GET"):
        connection = http.client.HTTPConnection("127.0.0.1", self.port)
        if certificate:
            context = ssl.create_default_context(cafile=self.cwd / "certs/ca.pem")
            context.load_cert_chain(*(self.cwd / f"certs/{certificate}.{ending}"
                                      for ending in ("pem", "key")))
            connection = http.client.HTTPSConnection("localhost", self.port, context=context)
        self.addCleanup(connection.close)
        connection.request(method, path, headers=headers or {})
        response = connection.getresponse()
        return response.status, response.read()

    def runs(self, headers=None):
        return {run["run"]: run for run in json.loads(self.get("/api/runs", headers)[1])}

    def open(self, path, headers=None):
        page = self.browser.open("about:blank")
        page.call("Network.enable")
        page.call("Network.setExtraHTTPHeaders", headers=headers or {})
        page.call("Page.navigate", url=f"http://127.0.0.1:{self.port}{path}?check")
        return page

    def look_at(self, page, name):
        """Checks what must hold on every page, closes it, and returns its cards' texts."""
        check = page.evaluate(CHECK)
        self.assertEqual((check["errors"], check["blank"], page.errors), ([], [], []), name)
        self.assertNotIn("_", "".join(check["charts"]))
        self.assertEqual(page.evaluate(
            f"{CARDS}.filter((card) => !card.querySelector('td, canvas, dd, svg, b'))"
            ".map((card) => card.innerText)"), [], name)
        self.assertEqual(page.evaluate("document.querySelectorAll('.card b').length"), 0)
        cards = page.evaluate(f"{CARDS}.map((card) => card.innerText)")
        for screen, width in (("desktop", 1200), ("phone", 390)) if PICTURES else [("", 390)]:
            for height in ("800", "document.documentElement.scrollHeight")[:2 if PICTURES else 1]:
                page.call("Emulation.setDeviceMetricsOverride", width=width, deviceScaleFactor=1,
                          height=page.evaluate(height), mobile=False)
                page.evaluate("new Promise((done) => requestAnimationFrame("
                              "() => requestAnimationFrame(done)))")
            self.assertLessEqual(page.evaluate("document.documentElement.scrollWidth"), width, name)
            if PICTURES:
                PICTURES.mkdir(parents=True, exist_ok=True)
                page.screenshot(PICTURES / f"{name}-{screen}.png")
        page.close()
        return cards

    def test_results_on_the_live_page(self):
        self.check_call("parley certs init")
        for name, role in (("localhost", "coordinator"), ("ann", "researcher"),
                           *((site, "client") for site in SITES)):
            self.check_call(f"parley certs add {name} --role {role}")
        self.write("tokens", TOKEN)
        (self.cwd / "tokens").chmod(0o600)
        self.browser = self.enterContext(Chromium(self.cwd / "browser"))
        self.start_queue("--http 127.0.0.1:0")
        self.check_open_pages_get_their_results()
        before = self.check_ended_runs_are_quiet()
        self.restart("--http 127.0.0.1:0 --http-token tokens --http-models")
        self.check_pages_after_a_restart(before)
        (self.cwd / "runs/fit-1/submit_time").unlink()  # Earlier releases wrote none.
        self.restart("--http 0.0.0.0:0 --http-token tokens")
        self.check_roles()
        listed = json.loads(self.get("/api/runs/fit-1", certificate="ann")[1])
        self.assertEqual((listed["submit_time"], listed["end_time"]),
                         ("0", before["fit-1"]["end_time"]))

    def check_open_pages_get_their_results(self):
        self.begin = int(time.time())
        for name in RUNS:
            self.submit(name)
        fit, training = self.open("/run/fit-1"), self.open("/run/training-1")
        for page in (fit, training):
            page.wait_for("document.getElementById('notes').innerText.includes('will appear')")
        self.clients = []
        for seed, site in enumerate(SITES):
            self.write(f"{site}.csv", rows(seed))
            self.clients.append(self.start(
                f"{site}.log", f"parley-client --server {self.address} --name {site} "
                f"--data csv:{site}.csv,target=died {tls_flags(site)}"))
        fit.wait_for(ENDED)
        self.assertRegex(fit.evaluate(f"{CARDS}[0].innerText"),
                         f"(?s)^Logistic.*odds ratio.*vs {OLD}")
        # Without a login, the page gives no more than gRPC does without a certificate.
        self.assertEqual(fit.evaluate(LINKS), ["/run/fit-1/report.html"])
        self.assertEqual(self.get("/run/fit-1/model.safetensors")[0], 403)
        self.assertTrue(self.audited("refused", "role viewer"))
        training.wait_for(ENDED)
        text = training.evaluate("document.body.innerText")
        self.assertIn("F1 (positive: yes)", text)
        self.assertNotIn("will appear", text)
        fit.close()
        training.close()

    def check_ended_runs_are_quiet(self):
        self.wait_until(lambda: all(int(run["end_time"]) for run in self.runs().values()))
        runs = self.runs()
        self.assertEqual([run["state"] for run in runs.values()], 4 * ["FINISHED"] + ["FAILED"])
        metrics = self.get("/metrics")[1].decode()
        for name, run in runs.items():
            times = [self.begin, int(run["submit_time"]), int(run["end_time"]), time.time()]
            self.assertEqual(times, sorted(times))
            for series, value in (("run_end_seconds", run["end_time"]), ("clients", 0),
                                  ("awaited", 0), ("asked", 0)):
                self.assertIn(f'parley_{series}{{run="{name}"}} {value}\n', metrics)
        self.assertNotIn("parley_eta_seconds{", metrics)
        date = r"\d{4}-\d\d-\d\d \d\d:\d\d"
        self.assertRegex(self.call(f"parley ls {self.address} {tls_flags('ann')}").stdout,
                         f"fit-1 .* {date} +{date} +ann ")
        self.assertRegex(self.call("parley ls runs").stdout, f"fit-1 .* {date} .* ann")

        page = self.open("/")
        page.wait_for("['#clients td', '#summary td'].every((one) => document.querySelector(one))")
        self.assertRegex(self.look_at(page, "list")[0],
                         rf"(?s)^Runs.*broken-1\s+failed\s+{date} UTC\s+ann\s+{date} UTC.*fit-1")

        def sites():
            return {(site["state"], site["last_error"][:12])
                    for site in json.loads(self.get("/api/sites")[1])["site"]}

        self.wait_until(lambda: sites() == {("idle", "run broken-1")})
        self.submit("table")
        self.wait_until(lambda: sites() == {("idle", "")})
        for client in self.clients:
            self.kill(client)
        return runs

    def check_pages_after_a_restart(self, before):
        after = self.runs(LOGIN)
        for name, run in before.items():
            for field in ("submit_time", "end_time", "submitted_by"):
                self.assertEqual(after[name][field], run[field])
        cards = {}
        for name in RUNS:
            page = self.open(f"/run/{name}-1", LOGIN)
            page.wait_for(ENDED)
            self.assertRegex(page.evaluate("document.getElementById('dates').innerText"),
                             r"^Submitted 2.* by ann\s+Ended 2")
            links = page.evaluate(LINKS)
            self.assertEqual(len(links), 2 if name in ("fit", "training", "gossip") else 1,
                             name)
            for link in links:
                stored = self.cwd / link.replace("/run/", "runs/")
                self.assertEqual(self.get(link)[0], 401)
                self.assertEqual(self.get(link, LOGIN), (200, stored.read_bytes()))
            if PICTURES and name == "fit":  # For the manual.
                page.call("Emulation.setDeviceMetricsOverride", width=1120, height=445,
                          deviceScaleFactor=1, mobile=False)
                page.screenshot(PICTURES / "fit-top.png")
            cards[name] = self.look_at(page, name)
        self.assertRegex(cards["fit"][0], "^Logistic regression")
        self.assertRegex("\n".join(cards["table"]), "(?s)^Table 1.*Kaplan-Meier")
        self.assertEqual(cards["broken"], [])
        self.assertEqual(self.get("/run/table-1/model.safetensors", LOGIN)[0], 404)

    def check_roles(self):
        earlier = len(self.audited("read"))
        model = "/run/fit-1/model.safetensors"
        for path in (model, "/run/fit-1/report.html"):
            self.assertEqual(self.get(path, certificate="north")[0], 401)
            self.assertEqual(self.get(path, certificate="ann")[0], 200)
        self.assertEqual(self.get(model, certificate="ann", method="HEAD")[0], 200)
        # Without --http-models, a token shows the page but gives no model.
        token = {"Authorization": f"Bearer {TOKEN}"}
        self.assertEqual(self.get("/run/fit-1/report.html", token, "north")[0], 200)
        self.assertEqual(self.get(model, token, "north")[0], 403)
        reads = [(entry["name"], entry["run"]) for entry in self.audited("read")]
        self.assertEqual((reads[0], reads[earlier:]), (("", "fit-1"), [("ann", "fit-1")]))


if __name__ == "__main__":
    require_chromium()
    unittest.main(argv=sys.argv[:1])
