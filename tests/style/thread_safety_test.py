#!/usr/bin/python3
"""clang's thread-safety analysis of all sources that lock something.

    thread_safety_test.py BUILD_FOLDER [CLANG_BUILD_FOLDER TARGET]

GCC, which the release build uses, has no such analysis. Only the front end of
clang runs: nothing is generated. Sources that a clang build analyses when it
compiles TARGET are left out.
"""

import re
import shlex
import shutil
import subprocess
import sys
import tempfile

from clang_sources import at_once, in_tests, sources_of, units_of

# clang 22, which CI has, can skip the libraries' function bodies. That almost halves the time,
# but a generic lambda that only a library's template calls is then not analysed.
CLANG = "clang++-22" if shutil.which("clang++-22") else "clang++"
LOCKS = re.compile(r"\b(MutexLock|GUARDED_BY|REQUIRES)\b")
# It must be found out that the analysis works at all.
WRONG = """#include "common/base/mutex.h"
struct Account { parley::Mutex mu; int balance GUARDED_BY(mu) = 0; };
int Look(Account& account) { return account.balance; }
"""


def has_locks(source):
    texts = [source, source.with_suffix(".h")]
    return any(LOCKS.search(t.read_text()) for t in texts if t.exists())


def analyse(unit, text):
    """What clang says of a source; empty if nothing."""
    done = subprocess.run([CLANG, "-fsyntax-only", "-Wno-everything", "-Wthread-safety",
                           "-Werror=thread-safety", *unit.arguments(), "-xc++", "-"],
                          input=text, capture_output=True, text=True, check=False)
    return done.stderr if done.returncode else ""


def analysed_by(build, target):
    """Returns the sources that the build compiles for the target with the analysis turned on."""
    commands = subprocess.check_output(["ninja", "-C", build, "-t", "commands", target], text=True)
    units = {shlex.split(command)[-1] for command in commands.splitlines()
             if "-Werror=thread-safety" in command}
    return {source.path for source in sources_of(build) if source.unit in units}


def main():
    if shutil.which(CLANG) is None:
        sys.exit("clang++ is not there: apt install clang")
    sources = [s for s in sources_of(sys.argv[1]) if not in_tests(s.path) and has_locks(s.path)]
    if len(sources) < 10:
        sys.exit(f"only {len(sources)} sources with locks found: is this the build folder?")
    if sys.argv[2:]:
        analysed = analysed_by(*sys.argv[2:])
        remaining = [s for s in sources if s.path not in analysed]
        print(f"{len(sources) - len(remaining)} sources with locks are checked by {sys.argv[2]}")
        if not (sources := remaining):
            return
    with tempfile.TemporaryDirectory() as folder:
        units = units_of(sources, folder, CLANG, bodies=CLANG == "clang++")
        if "requires holding mutex" not in analyse(units[0], WRONG):
            sys.exit("clang does not see an unguarded access: the check is of no use")
        said = at_once(lambda unit: analyse(unit, unit.text), units)
    print(f"{len(sources)} sources with locks, checked by {CLANG}")
    sys.exit("\n".join(s for s in said if s) or 0)


if __name__ == "__main__":
    main()
