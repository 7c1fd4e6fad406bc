"""The MkDocs hook that adapts pages written for GitHub, so that every link in the site works.

Files outside the manual that a page links to become pages under repository/: Markdown is rendered,
a source file is shown, and a folder is listed. Code fences lose their marks for the tests, and
headings get GitHub's anchors.
"""

from __future__ import annotations

import json
import os
import pathlib
import posixpath
import re
import urllib.parse
from collections.abc import Callable
from typing import Any

from mkdocs.structure.files import File, Files
from mkdocs.structure.pages import Page

TOP = pathlib.Path(__file__).resolve().parents[1]
DOCS = TOP / "docs"
OUTSIDE = "repository/"
PICTURES = (".png", ".svg")
MAX_SHOWN_BYTES = 200_000  # Larger files are offered for download.
LANGUAGES = {".cc": "cpp", ".h": "cpp", ".js": "js", ".proto": "proto", ".py": "python",
             ".sh": "sh", ".textproto": "textproto", ".yaml": "yaml", ".yml": "yaml"}
# Code is matched too, so that nothing in it is taken for a link.
TOKEN = re.compile(r"""
    ^(?P<fence>[ ]*```+)(?P<language>\w*)[^`\n]*(?P<body>\n(?s:.*?)^(?P=fence))$
  | (?P<ticks>`+)(?:.|\n(?!\n))+?(?P=ticks)
  | \]\((?P<url>[^()\s]+)\)""", re.M | re.X)

sources: dict[str, pathlib.Path] = {}  # The file or folder behind each name in the site.


def in_manual(path: pathlib.Path) -> bool:
    return DOCS in path.parents and path.suffix in (".md", ".css", *PICTURES)


def is_shown(path: pathlib.Path) -> bool:
    """Returns whether a file is text that suits a page of its own."""
    if path.suffix in PICTURES or path.stat().st_size > MAX_SHOWN_BYTES:
        return False
    return b"\0" not in path.read_bytes()


def name_of(path: pathlib.Path) -> str:
    """Returns the name that MkDocs knows a file or folder by."""
    if in_manual(path):
        return path.relative_to(DOCS).as_posix()
    name = OUTSIDE + path.relative_to(TOP).as_posix()
    if path.is_dir():
        return posixpath.normpath(name + "/contents.md")
    return name + ".md" if path.suffix != ".md" and is_shown(path) else name


def link(page: pathlib.Path, target: pathlib.Path) -> str:
    return urllib.parse.quote(posixpath.relpath(name_of(target), posixpath.dirname(name_of(page))))


def adapt(page: pathlib.Path, found: Callable[[pathlib.Path], object] = id) -> str:
    """Returns a Markdown file as MkDocs needs it, and calls `found` for each file it links to."""
    text = page.read_text(encoding="utf-8")

    def replace(token: re.Match[str]) -> str:
        if token["fence"]:
            return token["fence"] + token["language"] + token["body"]
        if token["ticks"]:
            # In a table, GitHub needs a bar escaped even in code; Python-Markdown would show that.
            in_table = text.startswith("|", text.rfind("\n", 0, token.start()) + 1)
            return token[0].replace(r"\|", "|") if in_table else token[0]
        url = urllib.parse.urlsplit(token["url"])
        if url.scheme or not url.path:
            return token[0]
        target = pathlib.Path(os.path.normpath(page.parent / urllib.parse.unquote(url.path)))
        if not target.exists() or not target.is_relative_to(TOP):
            return token[0]  # MkDocs reports it.
        found(target)
        return f"]({link(page, target)}{'#' * bool(url.fragment)}{url.fragment})"

    return TOKEN.sub(replace, text)


def entries_of(folder: pathlib.Path) -> list[pathlib.Path]:
    return sorted(path for path in folder.iterdir()
                  if not path.name.startswith(".") and path.name != "__pycache__")


def folder_page(folder: pathlib.Path) -> str:
    lines = [f"# `{folder.relative_to(TOP)}/`\n\nThis folder of Parley's source tree contains:\n"]
    for path in entries_of(folder):
        label = f"`{path.name}{'/' * path.is_dir()}`"
        lines.append(f"- [{label}]({link(folder, path)})" if name_of(path) in sources
                     else f"- {label}")
    return "\n".join(lines)


def source_page(path: pathlib.Path) -> str:
    text = path.read_text(encoding="utf-8", errors="replace").rstrip("\n")
    fence = "`" * max([3, *(len(ticks) + 1 for ticks in re.findall("`+", text))])
    language = LANGUAGES.get(path.suffix, "text")
    return f"# `{path.relative_to(TOP)}`\n\n{fence}{language}\n{text}\n{fence}\n"


def github_anchor(title: str, separator: str) -> str:
    return re.sub(r"[^\w -]", "", title.lower()).replace(" ", separator)


def on_config(config: Any) -> None:
    config["mdx_configs"].setdefault("toc", {})["slugify"] = github_anchor


def on_files(files: Files, config: Any) -> Files:
    """Leaves out the scripts in docs/."""
    return Files([file for file in files if DOCS not in pathlib.Path(file.abs_src_path).parents
                  or in_manual(pathlib.Path(file.abs_src_path))])


def on_nav(nav: Any, config: Any, files: Files) -> None:
    """Adds whatever the pages link to. Any earlier, MkDocs would list it all as missing in nav."""
    sources.clear()
    pending = sorted(DOCS.glob("*.md"))
    while pending:
        path = pending.pop()
        name = name_of(path)
        if name in sources:
            continue
        sources[name] = path
        if not in_manual(path):
            file = File(name, "", config["site_dir"], config["use_directory_urls"])
            file.abs_src_path = str(path)
            if file.is_documentation_page():
                file.page = Page(None, file, config)
            files.append(file)
        if path.is_dir():
            # The site has the examples in full, but of other folders only their specifications.
            pending += [entry for entry in entries_of(path) if entry.suffix == ".md"
                        or (entry.is_file() and path.parent == TOP / "examples"
                            and is_shown(entry))]
        elif path.suffix == ".md":
            adapt(path, pending.append)


def on_page_read_source(page: Page, config: Any) -> str:
    path = sources[page.file.src_uri]
    if path.is_dir():
        text = folder_page(path)
    else:
        text = adapt(path) if path.suffix == ".md" else source_page(path)
    # MkDocs takes the title from the first line, and does not render it.
    text = re.sub(r"\A<!--.*?-->\s*", "", text)
    if text.startswith("# "):
        page.title = page.title or text[2:].partition("\n")[0].replace("`", "")
    return text


def on_post_build(config: Any) -> None:
    """Limits the search to the manual, whose pages would be lost among the sources."""
    path = pathlib.Path(config["site_dir"], "search/search_index.json")
    index = json.loads(path.read_text(encoding="utf-8"))
    index["docs"] = [entry for entry in index["docs"] if not entry["location"].startswith(OUTSIDE)]
    path.write_text(json.dumps(index), encoding="utf-8")
