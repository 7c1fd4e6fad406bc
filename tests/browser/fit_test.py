#!/usr/bin/python3
"""The forest plot of report.html as a browser shows it.

    fit_test.py BIN [--pictures FOLDER]

Needs Debian's chromium; the exit code is 77, skipped, without it.
"""

import json
import pathlib
import subprocess
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "support"))
from chromium import Chromium, require_chromium  # noqa: E402
from folders import TestFolder  # noqa: E402

BIN = pathlib.Path(sys.argv[1]).resolve()
PICTURES = pathlib.Path(sys.argv[3]) if sys.argv[2:3] == ["--pictures"] else None
FIT = """model { logistic {} } local { newton {} }
data { train { mixture { rows: 400 features: 2 classes: 2 separation: 1 } } partition { parts: 2 } }
"""
TERMS = [("(intercept)", -40, 3), ("</script><b>bold</b>", 0.7, 0.2), ("long_name_" * 20, -1, 0.3),
         ("nearly separated", 25, 4000), ("far off", -9, 0.5), ("per euro", 2e-6, 3e-7),
         *((f"gene {i}", (i % 9 - 4) / 5, 0.1 + i % 4 / 10) for i in range(94))]
BY_SITE = {
    "format": 1, "model": "cox", "rows": 900, "sites": ["<i>a", "b", "c"], "by_site": True,
    "term_tests": [{"term": "age", "degrees": 1, "statistic": 4, "p_value": 0.0455}],
    "terms": [{"name": "age", "coefficient": 0.2, "standard_error": 0.1, "covariance": [0.01],
               "by_site": [{"site": "<i>a", "coefficient": 0.4, "standard_error": 0.2},
                           {"site": "b", "coefficient": -0.2, "standard_error": 0.2},
                           {"site": "c", "failure": "no events"}],
               "meta_analysis": {"sites": 2, "standard_error": 0.3, "i_squared": 0.5}}]}
ROWS = """[...document.querySelectorAll("#fit td.forest")].map((cell) => ({
  name: cell.previousSibling.textContent, arrows: cell.querySelectorAll(".beyond").length,
  point: parseFloat(cell.querySelector(".point")?.style.left) || null}))"""


class FitTest(unittest.TestCase):
    def test_long_names_wide_intervals_and_many_terms(self):
        temp = TestFolder()
        self.addCleanup(temp.cleanup)
        run = pathlib.Path(temp.name) / "run"
        run_file = run.with_name("fit.textproto")
        run_file.write_text(FIT)
        subprocess.run([BIN / "parley", "simulate", run_file, "--dir", run],
                       check=True, capture_output=True)
        (run / "fit.json").write_text(json.dumps({
            "format": 1, "model": "logistic", "rows": 900, "ridge": 1, "sites": ["a", "b"],
            "terms": [{"name": name, "coefficient": b, "standard_error": error,
                       "intercept": name == "(intercept)", "covariance": [0] * len(TERMS)}
                      for name, b, error in TERMS]}))
        subprocess.run([BIN / "parley", "report", run], check=True, capture_output=True)
        with Chromium(run / "home") as browser:
            page = browser.open((run / "report.html").as_uri())
            page.wait_for('document.querySelector("#fit table")')
            rows = page.evaluate(ROWS)
            self.assertEqual([row["name"] for row in rows], [name for name, _, _ in TERMS])
            self.assertEqual([row["arrows"] for row in rows[:6]], [0, 0, 0, 2, 1, 0])
            self.assertIsNone(rows[0]["point"])
            self.assertAlmostEqual((rows[1]["point"] - 50) / (rows[2]["point"] - 50), -0.7, 3)
            self.assertLess(rows[2]["point"], 30)
            self.assertTrue(page.evaluate("document.documentElement.scrollWidth <= innerWidth"))
            if PICTURES:
                PICTURES.mkdir(parents=True, exist_ok=True)
                page.screenshot(PICTURES / "fit.png")

            (run / "fit.json").write_text(json.dumps(BY_SITE))
            subprocess.run([BIN / "parley", "report", run], check=True, capture_output=True)
            page = browser.open((run / "report.html").as_uri())
            page.wait_for('document.querySelector("#fit .diamond")')
            rows = page.evaluate(ROWS)
            self.assertEqual([row["name"] for row in rows],
                             ["age", "<i>a", "b", "c", "random effects"])
            self.assertAlmostEqual((rows[1]["point"] - 50) / (rows[2]["point"] - 50), -2, 3)
            self.assertIsNone(rows[3]["point"])
            text = page.evaluate('document.querySelector("main").textContent')
            for fact in ("no estimate: no events", "I² = 50 %", "Likelihood-ratio", "Filternone"):
                self.assertIn(fact, text)


if __name__ == "__main__":
    require_chromium()
    unittest.main(argv=sys.argv[:1])
