#!/usr/bin/python3
"""report.html as a browser shows it.

    report_test.py BIN [--pictures FOLDER]     the test; pictures of all it opens
    report_test.py BIN -k PATTERN ...          only some cases, as with unittest
    report_test.py BIN --measure               how long a large report takes to open
    report_test.py BIN --picture RUN OUT.png   a picture of a run's report, as in docs/

BIN is the folder of Parley's programs. Needs Debian's chromium; exit code 77,
skipped, where it is not there.
"""

import contextlib
import json
import math
import pathlib
import re
import struct
import subprocess
import sys
import unittest
import urllib.parse
import zlib
from xml.etree import ElementTree

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "support"))
from chromium import Chromium, require_chromium  # noqa: E402
from folders import TestFolder  # noqa: E402
from processes import Server, rounds_of  # noqa: E402

EXAMPLES = pathlib.Path(__file__).resolve().parents[2] / "examples"
QUICK = str(EXAMPLES / "mixture_quick.textproto")
BIG = """
model { softmax {} }
data {
  train { mixture { rows: 6000 features: 4 classes: 10 noise: 2 } }
  test { mixture { rows: 500 features: 4 classes: 10 noise: 2 } }
  partition { parts: 100 dirichlet { alpha: 0.3 min_rows: 10 } }
  held_out: 0.3
}
local { sgd { batch_size: 32 steps: 1 } step_size { initial: 0.01 } }
stop { rounds: 20 }
"""
GOSSIP = """
model { softmax {} }
data { train { mixture { rows: 600 features: 10 classes: 3 } }
       test { mixture { rows: 200 features: 10 classes: 3 } }
       partition { parts: 8 dirichlet { alpha: 1 min_rows: 10 } } }
local { sgd { batch_size: 10 steps: 5 } step_size { initial: 0.1 } }
gossip { topology { ring {} } } stop { rounds: 12 }
"""
GOSSIP_HELD_OUT = re.sub(r"test \{.*", "held_out: 0.2", GOSSIP)
CONSENSUS = ["Consensus distance: mean squared distance of the peers' models from their average",
             "Fraction of the distance between the peers' models left after one round of averaging"]
TRAFFIC = "Bytes sent from peer to peer"
STRANGE = {
    "client-0001": "</script><b>bold</b><script>x(",
    "client-0002": "a-very-long-name-" * 12,
    "client-0003": "名前 \u2028 <!-- <script>",
    "client-0004": "&lt;x&gt; \" ' \\ ` ${1} %s \u0000 \u202e",
}
# Presses everything that can be pressed, and asks for what hovering would show.
PRESS = """<script>
const seen = {errors: [], tips: [], titles: []};
addEventListener("error", (event) => seen.errors.push(event.message));
const all = (selector) => [...document.querySelectorAll(selector)];
for (const text of ["bytes", "time", "dark", "light", "rounds"]) {
  all("header button").find((button) => button.textContent === text).click();
}
const plots = () => all("#charts article");
for (let i = 0; i < plots().length; ++i) plots()[i].querySelector("header button").click();
document.getElementById("log-x").click();
seen.scales = all("#charts canvas").map((canvas) => Chart.getChart(canvas).options.scales)
    .map((scales) => scales.x.type + " " + scales.y.type);
for (let i = 0; i < plots().length; ++i) plots()[i].querySelector("header button").click();
document.getElementById("log-x").click();
for (const canvas of all("#charts canvas")) {
  const chart = Chart.getChart(canvas);
  chart.tooltip.setActiveElements([{datasetIndex: 0, index: 1}], {x: 10, y: 10});
  chart.update();
  seen.tips.push(chart.tooltip.title.concat(chart.tooltip.body.flatMap((part) => part.lines)).join());
}
for (const canvas of all("#run-charts canvas")) {
  const area = Chart.getChart(canvas).chartArea, box = canvas.getBoundingClientRect();
  canvas.dispatchEvent(new MouseEvent("mousemove", {
    clientX: box.left + area.left + 3, clientY: box.top + area.top + 3}));
  seen.tips.push(document.getElementById("tip").textContent);
}
all("#charts .keys button").forEach((button) => button.click());
seen.visible = all("#charts canvas").map((canvas) => Chart.getChart(canvas))
    .map((chart) => chart.getVisibleDatasetCount());
seen.keys = all("#charts .keys").map((keys) => keys.querySelectorAll("button").length);
all("#which button").forEach((button) => {
  button.click();
  seen.titles.push(all("#run-charts h2").map((title) => title.textContent).join());
});
document.documentElement.dataset.seen = JSON.stringify(seen);
</script>"""

# What a gossip run's charts show: the consensus distance with its keys, and what
# hovering tells of each cell of the traffic, row by row.
LOOK = """<script>
const named = (name) => document.querySelector(`canvas[aria-label="${name}"]`);
const consensus = named(
    "Consensus distance: mean squared distance of the peers' models from their average");
const traffic = named("Bytes sent from peer to peer"), cells = [];
const area = Chart.getChart(traffic).chartArea, box = traffic.getBoundingClientRect();
for (let row = 0.5; row < 8; ++row) {
  for (let column = 0.5; column < 8; ++column) {
    traffic.dispatchEvent(new MouseEvent("mousemove", {
      clientX: box.left + area.left + area.width * column / 8,
      clientY: box.top + area.top + area.height * row / 8}));
    cells.push(document.getElementById("tip").textContent);
  }
}
document.documentElement.dataset.seen = JSON.stringify({
  keys: [...consensus.closest("article").querySelectorAll(".keys button")]
      .map((key) => key.textContent),
  lines: Chart.getChart(consensus).data.datasets.map(({data}) => data.map(({x, y}) => [x, y])),
  cells});
</script>"""

# The page's texts in their order, and the rounds of each line in the chart of the loss.
SHOWN = """({
  titles: [...document.querySelectorAll("h2")].map((title) => title.textContent),
  tiles: Object.fromEntries([...document.querySelectorAll(".tiles div")]
      .map((tile) => [...tile.children].map((part) => part.textContent))),
  notes: document.getElementById("notes").textContent,
  audit: document.getElementById("audit").textContent,
  open: document.getElementById("audit").open,
  loss: Object.fromEntries(Chart.getChart(document.querySelector("canvas")).data.datasets
      .map(({label, data}) => [label, data.map(({x}) => x)]))})"""


class Browser:
    """A browser without a screen, in which each page is opened anew; use it in a
    with statement."""

    def __init__(self, home):
        self._chromium = Chromium(home)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self._chromium.__exit__()

    @contextlib.contextmanager
    def _opened(self, page, query="", width=1280, height=1500):
        opened = self._chromium.open(f"file://{page}?{query}", width, height)
        opened.wait_until_loaded()
        yield opened
        opened.close()

    def dom(self, page, query=""):
        """The document once its scripts have run."""
        with self._opened(page, query) as opened:
            return opened.evaluate("document.documentElement.outerHTML")

    def value(self, page, expression):
        with self._opened(page) as opened:
            return opened.evaluate(expression)

    def shown(self, page, action=""):
        """SHOWN, after the JavaScript `action`."""
        with self._opened(page) as opened:
            opened.evaluate(action)
            assert not opened.errors, opened.errors
            return opened.evaluate(SHOWN)

    def told(self, page, query="", attribute="check", width=1280, picture=None):
        """What the page says of itself in data-ATTRIBUTE. Saves a screenshot as `picture`."""
        with self._opened(page, "check&" + query, width) as opened:
            opened.wait_for(f"document.documentElement.dataset.{attribute}")
            if picture:
                opened.screenshot(picture)
            return json.loads(opened.evaluate(f"document.documentElement.dataset.{attribute}"))

    def picture(self, page, out, query, width, height):
        with self._opened(page, query, width, height) as opened:
            opened.screenshot(out)


def parley(*words, cwd, code=0):
    done = subprocess.run([BIN / "parley", *words], cwd=cwd, capture_output=True, text=True,
                          timeout=900, stdin=subprocess.DEVNULL, check=False)
    assert done.returncode == code, f"exit code {done.returncode}\n{done.stdout}\n{done.stderr}"
    return done.stdout


def rewrite(folder, change):
    """Changes each round of a run's metrics.jsonl."""
    path = pathlib.Path(folder, "metrics.jsonl")
    rounds = [json.loads(line) for line in path.read_text().splitlines()]
    path.write_text("".join(json.dumps(change(r)) + "\n" for r in rounds))


def renamed(value):
    if isinstance(value, str):
        return STRANGE.get(value, value)
    if isinstance(value, list):
        return [renamed(item) for item in value]
    if isinstance(value, dict):
        return {key: renamed(item) for key, item in value.items()}
    return value


def make_big(folder):
    """Returns a report of 1,000 rounds. It repeats 20, because simulating all takes long."""
    pathlib.Path(folder, "big.textproto").write_text(BIG)
    parley("simulate", "big.textproto", "--dir", "big", cwd=folder)
    rounds = rounds_of(f"{folder}/big") * 50
    pathlib.Path(folder, "big/metrics.jsonl").write_text("".join(
        json.dumps({**one, "round": number}) + "\n" for number, one in enumerate(rounds, 1)))
    parley("report", "big", cwd=folder)
    return f"{folder}/big/report.html"


def measures(*places):
    return [f"{title}: {place}" for place in places
            for title in ("Balanced accuracy, F1, AUC, average precision",
                          "Calibration error and Brier score")]


FIRST_LOSS = "Loss on the first batch of local training, mean over the clients"
PLACES = ("test set", "held-out rows")
ALL_LINES = ["Loss", "Accuracy", *measures(*PLACES), "Accuracy by client",
             "Time per round, by phase", "Total bytes transferred", "Number of clients",
             FIRST_LOSS]
DIRECTION_LINES = ["Distance between normalized weight vectors (direction gap)",
                   "Distance of the normalized weights from the centralized solution",
                   "Classification margin, as a fraction of the maximum margin",
                   "Logarithm of the loss",
                   "Norm of the model's weights",
                   "Client drift: spread of the clients' updates, relative to their mean",
                   "Distance of the clients' normalized weights from the centralized solution"]
ALL_MATRICES = [*(f"Confusion matrix: {place}" for place in PLACES), "Rows by label and partition",
                "Client participation by round", "Accuracy of each client on its held-out rows"]
BLIND = ("ccuracy", "Brier", "Confusion")  # in the titles of what an evaluation brings


class ReportTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        home = cls.enterClassContext(TestFolder())
        cls.browser = cls.enterClassContext(Browser(home))

    def setUp(self):
        temp = TestFolder()
        self.addCleanup(temp.cleanup)
        self.cwd = temp.name

    def simulate(self, name, *sets, code=0):
        words = [word for one in sets for word in ("--set", one)]
        parley("simulate", QUICK, "--dir", name, *words, cwd=self.cwd, code=code)
        return f"{self.cwd}/{name}/report.html"

    def opens(self, page, charts, name):
        """Opens the page in every way, and leaves pictures."""
        for theme, axis in (("light", "bytes"), ("dark", "time")):
            query, out = f"theme={theme}&axis={axis}", f"{PICTURES or self.cwd}/{name}-{theme}.png"
            told = self.browser.told(page, query, picture=out)
            with self.subTest(page=name, query=query):
                self.assertEqual(told["errors"], [])
                self.assertEqual(told["blank"], [])
                self.assertFalse(told["wide"], "the page is wider than the window")
                self.assertEqual(told["charts"], charts)
                self.assertGreater(len(colors(out)), 8, out)

    def test_a_run(self):
        page = self.simulate("one")
        self.opens(page, ALL_LINES + ALL_MATRICES, "one")
        self.assertFalse(self.browser.told(page, width=420)["wide"])

    def test_a_private_run(self):
        page = self.simulate("private", "privacy.dp.epsilon=8", "stop.rounds=5",
                             "evaluation.every=1")
        self.opens(page, [
            "Loss", "Accuracy", "Privacy loss ε", *measures("test set"),
            "Time per round, by phase", "Total bytes transferred", "Number of clients",
            "Confusion matrix: test set", "Client participation by round"], "private")
        self.assertRegex(self.browser.dom(page), r'<div id="privacy"><p>[^<]*each row[^<]*ε = 8')

    def test_personal_models(self):
        page = self.simulate("ditto", "personal.ditto={}", "stop.rounds=3")
        told = self.browser.told(page, width=420)
        self.assertEqual([told[key] for key in ("charts", "errors", "blank", "wide")],
                         [ALL_LINES + ALL_MATRICES, [], [], False])
        last = json.loads(pathlib.Path(self.cwd, "ditto/metrics.jsonl").read_text().split("\n")[-2])
        card = re.search(r"<h2>Personal models and the shared.*?</table>", self.browser.dom(page))
        gains = [100 * (one["personal_accuracy"] - one["accuracy"])
                 for one in [last["held_out"],
                             *sorted(last["evaluations"], key=lambda one: one["client"])]]
        shown = re.findall(r">([^<>]+) points<", card[0].replace("−", "-"))
        self.assertEqual(len(shown), len(gains))
        for text, gain in zip(shown, gains):
            self.assertAlmostEqual(float(text), gain, delta=0.051)
        self.assertIn(f"better accuracy at {sum(gain > 0 for gain in gains[1:])} of", card[0])
        page = self.simulate("layers", 'personal.tensors=["*bias"]', "stop.rounds=2")
        self.assertRegex(self.browser.dom(page), r'id="notes"[^>]*>The run has personal layers')

    def test_a_description(self):
        rows = [f"{i % 2},{40 + i % 37},{'<b>x' if i % 3 else 'y'},{i * 7 % 90}\n"
                for i in range(400)]
        pathlib.Path(self.cwd, "all.csv").write_text("died,age,arm,days\n" + "".join(rows))
        pathlib.Path(self.cwd, "d.textproto").write_text("""
            data { train { csv { path: "all.csv" target: "died" } } partition { parts: 2 } }
            describe { survival { time: "days" times: [20, 40, 60] by: "arm" } }""")
        parley("run", "d.textproto", "--dir", "described", cwd=self.cwd)
        page = f"{self.cwd}/described/report.html"
        told = self.browser.told(page, width=420)
        self.assertEqual([told[key] for key in ("charts", "errors", "blank", "wide")],
                         [["Kaplan-Meier survival by arm"], [], [], False])
        self.assertRegex(self.browser.dom(page), r"(?s)<h2>Table 1, by outcome.*>&lt;b&gt;x</td>"
                         r".*<h2>Table 1, by site.*>median days<.*>Log-rank test.*>What is described<")

    def test_a_validation(self):
        rows = [f"{int(i * 7 % 100 < i % 90)},{i % 90 + 1}\n" for i in range(400)]
        pathlib.Path(self.cwd, "risks.csv").write_text("died,<b>\n" + "".join(rows))
        parley("validate", "died ~ `<b>` / 100", "risks.csv", "--dir", "validated", cwd=self.cwd)
        page = f"{self.cwd}/validated/report.html"
        told = self.browser.told(page, width=420)
        self.assertEqual([told["errors"], told["wide"]], [[], False])
        dom = self.browser.dom(page)
        self.assertIn("`&lt;b&gt;`", dom)
        saved = dict(re.findall(r'download="([a-z-]+).svg" href="data:image/svg.xml,(.*?)"', dom))
        self.assertEqual(list(saved), ["roc-curve", "calibration", "decision-curve"])
        for text in map(urllib.parse.unquote, saved.values()):
            self.assertEqual(ElementTree.fromstring(text).tag, "{http://www.w3.org/2000/svg}svg")
            self.assertNotIn("NaN", text)

    def test_a_rare_outcome(self):
        name = "a long name " * 4 + "ends here"
        rows = [f"{int(i % 301 == 0)},{i % 100 + 1},{name if i < 3000 else 'b'},{1 + i % 3}\n"
                for i in range(6000)]
        pathlib.Path(self.cwd, "rare.csv").write_text("ill,days,arm,score\n" + "".join(rows))
        parley(*"describe rare.csv --target ill --time days --by arm --min-rows 1 --dir km".split(),
               cwd=self.cwd)
        page = f"{self.cwd}/km/report.html"
        self.assertIn(f"</svg>{name}</span>", self.browser.dom(page))
        self.assertGreater(self.browser.value(page, "Chart.instances[0].scales.y.min"), 0.8)
        parley("validate", "Surv(days, ill) ~ score / 1000", "rare.csv", "--horizon", "50.5",
               "--dir", "rare", cwd=self.cwd)
        self.assertRegex(self.browser.dom(f"{self.cwd}/rare/report.html"),
                         r">3000 at risk at time 50.5</text>.*Decision curve.*>0.002</text>")

    def simulate_gossip(self, text):
        pathlib.Path(self.cwd, "g.textproto").write_text(text)
        parley("simulate", "g.textproto", "--dir", "g", cwd=self.cwd)
        return f"{self.cwd}/g/report.html"

    def test_a_gossip_run(self):
        pathlib.Path(self.cwd, "g.textproto").write_text(GOSSIP)
        with Server(BIN, f"{self.cwd}/g.textproto", f"{self.cwd}/g",
                    "--log", f"{self.cwd}/log") as server:
            names = [f"client-{part + 1:04}" for part in range(8)]
            peers = [subprocess.Popen([BIN / "parley-client", "--server", server.address,
                                       "--name", name, "--data", f"part:{part}", "--state", name,
                                       "--log", f"{name}.log"], cwd=self.cwd)
                     for part, name in enumerate(names)]
            for peer in peers:
                self.addCleanup(peer.kill)
            self.assertEqual([peer.wait(300) for peer in peers] + [server.wait()], 9 * [0])
        page = f"{self.cwd}/g/report.html"
        places = ("peers' average, test set", "peers' own models, test set")
        by_peer = "Accuracy of each peer's own model on the test set"
        self.opens(page, [
            "Loss", "Accuracy", *measures(*places), *CONSENSUS,
            "Model exchanges between neighbours (each counts twice, once per peer)", by_peer,
            "Time per round, by phase", "Total bytes transferred", "Number of clients",
            FIRST_LOSS.replace("clients", "peers' own models"), f"Confusion matrix: {places[0]}",
            TRAFFIC, "Rows by label and partition", "Client participation by round", by_peer],
            "gossip")
        shown = self.browser.shown(page)
        self.assertEqual(shown["titles"][:5], ["Loss", "Accuracy", *CONSENSUS, "Topology"])
        self.assertRegex(shown["notes"], "those of the peers' average on the test set after "
                                         "round 12.*gossip.evaluate_average")
        self.assertFalse(shown["open"])
        self.assertRegex(shown["audit"], r"preserved the sum of the peers' models "
                                         r"(exactly|to within \de-\d+); nothing was lost")
        opened = self.browser.shown(page, "document.querySelector('#audit summary').click()")
        self.assertTrue(opened["open"])
        self.assertIn("Sum of all peers' parameters, which averaging should preserve",
                      opened["titles"])
        # A site's copy has the same labels, and the traffic in place of the drawing.
        site = self.browser.shown(f"{self.cwd}/{names[0]}/results/g.report.html")
        self.assertEqual(site["titles"][:5], ["Loss", "Accuracy", *CONSENSUS, TRAFFIC])
        self.assertEqual({*site["titles"], "Topology"}, {*shown["titles"]})
        self.assertEqual((site["notes"], site["loss"]),  # A site gets no advice on the run file.
                         (shown["notes"].partition(";")[0] + ".", shown["loss"]))
        self.shows_how_far_apart_peers_are(pathlib.Path(page))

    def test_gossip_keeps_the_average_apart_from_the_peers_own_models(self):
        page = self.simulate_gossip(GOSSIP_HELD_OUT)
        shown = self.browser.shown(page)
        self.assertEqual(shown["loss"]["peers' average, held-out rows"], [12])
        self.assertEqual(shown["loss"]["peers' own models, held-out rows"], [*range(1, 12)])
        self.assertEqual(shown["tiles"]["Loss"],
                         f"{rounds_of(f'{self.cwd}/g')[-1]['held_out']['loss']:.4g}")
        self.assertLessEqual({"Confusion matrix: peers' average, held-out rows",
                              "Accuracy of each peer's own model on its held-out rows",
                              "Results of the peers' average on each peer's held-out rows, round 12"},
                             {*shown["titles"]})
        self.assertNotIn("_", "".join(shown["titles"]))  # The markers have no charts.

        for finding in ({"balance_error": 0.01}, {"written_off": 1}, {"in_doubt": 1}):
            clean = {"balance_error": 0, "written_off": 0, "in_doubt": 0}
            rewrite(f"{self.cwd}/g", lambda r: {**r, "metrics": r["metrics"] | clean | finding})
            parley("report", "g", cwd=self.cwd)
            self.assertTrue(self.browser.shown(page)["open"], finding)

    def test_the_best_round_of_gossip_needs_no_model_at_the_coordinator(self):
        page = self.simulate_gossip(GOSSIP_HELD_OUT + "checkpoints { best: true }")
        pathlib.Path(self.cwd, "g/best.safetensors").unlink()
        rewrite(f"{self.cwd}/g", lambda r: r if r["round"] != 5
                else {**r, "held_out": {**r["held_out"], "loss": 1e-3}})
        parley("report", "g", cwd=self.cwd)
        shown = self.browser.shown(page)
        self.assertEqual(shown["tiles"]["Loss"], "0.001")
        self.assertEqual(shown["notes"], "The scores above are those of the peers' average on "
                                         "held-out rows after round 5, the best round.")
        self.assertEqual(shown["loss"]["peers' average, held-out rows"], [*range(1, 13)])
        self.assertIn("Confusion matrix: peers' average, held-out rows", shown["titles"])

    def shows_how_far_apart_peers_are(self, page):
        page.write_text(page.read_text().replace("</body>", LOOK + "</body>"))
        seen = self.browser.told(page, attribute="seen")
        rounds = [json.loads(line)
                  for line in page.with_name("metrics.jsonl").read_text().splitlines()]
        self.assertEqual(seen["keys"], ["measured", "predicted for averaging without training"])
        measured, alone = map(dict, seen["lines"])
        apart = {r["round"]: r["metrics"]["consensus"] for r in rounds
                 if r["metrics"]["consensus"] > 0}
        self.assertEqual(measured.keys(), apart.keys())
        for x, y in measured.items():
            self.assertAlmostEqual(y / apart[x], 1, delta=1e-6)  # of seven digits
        # ρ^2k of the first distance: a ring of eight has ρ = (1 + 2 cos 45°)/3.
        rho, first = (1 + 2 * math.cos(math.pi / 4)) / 3, min(apart)
        self.assertGreater(len(alone), 3)
        self.assertEqual(min(alone), first)
        for x, y in alone.items():
            self.assertAlmostEqual(y / (apart[first] * rho ** (2 * (x - first))), 1, delta=1e-5)
        # The rounds use the ring's edges, and the final average may use all others.
        sent = {}
        for r in rounds:
            for edge in r["edges"]:
                sent[edge[0], edge[1]] = sent.get((edge[0], edge[1]), 0) + edge[2]
        self.assertEqual(set(sorted(sent, key=sent.get)[-16:]),
                         {(a, (a + step) % 8) for a in range(8) for step in (1, 7)})
        for place, tells in enumerate(seen["cells"]):
            a, b = divmod(place, 8)
            size = sent.get((a, b), 0)
            bytes_sent = (f"{size / 1000:.3g} kB" if size >= 1000
                          else f"{size} B" if size else "nothing")
            self.assertEqual(tells, f"from client-{a + 1:04} to client-{b + 1:04}: {bytes_sent}")

    def test_runs_laid_over_each_other(self):
        for seed in (1, 2, 3):
            self.simulate(f"run{seed}", f"seed={seed}", f"local.step_size.initial=0.0{seed}")
        out = parley("report", "run1", "run2", "run3/", cwd=self.cwd)
        self.assertEqual(out, "report.html\n")
        charts = [c.replace("Time per round, by phase", "Time per round") for c in ALL_LINES]
        self.opens(f"{self.cwd}/report.html", charts + ALL_MATRICES, "three")
        dom = self.browser.dom(f"{self.cwd}/report.html")
        for seed in (1, 2, 3):
            self.assertIn(f">run{seed}<", dom)

    def test_a_large_run(self):
        self.opens(make_big(self.cwd), ALL_LINES + ALL_MATRICES, "large")

    def test_a_run_whose_direction_was_measured(self):
        for seed in (1, 2):
            parley("simulate", str(EXAMPLES / "direction_gap.textproto"), "--dir", f"gap{seed}",
                   "--set", f"seed={seed}", "--set", "stop.rounds=150", cwd=self.cwd)
        page = f"{self.cwd}/gap1/report.html"
        lines = [c for c in ALL_LINES if not any(b in c for b in BLIND)]
        charts = lines[:1] + DIRECTION_LINES + lines[1:] + [
            "Logarithm of the loss before local training, mean over the clients"]
        self.opens(page, charts + ALL_MATRICES[2:4], "direction")
        dom = self.browser.dom(page)
        self.assertIn("60 rows × 100 features, pooled from 5 clients, are separable with margin",
                      dom)
        self.assertIn("<span>Direction gap</span>", dom)
        pressed = pathlib.Path(self.cwd, "pressed.html")
        pressed.write_text(pathlib.Path(page).read_text().replace("</body>", PRESS + "</body>"))
        seen = self.browser.told(pressed, attribute="seen")
        self.assertEqual(seen["errors"], [])
        # The buttons turn round what is so from the start.
        self.assertEqual(seen["scales"][1], "linear linear")
        self.assertEqual(seen["scales"][3], "linear logarithmic")
        self.assertRegex(seen["tips"][1],
                         r"^round 2  ·  0:\d\d  ·  [\d.]+ kB, "
                         r"this run vs\. centralized solution  \d")
        parley("report", "gap1", "gap2", cwd=self.cwd)
        told = self.browser.told(f"{self.cwd}/report.html")
        self.assertEqual((told["errors"], told["blank"]), ([], []))
        self.assertLessEqual(set(DIRECTION_LINES), set(told["charts"]))
        # Beside a run that was not measured.
        self.simulate("plain")
        parley("report", "plain", "gap1", cwd=self.cwd)
        told = self.browser.told(f"{self.cwd}/report.html")
        self.assertEqual((told["errors"], told["blank"]), ([], []))

    def test_a_run_that_failed_in_its_first_round(self):
        page = self.simulate("failed", "cohort.deadline_seconds=0.000001", "cohort.too_few=FAIL",
                             code=1)
        self.opens(page, ["Rows by label and partition"], "failed")
        dom = self.browser.dom(page)
        self.assertIn("too few clients responded", dom)
        self.assertIn("No round was completed", dom)

    def test_a_run_without_evaluation(self):
        page = self.simulate("blind", "evaluation.test_set=false", "evaluation.held_out=false")
        self.opens(page, [c for c in ALL_LINES + ALL_MATRICES if not any(b in c for b in BLIND)],
                   "blind")

    def test_names_that_are_long_or_strange(self):
        self.simulate("strange")

        def change(one):
            one = renamed(one)
            one["refused"] = [{"client": one["counted"].pop(0), "reason": "</script><b>no</b> " * 20}]
            one["metrics"] = {name: 1.5 for name in ("</script>", "__proto__", "constructor")}
            return one
        rewrite(f"{self.cwd}/strange", change)
        parley("report", "strange", cwd=self.cwd)
        page = f"{self.cwd}/strange/report.html"
        lines = ALL_LINES[:-1] + [f"{name}, mean over the clients"
                                  for name in ("</script>", "__proto__", "constructor")]
        self.opens(page, lines + ALL_MATRICES, "strange")
        dom = self.browser.dom(page)
        self.assertNotIn("<b>no", dom)
        self.assertNotIn("<b>bold", dom)
        self.assertIn("&lt;/script&gt;&lt;b&gt;no", dom)  # the table of reasons
        # Beside a run that has no such names.
        self.simulate("plain")
        parley("report", "plain", "strange", cwd=self.cwd)
        told = self.browser.told(f"{self.cwd}/report.html")
        self.assertEqual((told["errors"], told["blank"]), ([], []))

    def test_what_can_be_pressed(self):
        self.simulate("a", "seed=1")
        page = pathlib.Path(self.simulate("b", "seed=2"))
        page.write_text(page.read_text().replace("</body>", PRESS + "</body>"))
        seen = self.browser.told(page, attribute="seen")
        self.assertEqual(seen["errors"], [])
        self.assertEqual(set(seen["scales"]), {"logarithmic logarithmic"})
        self.assertEqual(len(seen["tips"]), len(ALL_LINES + ALL_MATRICES))
        for tip in seen["tips"][:len(ALL_LINES)]:
            self.assertRegex(tip, r"^round 2  ·  0:0\d  ·  [\d.]+ kB, .*\d")
        self.assertRegex(seen["tips"][-3], r"^partition 0, label 0: \d+ of \d+ rows$")
        self.assertRegex(seen["tips"][-2], r"^client-0001, round 1: aggregated")
        self.assertRegex(seen["tips"][-1], r"^client-0001, round 1: [\d.]+ %$")
        # Every series has been switched off but where there is only one.
        self.assertEqual([bool(count) for count in seen["visible"]],
                         [keys == 0 for keys in seen["keys"]])
        parley("report", "a", "b", "--out", "both.html", cwd=self.cwd)
        page = pathlib.Path(self.cwd, "both.html")
        page.write_text(page.read_text().replace("</body>", PRESS + "</body>"))
        seen = self.browser.told(page, attribute="seen")
        self.assertEqual(seen["errors"], [])
        self.assertEqual(seen["titles"], [",".join(ALL_MATRICES)] * 2)

    def test_the_check_sees_what_is_wrong(self):
        page = pathlib.Path(self.simulate("one"))
        text = page.read_text()
        for before, after, member in (
                ('"cells":', '"sells":', "errors"),
                ("ctx.drawImage(image", "void (image", "blank")):
            self.assertIn(before, text)
            page.write_text(text.replace(before, after))
            self.assertNotEqual(self.browser.told(page)[member], [], after)


def colors(path):
    """The colours of a PNG of 8 bits a channel."""
    data, at, packed = pathlib.Path(path).read_bytes(), 8, b""
    width, height, depth, kind = struct.unpack(">IIBB", data[16:26])
    assert depth == 8 and kind in (2, 6), (depth, kind)
    while at < len(data):
        length, name = struct.unpack(">I4s", data[at:at + 8])
        if name == b"IDAT":
            packed += data[at + 8:at + 8 + length]
        at += 12 + length
    raw, size = zlib.decompress(packed), 3 if kind == 2 else 4
    assert len(raw) == height * (1 + width * size)
    # Of filtered bytes, so not the colours themselves: many are many all the same.
    return {raw[i:i + size] for i in range(1, len(raw) - size, 997)}


def measure():
    """Opens a report of 1,000 rounds with 100 clients several times."""
    with TestFolder() as folder:
        page = make_big(folder)
        size = pathlib.Path(page).stat().st_size
        with Browser(f"{folder}/browser") as browser:
            times = sorted(browser.told(page)["milliseconds"] for _ in range(7))
        print(f"1,000 rounds, 100 clients: {size / 1e6:.1f} MB; all charts drawn after "
              f"{times[0]:.0f} to {times[-1]:.0f} ms, median {times[3]:.0f}")


def main():
    global BIN, PICTURES
    if len(sys.argv) < 2 or sys.argv[1].startswith("-"):
        sys.exit(__doc__)
    BIN, words = pathlib.Path(sys.argv[1]).resolve(), sys.argv[2:]
    PICTURES = None
    require_chromium()
    if words[:1] == ["--measure"] and len(words) == 1:
        return measure()
    if words[:1] == ["--picture"] and len(words) == 3:
        with TestFolder() as home:
            page = pathlib.Path(words[1], "report.html").resolve(strict=True)
            with Browser(f"{home}/browser") as browser:
                browser.picture(page, words[2], "theme=light", 1120, 510)
        return None
    if words[:1] == ["--pictures"] and len(words) == 2:
        PICTURES = str(pathlib.Path(words[1]).resolve())
        pathlib.Path(PICTURES).mkdir(parents=True, exist_ok=True)
        words = []
    if words and words[0] != "-k":
        sys.exit(__doc__)
    unittest.main(argv=sys.argv[:1] + words, verbosity=2)


if __name__ == "__main__":
    main()
