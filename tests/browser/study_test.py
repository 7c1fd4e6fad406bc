#!/usr/bin/python3
"""A study's report.html as a browser shows it.

    study_test.py BIN [--pictures FOLDER]

BIN is the folder of Parley's programs. Needs Debian's chromium; exit code 77,
skipped, where it is not there.
"""

import pathlib
import subprocess
import sys
import unittest

from chromium import Chromium, require_chromium
from report_test import EXAMPLES, TestFolder, colors

SEEN = """(() => {
  const all = (selector) => [...document.querySelectorAll(selector)];
  for (const details of all("details")) details.open = true;
  const outside = (text) => {
    const a = text.getBoundingClientRect(), b = text.ownerSVGElement.getBoundingClientRect();
    return a.left < b.left - 1 || a.right > b.right + 1 ||
        a.top < b.top - 1 || a.bottom > b.bottom + 1;
  };
  return {figures: all("figure").map((figure) => figure.id),
          lead: all("#lead li").map((item) => item.textContent),
          cut: all("svg text").filter((text) => text.textContent && outside(text))
              .map((text) => text.textContent),
          inks: [...new Set(all("body, .ink").map((one) => getComputedStyle(one).color))],
          wide: document.documentElement.scrollWidth > innerWidth};
})()"""


def study(file, folder, *sets, cwd):
    words = [word for one in sets for word in ("--set", one)]
    subprocess.run([BIN / "parley", "study", "implicit-bias", file, "--dir", folder, *words],
                   cwd=cwd, check=True, capture_output=True, timeout=250, stdin=subprocess.DEVNULL)
    return f"{cwd}/{folder}/report.html"


class StudyTest(unittest.TestCase):
    def setUp(self):
        temp = TestFolder()
        self.addCleanup(temp.cleanup)
        self.cwd = temp.name
        self.browser = self.enterContext(Chromium(f"{temp.name}/browser"))

    def opens(self, path, name, figures):
        inks = []
        for dark, width in ((False, 1280), (True, 420)):
            page = self.browser.open(f"file://{path}", width, 2400, dark)
            page.wait_until_loaded()
            out = f"{PICTURES or self.cwd}/{name}-{'dark' if dark else 'light'}.png"
            page.screenshot(out)
            self.assertGreater(len(colors(out)), 8, out)
            seen = page.evaluate(SEEN)
            page.close()
            self.assertLessEqual(figures, set(seen["figures"]))
            self.assertEqual(len(seen["lead"]), 5)
            self.assertEqual(seen["cut"], [])
            self.assertFalse(seen["wide"], "the page is wider than the window")
            self.assertEqual(len(seen["inks"]), 1, "figures are written as the text is")
            inks += seen["inks"]
        self.assertNotEqual(*inks)

    def test_a_sweep_and_two_dimensions(self):
        page = study(EXAMPLES / "implicit_bias.textproto", "sweep", "run.stop.rounds=30",
                     "implicit_bias.local_steps=[1, 8, 64]", "implicit_bias.seed=[1, 2]",
                     cwd=self.cwd)
        self.opens(page, "study-sweep", {"gap", "gap-steps", "gap-bytes", "end", "inverse-gap",
                                         "loss-product", "lambda", "drift-share"})
        page = study(EXAMPLES / "implicit_bias_plane.textproto", "plane", "run.stop.rounds=30",
                     cwd=self.cwd)
        self.opens(page, "study-plane", {"plane", "heterogeneity"})


def main():
    global BIN, PICTURES
    if len(sys.argv) < 2 or sys.argv[1].startswith("-"):
        sys.exit(__doc__)
    BIN, words = pathlib.Path(sys.argv[1]).resolve(), sys.argv[2:]
    PICTURES = None
    require_chromium()
    if words[:1] == ["--pictures"] and len(words) == 2:
        PICTURES = str(pathlib.Path(words[1]).resolve())
        pathlib.Path(PICTURES).mkdir(parents=True, exist_ok=True)
        words = []
    if words:
        sys.exit(__doc__)
    unittest.main(argv=sys.argv[:1], verbosity=2)


if __name__ == "__main__":
    main()
