#!/usr/bin/python3
"""The live pages of a run that goes on, as a browser shows them.

    live_test.py BIN PROTO [--pictures FOLDER]      the test; pictures of what it opens
    live_test.py BIN PROTO --picture RUN_FILE OUT.png    of RUN_FILE half done, as in docs/

BIN is the folder of Parley's programs, PROTO that of the .proto files. Needs
Debian's chromium; exit code 77, skipped, where it is not there.
"""

import contextlib
import functools
import http.server
import json
import pathlib
import signal
import subprocess
import sys
import threading
import time
import unittest
import urllib.request

import grpc
from prometheus_client.parser import text_string_to_metric_families

HERE = pathlib.Path(__file__).resolve().parent
sys.path[:0] = [str(HERE), str(HERE.parent / "support"), str(HERE.parent / "conformance")]
from chromium import Chromium, require_chromium  # noqa: E402
from conformance_test import make_stubs  # noqa: E402
from folders import TestFolder  # noqa: E402
from processes import Server, throttled  # noqa: E402
from waiting import wait_until  # noqa: E402

HOSTILE = ("</script><script>window.broken = 1</script><img src=x onerror='window.broken = 2'>"
           "\u202e \\\u202e \" \n\x1b[2J")
RUN = """
name: "watched"
model { softmax {} }
data {
  train { mixture { rows: 1200 features: 20 classes: 3 } }
  test { mixture { rows: 600 features: 20 classes: 3 } }
  partition { parts: 4 dirichlet { alpha: 1 min_rows: 20 } }
  held_out: 0.1
}
local { sgd { batch_size: 20 steps: 400 } step_size { initial: 0.001 } }
cohort { min: 4 quorum: 0.7 }
stop { rounds: 1000000 }
"""
FIRST_LOSS = "Loss on the first batch of local training, mean over the clients"
PLACES = ("test set", "held-out rows")
LINES = ["Loss", "Accuracy",
         *(f"{title}: {place}" for place in PLACES
           for title in ("Balanced accuracy, F1, AUC, average precision",
                         "Calibration error and Brier score")),
         "Accuracy by client", "Time per round, by phase", "Total bytes transferred",
         "Number of clients",
         FIRST_LOSS]
MATRICES = [*(f"Confusion matrix: {place}" for place in PLACES), "Rows by label and partition",
            "Client participation by round", "Accuracy of each client on its held-out rows"]
LIVE = "JSON.parse(document.documentElement.dataset.live)"
TOP = "document.getElementById('%s').getBoundingClientRect().top"
NAMES = "[...document.querySelectorAll('#clients td.name')].map((cell) => cell.innerText)"
CHECK = "JSON.parse(document.documentElement.dataset.check)"


@contextlib.contextmanager
def running(folder, run_file, parts, *flags):
    """A coordinator with a live view and a client for each part."""
    with Server(BIN, run_file, f"{folder}/run", "--http", "127.0.0.1:0",
                "--log", f"{folder}/server.log", *flags) as server:
        server.url = "http://" + pathlib.Path(folder, "run/http-address").read_text().strip()
        clients = [subprocess.Popen(
            [BIN / "parley-client", "--server", server.address,
             "--name", f"client-{part + 1}", "--data", f"part:{part}",
             "--log", f"{folder}/client-{part + 1}.log"])
            for part in range(parts)]
        server.clients = clients
        try:
            with throttled(clients):  # They would train without a pause.
                yield server
        finally:
            for client in clients:
                client.kill()
                client.wait()


def get(url):
    with urllib.request.urlopen(url, timeout=60) as answer:
        return answer.read().decode()


class LiveTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        stack = contextlib.ExitStack()
        cls.addClassCleanup(stack.close)
        cls.folder = stack.enter_context(TestFolder())
        make_stubs(PROTO, cls.folder)
        sys.path.insert(0, cls.folder)
        cls.browser = stack.enter_context(Chromium(f"{cls.folder}/browser"))

    def tearDown(self):
        self.browser.close_pages()  # They would keep redrawing.

    @functools.cached_property
    def server(self):
        """A run that is under way. It starts at its first use, and ends with the test."""
        folder = self.enterContext(TestFolder())
        run_file = pathlib.Path(folder, "run.textproto")
        run_file.write_text(RUN)
        server = self.enterContext(running(folder, run_file, 4))
        wait_until(lambda: len(server.rounds()) >= 2, "two rounds", logs=pathlib.Path(folder))
        return server

    def open(self, path, **how):
        return self.browser.open(f"{self.server.url}{path}", **how)

    def picture(self, page, name):
        page.screenshot(f"{PICTURES or self.folder}/{name}.png")

    def test_a_run_grows_without_a_reload(self):
        page = self.open("/run/watched?check")
        page.wait_for(f"{LIVE}.rounds >= 2")
        page.evaluate("window.here = 'still'")
        canvases = "document.querySelectorAll('canvas')"
        page.evaluate(f"window.first = {canvases}[0]")
        # As Chart.js leaves it when a long run's points are thinned no more.
        page.evaluate("Object.defineProperty(Chart.getChart(window.first).data.datasets[0], "
                      "'data', {writable: false})")
        before = page.evaluate(LIVE)
        page.wait_for(f"{LIVE}.updates >= {before['updates'] + 3}")
        after = page.evaluate(LIVE)
        self.assertGreater(after["rounds"], before["rounds"])
        self.assertEqual(page.evaluate("window.here"), "still")
        # Charts take in what is new: they are not made anew.
        self.assertTrue(page.evaluate(f"window.first === {canvases}[0]"))
        check = page.evaluate(CHECK)
        self.assertEqual(check["charts"], LINES + MATRICES)
        self.assertEqual((check["blank"], check["errors"], check["wide"]), ([], [], False))
        self.assertEqual(page.errors, [])
        # The last point of the chart is the last round.
        x = page.evaluate("Chart.getChart(window.first).data.datasets[0].data.at(-1).x")
        self.assertGreaterEqual(x, after["rounds"])
        text = page.evaluate("document.getElementById('clients').innerText")
        for name in ("client-1", "client-4"):
            self.assertIn(name, text)
        self.assertLess(*(page.evaluate(TOP % place) for place in ("clients", "charts")))
        self.picture(page, "live-light")
        dark = self.open("/run/watched?check", dark=True)
        dark.wait_for(f"{LIVE}.rounds >= 2")
        self.assertEqual((dark.evaluate(CHECK)["blank"], dark.errors), ([], []))
        self.assertEqual(dark.evaluate("document.documentElement.dataset.theme"), "dark")
        self.picture(dark, "live-dark")
        narrow = self.open("/run/watched?check", width=420)
        narrow.wait_for(f"{LIVE}.rounds >= 2")
        self.assertFalse(narrow.evaluate(CHECK)["wide"])

    def test_rounds_that_arrive_together_are_drawn_once(self):
        page = self.browser.open("about:blank")
        # The page gets an event 20 times, as if so many had waited for a slow browser.
        page.call("Page.addScriptToEvaluateOnNewDocument", source=f"""
          EventSource = class extends EventSource {{
            addEventListener(name, take) {{
              super.addEventListener(name, name !== "rounds" ? take : (event) => {{
                this.close();
                const before = {LIVE}.updates;
                for (let i = 0; i < 20; ++i) take(event);
                setTimeout(() => document.body.dataset.drawn = {LIVE}.updates - before);
              }});
            }}
          }};""")
        page.call("Page.navigate", url=f"{self.server.url}/run/watched?check")
        page.wait_for("document.body.dataset.drawn")
        self.assertEqual(page.evaluate("document.body.dataset.drawn"), "1")

    def test_the_list_of_runs(self):
        page = self.open("/?check")
        round_of = "Number(document.querySelectorAll('#summary td')[5].innerText.split(' / ')[0]" \
            ".replaceAll(',', ''))"
        page.wait_for(f"{round_of} >= 1")
        seen = page.evaluate(round_of)
        page.wait_for(f"{round_of} > {seen}")
        self.assertEqual(page.errors, [])
        self.assertEqual(page.evaluate(CHECK)["errors"], [])
        self.picture(page, "list")
        page.evaluate("document.querySelector('#summary a').click()")
        page.wait_for("document.title === 'watched · Parley'")

    def test_a_thousand_sites_of_an_idle_queue(self):
        with TestFolder() as folder:
            sites = [{"name": f"site-{i}", "state": "left"} for i in range(1000)]
            sites[500].update(state="refused", detail=HOSTILE, software=HOSTILE)
            sites[501].update(state="refused", name=HOSTILE + 200 * "x")
            pathlib.Path(folder, "run").mkdir()
            pathlib.Path(folder, "run/sites.jsonl").write_text("\n".join(map(json.dumps, sites)))
            with running(folder, None, 0) as server:
                page = self.browser.open(f"{server.url}/?check", width=420)
                page.wait_for(f"{NAMES}.length === 200")
                self.assertEqual(page.evaluate(NAMES)[1:4], ["site-500", "site-0", "site-1"])
                self.assertLess(*(page.evaluate(TOP % place) for place in ("summary", "clients")))
                self.assertLessEqual(page.evaluate("document.documentElement.scrollWidth"), 420)
                self.assertIn("998 left", page.evaluate("document.body.innerText"))
                page.evaluate("const filter = document.querySelector('#clients input');"
                              "filter.value = 'SITE-999'; filter.dispatchEvent(new Event('input'))")
                self.assertEqual(page.evaluate(NAMES), ["site-999"])
                self.assertEqual((page.evaluate("document.images.length"), page.errors), (0, []))

    def test_the_data_sets_of_sites(self):
        with TestFolder() as folder:
            sites = [{"name": name, "state": "left",
                      "datasets": [{"name": "cohort", "columns": ["age", column]}]}
                     for name, column in (("a", "bmi"), ("b", "bmi"), ("c", "<img src=x>"))]
            pathlib.Path(folder, "run").mkdir()
            pathlib.Path(folder, "run/sites.jsonl").write_text("\n".join(map(json.dumps, sites)))
            with running(folder, None, 0) as server:
                page = self.browser.open(f"{server.url}/?check", width=420)
                rows = ("[...document.querySelectorAll('#clients .card + .card tbody tr')]"
                        ".map((row) => [...row.cells].map((cell) => cell.textContent))")
                page.wait_for(f"{rows}.length === 2")
                self.assertCountEqual(page.evaluate(rows), [
                    ["cohort", "a (left), b (left)", "age, bmi"],
                    ["cohort", "c (left)", "age, <img src=x>"]])
                self.assertLessEqual(page.evaluate("document.documentElement.scrollWidth"), 420)
                self.assertEqual((page.evaluate("document.images.length"), page.errors), (0, []))

    def test_a_lost_site_and_the_submitter(self):
        with TestFolder() as folder:
            run_file = pathlib.Path(folder, "run.textproto")
            run_file.write_text(RUN + "limits { lease_seconds: 4 }")
            with running(folder, run_file, 4) as server:
                page = self.browser.open(f"{server.url}/run/watched?check")
                page.wait_for(f"{LIVE}.rounds >= 1")
                server.clients[2].kill()
                page.wait_for("document.querySelector('.tiles').innerText.endsWith('3 1 lost')")
                self.assertEqual(page.evaluate(NAMES)[0], "client-3")
                self.picture(page, "lost")
                with changing(server.url, {'"submitted_by":""': '"submitted_by":"bob"'}) as url:
                    self.browser.open(f"{url}/run/watched").wait_for(
                        "/^Submitted 2.* UTC by bob$/.test(document.getElementById('dates').innerText)")

    def test_what_a_hostile_client_says_stays_text(self):
        import client as conformance  # of the stubs made above

        class Hostile(conformance.Client):
            def on_task(self, task):
                self.send(task_failed=conformance.pb.TaskFailed(task=task.task, reason=HOSTILE))

        with grpc.insecure_channel(self.server.address) as channel:
            hostile = Hostile(channel, "rogue", None, [])
            threading.Thread(target=lambda: self.assertRaises(grpc.RpcError, hostile.run),
                             daemon=True).start()
            page = self.open("/run/watched?check")
            page.wait_for("document.getElementById('clients').innerText.includes('onerror')")
            page.wait_for("document.getElementById('refusals').innerText.includes('onerror')")
            self.assertIsNone(page.evaluate("window.broken"))
            self.assertEqual(page.evaluate("document.images.length"), 0)
            self.assertEqual((page.errors, page.evaluate(CHECK)["errors"]), ([], []))
            # A mark that would turn what stands around it is seen instead.
            for place in ("clients", "refusals"):
                text = page.evaluate(f"document.getElementById('{place}').innerText")
                self.assertIn("\\u202e", text)
                self.assertNotIn("\u202e", text)
            self.picture(page, "hostile")
            # If it did get into the page, it could not run.
            page.evaluate("document.body.insertAdjacentHTML('beforeend', "
                          "`<img src=x onerror='window.broken = 3'>`)")
            page.wait_for(f"{CHECK}.errors.length > 0")
            self.assertIsNone(page.evaluate("window.broken"))

    def test_names_that_no_coordinator_lets_in(self):
        soon = int(time.time() + 12.5 * 86400)
        with changing(self.server.url, {
                '"client-1"': json.dumps(HOSTILE + 10000 * "x"),
                '"certificate_end":"0"': f'"certificate_end":"{soon}"'}) as url:
            page = self.browser.open(f"{url}/run/watched?check")
            page.wait_for("document.getElementById('clients').innerText.includes('<script>')")
            page.wait_for(f"{LIVE}.rounds >= 1")
            self.assertIsNone(page.evaluate("window.broken"))
            self.assertEqual(page.evaluate("document.images.length"), 0)
            check = page.evaluate(CHECK)
            self.assertEqual((check["charts"], check["blank"], check["wide"]),
                             (LINES + MATRICES, [], False))
            ends = page.evaluate("document.getElementById('certificates').innerText")
            for whose in ("The coordinator's", "client-2's"):
                self.assertIn(f"{whose} certificate expires in 12 days", ends)

    def test_metrics_are_what_prometheus_reads(self):
        status = json.loads(get(f"{self.server.url}/api/runs/watched"))
        samples = {(sample.name, sample.labels.get("run"), sample.labels.get("phase")): sample.value
                   for family in text_string_to_metric_families(get(f"{self.server.url}/metrics"))
                   for sample in family.samples}
        for name, member in (("parley_uploaded_bytes_total", "bytes_up"),
                             ("parley_round", "round"), ("parley_rounds_total", "round")):
            self.assertGreaterEqual(samples[name, "watched", None], int(status[member]) - 1, name)
        self.assertEqual(samples["parley_planned_rounds", "watched", None], 1000000)
        self.assertEqual(samples["parley_clients", "watched", None], status["clients"])
        self.assertGreater(samples["parley_last_round_seconds", "watched", "train"], 0)

    def test_a_direction_is_drawn_while_it_is_measured(self):
        text = (HERE.parents[1] / "examples/direction_gap.textproto").read_text()
        with TestFolder() as folder:
            run_file = pathlib.Path(folder, "run.textproto")
            run_file.write_text('name: "measured"\n' + text.replace("rounds: 1000", "rounds: 1000000"))
            with running(folder, run_file, 5) as server:
                page = self.browser.open(f"{server.url}/run/measured?check")
                page.wait_for(f"{LIVE}.rounds >= 5")
                page.wait_for(f"{CHECK}.charts.includes("
                              "'Distance between normalized weight vectors (direction gap)')")
                self.assertIn("are separable with margin",
                              page.evaluate("document.getElementById('direction').innerText"))
                check = page.evaluate(CHECK)
                self.assertEqual((check["blank"], check["errors"], page.errors), ([], [], []))
                status = json.loads(get(f"{server.url}/api/runs/measured"))
                self.assertLess(float(status["log_loss"]), 0)
                self.assertGreater(float(status["direction_gap"]), 0)

    def test_disagreement_is_told_while_it_is_measured(self):
        text = (HERE.parents[1] / "examples/gossip_diagnostics.textproto").read_text()
        for was, now in (("rounds: 300", "rounds: 1000000"), ("parts: 8", "parts: 3"),
                         ("steps: 1", "steps: 200"), ("keep_ensemble: true", "")):
            text = text.replace(was, now)
        with TestFolder() as folder:
            run_file = pathlib.Path(folder, "run.textproto")
            run_file.write_text('name: "measured"\n' + text)
            with running(folder, run_file, 3) as server:
                page = self.browser.open(f"{server.url}/run/measured?check")
                page.wait_for(f"{CHECK}.charts.includes("
                              "'Gradient change per unit of weight change (lower is smoother)')")
                self.assertEqual(page.evaluate("document.querySelectorAll('#disagreement p').length"), 6)
                check = page.evaluate(CHECK)
                self.assertIn("Variance of the weights across peers, by layer", check["charts"])
                self.assertEqual((check["errors"], page.errors), ([], []))

    def test_rounds_that_are_rolled_back_disappear(self):
        with TestFolder() as folder:
            run_file = pathlib.Path(folder, "run.textproto")
            run_file.write_text(RUN.replace("cohort { min: 4 quorum: 0.7 }",
                                            "gossip { topology { ring {} } }"))
            line = json.loads(subprocess.check_output(
                [BIN / "parley", "simulate", run_file, "--set", "stop.rounds=1", "--json"],
                stderr=subprocess.DEVNULL))
            # No peer joins, so the test can write the rounds itself.
            with running(folder, run_file, 0) as server:
                page = self.browser.open(f"{server.url}/run/watched?check")
                # The file grows, shrinks, and is longer than before when it is next read.
                for losses in ([9, 8, 7], [9], [9, 6], [9, 5, 4, 3]):
                    pathlib.Path(folder, "lines").write_text("".join(
                        json.dumps({**line, "round": number,
                                    "test_set": {**line["test_set"], "loss": loss}}) + "\n"
                        for number, loss in enumerate(losses, 1)))
                    pathlib.Path(folder, "lines").replace(f"{folder}/run/metrics.jsonl")
                    page.wait_for("Chart.getChart(document.querySelector('#lead canvas')).data"
                                  f".datasets[0].data.map(({{y}}) => y).join(', ') === '{str(losses)[1:-1]}'")
                    served = get(f"{server.url}/api/runs/watched/rounds").splitlines()
                    self.assertEqual([json.loads(one)["test_set"]["loss"] for one in served], losses)
                self.assertEqual((page.evaluate(CHECK)["errors"], page.errors), ([], []))

    def test_the_end_is_shown_and_kept(self):
        with TestFolder() as folder:
            run_file = pathlib.Path(folder, "run.textproto")
            run_file.write_text(RUN)
            with running(folder, run_file, 4) as server:
                page = self.browser.open(f"{server.url}/run/watched?check")
                page.wait_for(f"{LIVE}.rounds >= 1")
                subprocess.run([BIN / "parley", "stop", f"{folder}/run", "--reason", "seen enough"],
                               check=True, stdout=subprocess.DEVNULL)
                page.wait_for(f"{LIVE}.state === 'stopped'")
                self.assertEqual(server.wait(), 3)
                self.assertIn("seen enough", page.evaluate("document.body.innerText"))
                self.assertEqual(page.evaluate(LIVE)["rounds"], len(server.rounds()))
                self.assertEqual(page.evaluate("document.getElementById('connection').innerText"), "")
                self.assertRegex(page.evaluate("document.querySelector('.heading').innerText"),
                                 r"(?s)Submitted 2.*Ended 2.*files are in")
                self.assertNotIn("connected", page.evaluate("document.getElementById('clients').innerText"))
            self.assertFalse(pathlib.Path(folder, "run/http-address").exists())


@contextlib.contextmanager
def changing(url, texts):
    """Serves what `url` serves, but the first events of a run with other texts in them."""

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            with urllib.request.urlopen(url + self.path, timeout=60) as answer:
                self.send_response(answer.status)
                for header in ("Content-Type", "Content-Security-Policy"):
                    self.send_header(header, answer.headers[header])
                self.end_headers()
                if not self.path.endswith("/events"):
                    self.wfile.write(answer.read())
                    return
                for _ in range(2):  # report and status: event, data, an empty line
                    lines = b"".join(answer.readline() for _ in range(3)).decode()
                    for before, after in texts.items():
                        lines = lines.replace(before, after)
                    self.wfile.write(lines.encode())
                over.wait()  # or the page would ask again

        def log_message(self, *_):
            pass

    over = threading.Event()
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield f"http://127.0.0.1:{server.server_address[1]}"
        finally:
            over.set()
            server.shutdown()


def take_picture(run_file, out):
    with TestFolder() as folder, \
            Chromium(f"{folder}/browser") as browser:
        run = subprocess.Popen([BIN / "parley", "run", run_file, "--live", "--dir", f"{folder}/run"],
                               stdout=subprocess.PIPE, text=True)
        for line in run.stdout:
            if line.startswith("live at "):
                break
        page = browser.open(line.removeprefix("live at ").strip() + "?theme=light&check", height=1255)
        # Half done, and in the middle of a round.
        page.wait_for(f"2 * {LIVE}.rounds > Number(document.querySelector('.tiles b').innerText"
                      ".split(' / ')[1]) && /: train [3-9]\\//.test(document.body.innerText)", 600)
        page.screenshot(out)
        run.send_signal(signal.SIGINT)
        run.communicate()


def main():
    global BIN, PROTO, PICTURES
    if len(sys.argv) < 3 or sys.argv[1].startswith("-"):
        sys.exit(__doc__)
    BIN, PROTO, words = pathlib.Path(sys.argv[1]).resolve(), sys.argv[2], sys.argv[3:]
    PICTURES = None
    require_chromium()
    if words[:1] == ["--picture"] and len(words) == 3:
        return take_picture(*words[1:])
    if words[:1] == ["--pictures"] and len(words) == 2:
        PICTURES = str(pathlib.Path(words[1]).resolve())
        pathlib.Path(PICTURES).mkdir(parents=True, exist_ok=True)
        words = []
    if words:
        sys.exit(__doc__)
    unittest.main(argv=sys.argv[:1], verbosity=2)


if __name__ == "__main__":
    main()
