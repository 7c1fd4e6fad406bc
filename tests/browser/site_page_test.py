#!/usr/bin/python3
"""The page of a site's administrator as a browser shows it.

    site_page_test.py BIN [--pictures FOLDER]

Needs Debian's chromium; the exit code is 77, skipped, without it.
"""

from __future__ import annotations

import functools
import hashlib
import http.client
import http.server
import json
import pathlib
import secrets
import sys
import threading
import unittest
import urllib.parse

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "support"))
from chromium import Chromium, Page, require_chromium  # noqa: E402
from site_case import TRAIN, SiteCase  # noqa: E402
from waiting import wait_until  # noqa: E402

SiteCase.bin = pathlib.Path(sys.argv[1]).resolve()
PICTURES = pathlib.Path(sys.argv[3]) if sys.argv[2:3] == ["--pictures"] else None
MARKUP = "<img src=x onerror=alert(1)>"
SITE = """max_epsilon: 8 approve_exact_analyses: true approval {}
dataset { name: "cohort" data: "csv:north.csv,target=sick" }"""
TABLE = f"""describe {{}} cohort {{ min: 1 }}
data {{ dataset: "cohort" where: 'ward != "{MARKUP}"' }}"""


def shows(place: str, text: str) -> str:
    return f"document.getElementById('{place}').innerText.includes({json.dumps(text)})"


def plan_request(purpose: bytes) -> bytes:
    """Returns north's serialized RunRequest for a plan of the study "wards", with run_id 1."""
    def field(tag: bytes, content: bytes) -> bytes:
        return tag + bytes([len(content)]) + content

    name = field(b"\x0a", b"wards")
    config = name + field(b"\xc2\x01", name + field(b"\x12", purpose))
    run_id = b"\x09\x01" + bytes(7)
    return (run_id + field(b"\x1a", config) + field(b"\x3a", b"north") + b"\x80\x01\x01"
            + field(b"\xaa\x01", field(b"\x1a", b"3 patients lack chol.")))


class SitePageTest(SiteCase):
    def start_site(self) -> urllib.parse.SplitResult:
        """Starts the client, and returns its link."""
        self.write("site", SITE)
        file = self.folder / "north/page-link"
        file.unlink(missing_ok=True)
        self.north = self.client("north", "--site-file", "site", "--http", "127.0.0.1:0",
                                 own_data=False)
        wait_until(lambda: file.exists() and file.read_text().endswith("\n"), logs=self.folder)
        return urllib.parse.urlsplit(file.read_text().strip())

    def decide(self, page: Page, run: str, button: str, picture: str = "") -> None:
        page.wait_for(shows("requests", run))
        page.evaluate(f"""[...document.querySelectorAll(".request")]
            .filter((card) => card.firstChild.textContent.endsWith("{run}"))
            .flatMap((card) => [...card.querySelectorAll("button")])
            .find((button) => button.textContent === "{button}").click()""")
        page.wait_for(shows("question", run))
        page.evaluate("document.getElementById('by').value = '<b>Dr. Øst & Co'")
        if picture:
            self.look(page, picture)
        page.evaluate("document.getElementById('confirm').click()")
        page.wait_for(f"!document.querySelector('dialog').open && !{shows('requests', run)}")

    def look(self, page: Page, name: str) -> None:
        for device, width in (("phone", 390), ("desktop", 1120)):
            page.call("Emulation.setDeviceMetricsOverride", width=width, height=1500,
                      deviceScaleFactor=1, mobile=False)
            self.assertLessEqual(page.evaluate("document.documentElement.scrollWidth"), width)
            if PICTURES:
                PICTURES.mkdir(parents=True, exist_ok=True)
                page.screenshot(PICTURES / f"site-{name}-{device}.png")

    def test_deciding_in_a_browser(self) -> None:
        server = self.serve()
        link = self.start_site()
        with Chromium(self.folder / "home") as browser:
            page = browser.open(link._replace(fragment="").geturl())
            page.wait_for(shows("problems", "page-link"))
            page.call("Page.navigate", url=link.geturl())
            page.wait_for(shows("site-link", f"Connected to the coordinator at {self.address}"))
            self.assertEqual(page.evaluate("location.hash"), "")
            page.wait_for(shows("datasets", "age, ward, sick"))
            self.look(page, "idle")

            private = self.submit("private", TRAIN.replace("held_out", 'dataset: "cohort" held_out')
                                  + "cohort { min: 1 } stop { rounds: 2 }"
                                  + "privacy { dp { epsilon: 3 } }")
            table, unwanted = self.submit("table", TABLE), self.submit("unwanted", TABLE)
            self.decide(page, unwanted, "Reject")
            self.decide(page, private, "Approve")
            self.finish(private)
            page.wait_for(shows("record", "approved by <b>Dr. Øst & Co"))
            page.wait_for(shows("work", "waiting for approval"))
            page.wait_for(shows("requests", MARKUP))
            self.look(page, "request")
            self.attack_from_another_origin(browser, link)
            self.decide(page, table, "Approve outside the budget", picture="dialog")
            self.finish(table)
            page.wait_for(shows("budgets", "1 exact analysis outside the budget"))
            self.assertRegex(page.evaluate("document.getElementById('budgets').innerText"),
                             r"[1-9][\d.]* % used\s+ε [\d.]+ of 8")
            page.wait_for(shows("record", table))
            page.evaluate("document.querySelector('#record .entry').open = true")
            page.wait_for(shows("record", MARKUP))
            self.assertEqual(page.evaluate("document.querySelectorAll('img, span b').length"), 0)
            self.look(page, "record")
            self.assertEqual(self.entries("north", table)[0]["approved_by"],
                             "<b>Dr. Øst & Co (on the page)")
            self.assertIn("rejected", self.entries("north", unwanted)[0]["errors"])
            self.withdraw_from_a_study(page)
            self.assertEqual(page.errors, [])

            server.__exit__()
            page.wait_for(shows("site-link", "Not connected"))
            self.north.terminate()
            self.assertEqual(self.north.wait(100), 0)
            page.wait_for(shows("problems", "does not respond"))
            self.assertTrue(page.evaluate("document.getElementById('site').hidden"))

    def withdraw_from_a_study(self, page: Page) -> None:
        approvals = self.folder / "north/approvals"
        for request in map(plan_request, (b"first", b"amended")):
            digest = hashlib.sha256(request).hexdigest()[:32]
            (approvals / f"{1:016x}.{digest}.pending").write_bytes(request)
            page.wait_for(shows("requests", "Study plan: wards"))
            page.evaluate("document.querySelector('#requests [value=leave-out]').click()")
            self.decide(page, "wards", "Approve")
        self.assertEqual(page.evaluate("document.querySelectorAll('#studies .entry').length"), 1)
        page.evaluate("document.querySelector('#studies details').open = true")
        self.look(page, "study")
        page.wait_for("document.querySelector('#studies [value=leave-out]').checked")
        click = ".forEach((one) => document.querySelector(one).click())"
        page.evaluate("['#studies [value=accept]', '#studies fieldset button', '#confirm']" + click)
        page.wait_for(shows("record", "Differences: accept"))
        page.evaluate("['#studies .entry > .actions button', '#confirm']" + click)
        page.wait_for("document.getElementById('approved').hidden")
        self.assertEqual(list(approvals.glob(f"{1:016x}.*.approved")), [])

    def attack_from_another_origin(self, browser: Chromium, link: urllib.parse.SplitResult) -> None:
        """A page on another port fails even if it knows the token."""
        (request,) = self.objects("approve", "north")
        (self.folder / "other").mkdir()
        handler = functools.partial(http.server.SimpleHTTPRequestHandler,
                                    directory=str(self.folder / "other"))
        with http.server.ThreadingHTTPServer(("127.0.0.1", 0), handler) as other:
            threading.Thread(target=other.serve_forever, daemon=True).start()
            page = browser.open(f"http://127.0.0.1:{other.server_port}/")
            page.wait_until_loaded()
            outcomes = page.evaluate(f"""Promise.allSettled(["cors", "no-cors"].map((mode) =>
                fetch("http://{link.netloc}/api/reject?id={request['id']}", {{mode, method: "POST",
                      headers: {{Authorization: "Bearer {link.fragment}"}}}})))
                .then((all) => all.map((one) => one.status))""")
            page.close()
            other.shutdown()
        self.assertEqual(outcomes, ["rejected", "rejected"])
        self.assertEqual(self.objects("approve", "north"), [request])

    def test_guards(self) -> None:
        self.serve()
        link = self.start_site()
        self.await_request("north", self.submit("table", TABLE))
        (request,) = self.objects("approve", "north")

        def status(route: str, token: str = link.fragment, **headers: str) -> int:
            connection = http.client.HTTPConnection(link.netloc, timeout=100)
            self.addCleanup(connection.close)
            method, path = route.split()
            connection.request(method, path, headers={
                **({"Authorization": f"Bearer {token}"} if token else {}),
                **{name.replace("_", "-"): value for name, value in headers.items()}})
            return connection.getresponse().status

        approve = f"POST /api/approve?id={request['id']}"
        valid = approve + "&by=ann&outside_budget=true"
        for route in ("GET /api/site", "GET /api/file?name=record.csv", "POST /api/withdraw",
                      valid):
            self.assertEqual([status(route, ""), status(route, "0" * 32)], [401, 401])
            for headers in ({"Origin": "http://127.0.0.1:1"}, {"Origin": "null"},
                            {"Sec_Fetch_Site": "same-site"}, {"Host": "rebound.example"}):
                self.assertEqual(status(route, link.fragment, **headers), 403, headers)
        self.assertEqual(status(valid.replace("POST", "GET")), 404)
        self.write("north/other.fit.txt", "")
        (self.folder / "north/results").mkdir()
        for name in ("../page-token", "../other.fit.txt"):
            self.assertEqual(status(f"GET /api/file?name={name}"), 404)
        self.assertEqual(status(approve + "&by=ann"), 400)
        self.assertEqual(status(approve + "&by=+&outside_budget=true"), 400)
        self.assertEqual(self.objects("approve", "north"), [request])
        self.assertEqual([status(valid), status(valid)], [200, 404])
        self.await_request("north", self.submit("unwanted", TABLE))
        (request,) = (one for one in self.objects("approve", "north") if one["run"] == "unwanted-1")
        self.assertEqual(status(f"POST /api/reject?id={request['id']}"), 200)  # It needs no name.
        wait_until(lambda: status("GET /api/site", secrets.token_hex(16)) == 429)
        self.assertNotIn(link.fragment, (self.folder / "north.log").read_text())
        for name in ("page-link", "page-token"):
            self.assertEqual((self.folder / "north" / name).stat().st_mode & 0o777, 0o600)

        for flags, code, fact in (
                (("--http", "0.0.0.0:0", "--state", "north"), 2, "loopback"),
                (("--http", "127.0.0.1:0"), 2, "--state"),
                (("--http", "127.0.0.1:0", "--state", "north"), 1, "already running"),
                (("--http", link.netloc, "--state", "other"), 1, link.netloc)):
            self.assertIn(fact, self.parley("--server", self.address, *flags, code=code,
                                            program="parley-client"))
        self.assertIn(link.fragment, (self.folder / "north" / "page-token").read_text())
        self.north.kill()
        self.north.wait()
        self.assertNotEqual(self.start_site().fragment, link.fragment)


if __name__ == "__main__":
    require_chromium()
    unittest.main(argv=sys.argv[:1])
