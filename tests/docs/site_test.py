#!/usr/bin/python3
"""Builds the manual's site strictly, and checks its links, its search and what it loads.

usage: site_test.py
"""

from __future__ import annotations

import collections
import functools
import html.parser
import http.server
import json
import pathlib
import re
import subprocess
import sys
import tempfile
import threading
import unittest
import urllib.parse
from typing import Any

from markdown_it import MarkdownIt

sys.path[:0] = [str(pathlib.Path(__file__).resolve().parents[1] / folder)
                for folder in ("support", "browser")]
from chromium import Chromium  # noqa: E402
from manual import TOP, Page  # noqa: E402

MANUAL = [Page(path) for path in sorted(TOP.glob("docs/*.md"))]


class Html(html.parser.HTMLParser):
    def __init__(self, text: str) -> None:
        super().__init__()
        self.ids: set[str] = set()
        self.links: list[str] = []  # what a reader may follow
        self.loads: list[str] = []  # what the browser fetches unasked
        self.tags: collections.Counter[str] = collections.Counter()
        self.feed(text)

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        self.tags[tag] += 1
        for name, value in attrs:
            if name == "id" and value:
                self.ids.add(value)
            elif name in ("href", "src") and value:
                (self.links if tag == "a" else self.loads).append(value)


class QuietHandler(http.server.SimpleHTTPRequestHandler):
    def log_message(self, format: str, *args: Any) -> None:
        pass


def html_name(page: Page) -> str:
    return "index.html" if page.path.stem == "README" else f"{page.path.stem}.html"


class SiteTest(unittest.TestCase):
    temp: pathlib.Path
    site: pathlib.Path
    built: dict[pathlib.Path, Html]

    @classmethod
    def setUpClass(cls) -> None:
        temp = tempfile.TemporaryDirectory()
        cls.addClassCleanup(temp.cleanup)
        cls.temp = pathlib.Path(temp.name).resolve()
        cls.site = cls.temp / "site"
        subprocess.run([sys.executable, "-m", "mkdocs", "build", "--strict", "--site-dir",
                        str(cls.site)], cwd=TOP, check=True)
        cls.built = {path: Html(path.read_text()) for path in cls.site.rglob("*.html")}

    def test_links_and_anchors_exist(self) -> None:
        broken = []
        for path, page in self.built.items():
            for link in {*page.links, *page.loads}:
                url = urllib.parse.urlsplit(urllib.parse.unquote(link))
                if url.scheme:
                    continue
                # Only 404.html starts its links at the root, since it appears under any path.
                folder = self.site if path.name == "404.html" else path.parent
                target = (folder / url.path.lstrip("/")).resolve() if url.path else path
                if target.is_dir():
                    target /= "index.html"
                anchors = self.built[target].ids if target in self.built else set()
                if (not target.is_file() or self.site not in target.parents
                        or url.fragment not in {"", *anchors}):
                    broken.append(f"{path.relative_to(self.site)}: {link}")
        self.assertEqual(broken, [])

    def test_pages_look_as_they_do_on_github(self) -> None:
        for page in MANUAL:
            text = (self.site / html_name(page)).read_text()
            shown = Html(text[text.index("<article"):text.index("</article>")])
            expected = Html(MarkdownIt().enable("table").render(page.text))
            with self.subTest(page.name):
                self.assertLessEqual(page.anchors, shown.ids)
                for tag in ("pre", "tr", "td", "li", "img"):
                    self.assertEqual(shown.tags[tag], expected.tags[tag], f"number of <{tag}>")

    def test_files_outside_the_manual_are_shown(self) -> None:
        for name, word in (("CONTRIBUTING.html", 'id="add-a-command"'),
                           ("proto/parley/v1/run.proto.html", "RunConfig"),
                           ("common/wire/contents.html", 'href="FORMAT.html"')):
            self.assertIn(word, (self.site / "repository" / name).read_text())

    def test_every_specification_of_a_module_is_shown(self) -> None:
        for path in TOP.glob("modules/**/*.md"):
            name = path.relative_to(TOP).with_name(html_name(Page(path)))
            self.assertTrue((self.site / "repository" / name).is_file(), name)

    def test_the_search_index_has_exactly_the_manual(self) -> None:
        entries = json.loads((self.site / "search/search_index.json").read_text())["docs"]
        self.assertEqual({entry["location"].partition("#")[0] for entry in entries},
                         {html_name(page) for page in MANUAL})

    def test_nothing_is_loaded_from_another_host(self) -> None:
        loads = {url for page in self.built.values() for url in page.loads}
        for path in (*self.site.rglob("*.css"), *self.site.rglob("*.svg")):
            loads.update(re.findall(r"""(?:url\(|@import |<image[^>]*href=)["']?([^"')]+)""",
                                    path.read_text()))
        self.assertEqual({url for url in loads if urllib.parse.urlsplit(url).netloc}, set())

    def test_a_browser_finds_a_field_and_asks_no_other_host(self) -> None:
        handler = functools.partial(QuietHandler, directory=str(self.site))
        server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), handler)
        self.addCleanup(server.server_close)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.addCleanup(server.shutdown)
        origin = f"http://127.0.0.1:{server.server_port}/"
        with Chromium(self.temp / "browser") as browser:
            page = browser.open(origin + "index.html?q=clip_norm")
            page.wait_until_loaded()
            page.wait_for("document.querySelector("
                          "'.md-search-result a[href*=\"run-file-reference.html\"]')", 120)
            loaded = page.evaluate("performance.getEntriesByType('resource').map((e) => e.name)")
            self.assertIn(origin + "search/search_index.json", loaded)
            self.assertEqual([url for url in loaded if not url.startswith(origin)], [])
            self.assertEqual(page.errors, [])


if __name__ == "__main__":
    unittest.main()
