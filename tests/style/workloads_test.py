#!/usr/bin/python3
"""Fails if code tests for a kind of run instead of asking its workload.

Only the folders named `workloads`, and the features' descriptors and rules, may do that.
"""

import pathlib
import re
import sys

TOP = pathlib.Path(__file__).resolve().parents[2]
# A survey's question, `asked`, has a field `describe` too.
KIND = re.compile(r"(?<!asked\.)\bhas_(trees|newton|describe|messages)\(\)"
                  r"|\b(DescribesOnly|FitsExactly|GrowsTrees|WorkloadKind)\b")
EXEMPT = re.compile(r"/workloads/|^common/features/(descriptors|rules)/")


def main():
    assert KIND.search("run.model().has_trees()") and KIND.search("GrowsTrees(config)")
    files = [file for top in ("common", "server", "client", "tools")
             for file in sorted((TOP / top).rglob("*")) if file.suffix in (".h", ".cc")]
    errors = [f"{path}:{number}: {found[0]}: add what you need to know to the workload's table"
              for file in files if not EXEMPT.search(path := file.relative_to(TOP).as_posix())
              for number, line in enumerate(file.read_text().splitlines(), 1)
              if (found := KIND.search(line))]
    print("\n".join(errors) or f"{len(files)} files: none tests for a kind of run")
    return 1 if errors or not files else 0


if __name__ == "__main__":
    sys.exit(main())
