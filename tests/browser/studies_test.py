#!/usr/bin/python3
"""Who sees a study's runs, and what its sites get: commands, folders and both pages.

    studies_test.py BIN [--pictures FOLDER]

Needs Debian's chromium; the exit code is 77, skipped, without it.
"""

from __future__ import annotations

import csv
import http.client
import pathlib
import ssl
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "support"))
from chromium import Chromium, Page, require_chromium  # noqa: E402
from processes import Server  # noqa: E402
from site_case import LOCAL, SiteCase  # noqa: E402
from waiting import wait_for_text, wait_until  # noqa: E402

SiteCase.bin = pathlib.Path(sys.argv[1]).resolve()
PICTURES = pathlib.Path(sys.argv[3]) if sys.argv[2:3] == ["--pictures"] else None
MARKUP = "<img src=x>"
STUDY = """study { name: "wards" purpose: "Who gets sick?" analysts: ["ann", "amy"]
  sites: ["north", "south", "east"] end_date: "2999-12-31" analyses: [FIT, DESCRIPTION, TRAINING]
  outcomes: "sick" covariates: ["age", "ward"] }"""
FIT = f"""model {{ logistic {{}} }} local {{ newton {{}} }} cohort {{ min: 2 }}
data {{ formula: "sick ~ age + ward" where: 'ward != "{MARKUP}"' }}"""
TABLE = """describe {} cohort { min: 2 } data { where: 'ward != "C"' }"""
WITHHOLD = "checkpoints { withhold_final_model: true }"
ROLES = {"coordinator": "localhost", "client": "north south east west",
         "researcher": "ann amy bob", "operator": "olga"}


def token_of(user: str) -> str:
    return f"the-password-of-{user}"


class StudiesTest(SiteCase):
    def key(self, name: str) -> tuple[str, ...]:
        certs = self.folder / "certs"
        return ("--tls-ca", f"{certs}/ca.pem", "--tls-cert", f"{certs}/{name}.pem",
                "--tls-key", f"{certs}/{name}.key")

    def ask(self, name: str, command: str, code: int = 0) -> str:
        words = command.replace("HUB", self.address).split()
        return self.parley(*words, *self.key(name), code=code)

    def start_queue(self, page: str) -> Server:
        server = self.serve(*self.key("localhost"), "--http", page, "--http-models",
                            "--http-token", str(self.folder / "tokens"))
        self.address = "localhost:" + self.address.rpartition(":")[2]
        wait_until((self.folder / "runs/http-address").exists)
        self.port = int((self.folder / "runs/http-address").read_text().rpartition(":")[2])
        return server

    def get(self, path: str, user: str = "shared", certificate: str = "") -> tuple[int, str]:
        connection = http.client.HTTPConnection("127.0.0.1", self.port)
        if certificate:
            _, authority, _, chain, _, key = self.key(certificate)
            context = ssl.create_default_context(cafile=authority)
            context.load_cert_chain(chain, key)
            connection = http.client.HTTPSConnection("localhost", self.port, context=context)
        self.addCleanup(connection.close)
        connection.request("GET", path, headers={"Authorization": f"Bearer {token_of(user)}"})
        response = connection.getresponse()
        return response.status, response.read().decode(errors="replace")

    def look(self, page: Page, name: str) -> None:
        self.assertEqual((page.errors, page.evaluate("document.images.length")), ([], 0))
        if PICTURES:
            PICTURES.mkdir(parents=True, exist_ok=True)
            page.screenshot(PICTURES / f"studies-{name}.png")

    def test_a_study(self) -> None:
        self.parley("certs", "init")
        for role, names in ROLES.items():
            self.parley("certs", "add", *names.split(), "--role", role)
        self.write("tokens", token_of("shared") + "".join(
            f"\nuser={user} {token_of(user)}" for user in ("amy", "bob", "*"))).chmod(0o600)
        server = self.start_queue("127.0.0.1:0")
        self.write("east.csv",
                   (self.folder / "west.csv").read_text().replace("ward", "confidential"))
        self.write("reviews", 'submitters: "*"')
        flags = {"north": ("--http", "127.0.0.1:0"), "south": ("--site-file", "reviews")}
        for site in ROLES["client"].split():
            self.client(site, *self.key(site), *flags.get(site, ()))
            wait_for_text(self.folder / f"{site}.log", "waiting for a run")
        self.credentials = self.key("ann")
        for name, text in (("secret-table", TABLE + STUDY), ("open", TABLE),
                           ("secret-kept", TABLE + STUDY + WITHHOLD),
                           ("secret-fit", FIT + STUDY)):
            self.finish(self.submit(name, text))
        self.check_results()
        self.submit("secret-stuck", FIT.replace("min: 2", "min: 3") + STUDY)
        wait_until(lambda: "run secret-stuck-1: " in self.ask("amy", "sites HUB --json"))
        self.check_commands()
        self.check_routes()
        with Chromium(self.folder / "home") as browser:
            self.check_live_page(browser)
            self.check_site_page(browser)
        self.check_starting_from_a_study()

        server.__exit__()
        (self.folder / "runs/http-address").unlink(missing_ok=True)
        self.write("runs/secret-table-1/run.textproto", "")  # Damage does not reveal a run.
        self.start_queue("0.0.0.0:0")
        self.check_commands()
        for name, sees in (("amy", True), ("olga", True), ("bob", False), ("north", False)):
            self.assertEqual("secret" in self.get("/api/runs", certificate=name)[1], sees, name)
        self.assertNotIn("secret", (self.folder / "west.log").read_text())

    def check_results(self) -> None:
        for site in ("north", "south"):
            results = self.folder / site / "results"
            for run, ending, command in (("secret-fit-1", "fit", "summary"),
                                         ("secret-table-1", "table1", "describe")):
                wait_until((results / f"{run}.index.json").exists, logs=self.folder)
                rows = list(csv.reader(self.parley(command, f"runs/{run}", "--csv").splitlines()))
                own = [[cell for cell, name in zip(row, rows[0])
                        if name == site or name not in ("north", "south")] for row in rows]
                with (results / f"{run}.{ending}.csv").open(newline="") as file:
                    self.assertEqual(list(csv.reader(file)), own)
            self.assertEqual(list(results.glob("secret-kept*")), [])
            for path in results.iterdir():
                self.assertNotIn(b"confidential", path.read_bytes(), path)
                self.assertNotIn(b"east.csv", path.read_bytes(), path)
        self.assertIn("confidential", (self.folder / "runs/secret-table-1/report.html").read_text())
        self.assertFalse((self.folder / "east/results").exists())

    def check_commands(self) -> None:
        for name in ("amy", "olga", "north"):
            self.assertRegex(self.ask(name, "ls HUB"), "secret-fit-1 .* wards +Logistic regression")
        self.assertIn("odds ratio", self.ask("amy", "summary HUB --run secret-fit-1"))
        for name, command in (("bob", "ls HUB"), ("west", "ls HUB"), ("bob", "watch HUB --json"),
                              ("bob", "logs HUB"), ("bob", "sites HUB --json")):
            self.assertNotIn("secret", self.ask(name, command))
        for name, command in (*(("bob", f"{verb} HUB --run")
                                for verb in ("watch", "summary", "logs", "stop")),
                              *((name, "predict HUB west.csv --run") for name in ("bob", "west"))):
            missing = self.ask(name, f"{command} secret-fit-9", code=1)
            self.assertEqual(self.ask(name, f"{command} secret-fit-1", code=1),
                             missing.replace("fit-9", "fit-1"))

    def check_routes(self) -> None:
        for user, sees in (("amy", True), ("*", True), ("bob", False), ("shared", False)):
            for path in ("/api/runs", "/api/sites", "/metrics"):
                self.assertEqual("secret" in self.get(path, user)[1], sees, (user, path))
            for path in ("/run/%s", "/run/%s/report.html", "/run/%s/model.safetensors",
                         "/api/runs/%s", "/api/runs/%s/rounds"):
                self.assertEqual(self.get(path % "secret-fit-1", user)[0], 200 if sees else 404)
        self.assertEqual(self.get("/run/secret-fit-1/events"), self.get("/run/none/events"))

    def check_starting_from_a_study(self) -> None:
        def submit(name: str, text: str, code: int = 2) -> str:
            self.write("secret-next", text)
            return self.ask(name, "submit secret-next HUB", code)

        (self.folder / "link").symlink_to("runs/secret-fit-1")
        start = FIT.replace("local { newton {} }", LOCAL + "stop { rounds: 1 }")
        start += 'start { run: "runs/secret-fit-1" }'
        own_plan = STUDY.replace("amy", "bob")
        for text in (start, start + own_plan, start.replace("fit-1", "fit-9"),
                     FIT + 'start { file: "link/model.safetensors" }',
                     'describe {} data { train { csv { path: "link/metrics.jsonl" } } }'):
            self.assertIn("there is no run in", submit("bob", text))
        self.assertIn("only a run of that study", submit("amy", start))
        submit("amy", start + STUDY, code=0)

    def check_live_page(self, browser: Chromium) -> None:
        def open_as(user: str) -> Page:
            page = browser.open("about:blank", height=900)
            page.call("Network.enable")
            page.call("Network.setExtraHTTPHeaders",
                      headers={"Authorization": f"Bearer {token_of(user)}"})
            page.call("Page.navigate", url=f"http://127.0.0.1:{self.port}/")
            page.wait_for("['#clients td', '#summary td']"
                          ".every((one) => document.querySelector(one))")
            return page

        self.assertNotIn("secret", open_as("bob").evaluate("document.body.innerHTML"))
        page = open_as("amy")
        self.look(page, "list")
        page.evaluate("""const search = document.querySelector("[placeholder=Search]");
            search.value = "secret-fit"; search.oninput();
            document.querySelector("#summary a").click()""")
        page.wait_for("document.getElementById('fit').innerText.includes('odds ratio')")
        self.assertEqual(page.evaluate("document.querySelectorAll('canvas').length"), 0)
        self.look(page, "fit")
        page.evaluate("document.getElementById('more').click()")
        page.wait_for("document.querySelector('#charts canvas')")

    def check_site_page(self, browser: Chromium) -> None:
        saved = self.folder / "saved"
        browser.call("Browser.setDownloadBehavior", behavior="allow", downloadPath=str(saved))
        page = browser.open((self.folder / "north/page-link").read_text().strip())
        page.wait_for(f"document.getElementById('results').innerText.includes('{MARKUP}')")
        page.evaluate("document.querySelectorAll('#results details')"
                      ".forEach((one, i) => one.open = i < 2)")
        page.wait_for("/odds ratio.*By site/s.test(document.getElementById('results').innerText)")
        self.look(page, "site")
        for place, name in (("results", "secret-fit-1.report.html"),
                            ("record-download", "record.csv")):
            page.call("Runtime.evaluate", userGesture=True,
                      expression=f"document.querySelector('#{place} button').click()")
            wait_until((saved / name).exists)
        # The last entry may still grow.
        self.assertEqual((saved / "record.csv").read_text().splitlines()[:2],
                         self.parley("record", "--dir", "north", "--csv").splitlines()[:2])
        report = browser.open((saved / "secret-fit-1.report.html").as_uri())
        report.wait_for("document.getElementById('fit').innerText.includes('odds ratio')")
        self.look(report, "report")


if __name__ == "__main__":
    require_chromium()
    unittest.main(argv=sys.argv[:1])
