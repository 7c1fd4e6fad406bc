"""Builds and runs the suites of table.py. ./check starts this program and has its help."""

from __future__ import annotations

import argparse
import dataclasses
import json
import os
import pathlib
import re
import shlex
import shutil
import subprocess
import sys
import time
from typing import Any

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "style"))
import selection  # noqa: E402
import table  # noqa: E402
from table import Suite, Test  # noqa: E402

RESULT = re.compile(r" *\d+/\d+ Test +#\d+: (\S+) \.*[ *]*(.+?)[ :]*[\d.]+ sec$")
# How GoogleTest, pytest and unittest report a case that was skipped within a test that passed.
SKIPPED_CASE = re.compile(r"^(?:\[  SKIPPED \]|SKIPPED \[|OK \(skipped=).*", re.MULTILINE)
FILTERS = ("-R", "-E", "-L", "-LE")
# ctest takes a time of day, and would move one that has just passed to the next day.
MIN_SECONDS_TO_START = 10


@dataclasses.dataclass(frozen=True)
class Options:
    preset: str = "release"  # Replaces the preset of the suites that test the release build.
    strict: bool = False
    deadline: int | None = None
    filters: tuple[str, ...] = ()  # ctest's options that select tests.
    repeat: int = 1


class Failed(Exception):
    """A suite's build or one of its tests has failed."""


class OutOfTime(Exception):
    """The deadline came before a suite's end, and nothing had failed until then."""


def seconds_left(deadline: int) -> int:
    left = int(deadline - time.time())
    if left < MIN_SECONDS_TO_START:
        raise OutOfTime
    return left


def prepare(command: list[str], deadline: int | None, quiet: bool = False) -> None:
    """Runs a command that installs or builds, and interrupts it at the deadline."""
    limit = [] if deadline is None else ["timeout", "--signal=INT", str(seconds_left(deadline))]
    code = subprocess.call(limit + command, stdout=subprocess.DEVNULL if quiet else None)
    if limit and code == 124:
        raise OutOfTime
    if code != 0:
        raise Failed(" ".join(command))


def list_tests(folder: pathlib.Path, filters: tuple[str, ...] = ()) -> list[Test]:
    """Returns the tests of a build folder that pass ctest's filters."""
    def entries(*options: str) -> Any:
        command = ["ctest", "--test-dir", str(folder), "--show-only=json-v1", *options]
        return json.loads(subprocess.check_output(command, stderr=subprocess.DEVNULL))["tests"]

    # A filter changes ctest's numbers, so they come from the whole list, and a run has no filter.
    wanted = {entry["name"] for entry in entries(*filters)}
    tests = []
    for number, entry in enumerate(entries(), 1):
        if entry["name"] not in wanted:
            continue
        properties = {each["name"]: each["value"] for each in entry.get("properties", [])}
        files = frozenset(word.removeprefix(f"{selection.ROOT}/")
                          for word in entry.get("command", []))
        tests.append(Test(number, entry["name"], frozenset(properties.get("LABELS", [])), files))
    return tests


def run_ctest(folder: pathlib.Path, tests: list[Test], options: Options) -> None:
    """Runs the tests and prints their progress. Raises Failed or OutOfTime unless all pass."""
    numbers = ",".join(str(test.number) for test in tests)
    # Most tests wait for processes, so more of them run than there are cores.
    command = ["ctest", "--test-dir", str(folder), "--output-on-failure", "--no-tests=error",
               "--parallel", str(2 * len(os.sched_getaffinity(0))), "-I", f"0,0,0,{numbers}"]
    if options.repeat > 1:
        command += ["--repeat", f"until-fail:{options.repeat}"]
    # Tests do not check how each of their processes ends, so the sanitizers report to files.
    reports = folder.resolve() / "reports"
    shutil.rmtree(reports, ignore_errors=True)
    reports.mkdir()
    reports.chmod(0o1777)  # Some tests run the programs as other users.
    log_path = f"log_path='{reports}/report'"
    environment = dict(os.environ, ASAN_OPTIONS=log_path,
                       UBSAN_OPTIONS=f"{log_path}:print_summary=1:print_stacktrace=1")
    if options.deadline is not None:
        seconds_left(options.deadline)
        environment["TZ"] = "UTC"
        command += ["--stop-time", time.strftime("%H:%M:%S", time.gmtime(options.deadline))]

    def is_late() -> bool:
        return options.deadline is not None and time.time() > options.deadline - 1

    problems = []
    with subprocess.Popen(command, env=environment, stdout=subprocess.PIPE,
                          text=True, errors="replace") as ctest:
        assert ctest.stdout is not None
        for line in ctest.stdout:
            print(line, end="")
            result = RESULT.match(line)
            if result is None or result[2] == "Passed":
                continue
            if result[2] == "Skipped" and not options.strict:
                continue
            # This is how ctest reports the tests that it ends at its stop time.
            if result[2] in ("Timeout", "Not Run") and is_late():
                continue
            problems.append(f"{result[1]} ({result[2]})")

    if options.strict:
        problems += skipped_cases(folder, tests)
    for report in sorted(reports.iterdir()):
        text = report.read_text(errors="replace")
        if re.search("^SUMMARY: ", text, re.MULTILINE):
            print(text)
            problems.append(f"a sanitizer has written {report}")
    if problems:
        raise Failed(", ".join(problems))
    if is_late():
        raise OutOfTime
    if ctest.returncode != 0:
        raise Failed(f"ctest has ended with the code {ctest.returncode}")


def skipped_cases(folder: pathlib.Path, tests: list[Test]) -> list[str]:
    log = (folder / "Testing/Temporary/LastTest.log").read_text(errors="replace")
    cases = SKIPPED_CASE.findall(log)
    if any("pypi" in test.labels for test in tests):
        return cases
    # The tests with the label `pypi` run these cases.
    return [case for case in cases if "PyTorch is not installed" not in case]


def run_suite(suite: Suite, options: Options) -> str:
    """Returns the outcome of a suite that has not failed, for the summary."""
    preset = options.preset if suite.preset == "release" else suite.preset
    folder = pathlib.Path("build", preset)
    begin = time.monotonic()
    if options.deadline is not None:
        seconds_left(options.deadline)
    if suite.needs_servers:
        prepare(["sh", "docker/install-packages.sh", "--with-servers"], options.deadline)
    print(f"Building {folder} for the suite {suite.name}")
    prepare(["cmake", "--preset", preset], options.deadline, quiet=True)
    matching = list_tests(folder, options.filters)
    tests = table.tests_of(suite, matching, preset)
    if not tests and options.filters:
        owners = {table.suite_of(test).name for test in matching if preset == "release"}
        raise Failed(f"it has no test that matches {shlex.join(options.filters)}"
                     + "".join(f"; try the suite {name}" for name in sorted(owners)))
    if not tests:
        return f"no tests in {folder}"
    prepare(["cmake", "--build", str(folder), "--target", *suite.targets.split()],
            options.deadline)
    built = time.monotonic()
    run_ctest(folder, tests, options)
    return (f"passed in {(time.monotonic() - built) / 60:.1f} minutes, "
            f"after {(built - begin) / 60:.1f} minutes of building")


def run_suites(suites: list[Suite], options: Options) -> bool:
    """Runs all suites, even after a failure, and prints a summary. Returns whether none failed."""
    outcomes, not_reached, failed = [], [], False
    for suite in suites:
        if options.deadline is not None and suite.by_hand:
            not_reached.append(suite.name)
            continue
        try:
            outcomes.append(f"{suite.name}: {run_suite(suite, options)}")
        except OutOfTime:
            not_reached.append(suite.name)
        except Failed as failure:
            outcomes.append(f"{suite.name}: FAILED: {failure}")
            failed = True
    print("", *outcomes, sep="\n")
    if not_reached:
        print("These suites were not reached or not finished. That is no failure, even if ctest")
        print("has listed tests that the deadline ended as timeouts. Run them with:")
        names = [name for name in not_reached if name in table.SUITES]
        print("  ./check", shlex.join([*names, *options.filters]))
    return not failed


def parse(words: list[str]) -> tuple[argparse.Namespace, Options]:
    """Knows every option, because ctest would silently ignore a misspelt one."""
    parser = argparse.ArgumentParser("./check", usage="see ./check --help", allow_abbrev=False)
    parser.add_argument("suites", nargs="*")
    parser.add_argument("--changed", nargs="?", const="")
    parser.add_argument("--long", action="store_true")
    parser.add_argument("--list", action="store_true")
    parser.add_argument("--preset", default="release", choices=("release", "asan", "asan-quick"))
    parser.add_argument("--strict", action="store_true")
    parser.add_argument("--until", type=int)
    parser.add_argument("--repeat", type=int, default=1)
    for option in FILTERS:
        parser.add_argument(option)
    arguments = parser.parse_intermixed_args(words)
    if [bool(arguments.suites), arguments.changed is not None, arguments.long].count(True) > 1:
        parser.error("give only one of a list of suites, --changed and --long")
    filters: list[str] = []
    for option in FILTERS:
        if pattern := getattr(arguments, option.lstrip("-")):
            filters += [option, pattern]
    return arguments, Options(arguments.preset, arguments.strict, arguments.until,
                              tuple(filters), arguments.repeat)


def choose_suites(arguments: argparse.Namespace, options: Options) -> list[Suite]:
    if arguments.long or (arguments.list and not arguments.suites and arguments.changed is None):
        return sorted(table.SUITES.values(), key=lambda suite: suite.by_hand)
    if arguments.changed is not None:
        if not selection.in_history(arguments.changed or "HEAD"):
            sys.exit(f"--changed needs a git history with {arguments.changed or 'a commit'}.")
        subprocess.check_call(["cmake", "--preset", "release"], stdout=subprocess.DEVNULL)
        suites = table.selected_by(selection.changed_paths(arguments.changed),
                                   list_tests(pathlib.Path("build/release")))
        print("The changed paths select:", *[suite.name for suite in suites] or ["no suite"])
        return suites
    for name in arguments.suites:
        if name not in table.SUITES:
            sys.exit(f"There is no suite {name}. The suites are {', '.join(table.SUITES)}.")
    if not arguments.suites and options.filters:
        return [table.SELECTION]
    return [table.SUITES[name] for name in arguments.suites or ["quick"]]


def main() -> int:
    arguments, options = parse(sys.argv[1:])
    suites = choose_suites(arguments, options)
    if arguments.list:
        for suite in suites:
            print(f"{suite.name:12}{suite.about}{' (not in CI)' if suite.by_hand else ''}")
        return 0
    try:
        return 0 if run_suites(suites, options) else 1
    except KeyboardInterrupt:
        return 130


if __name__ == "__main__":
    sys.stdout.reconfigure(line_buffering=True)  # type: ignore[attr-defined]
    sys.exit(main())
