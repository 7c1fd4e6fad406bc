#!/usr/bin/python3
"""Fails on an include that points against the arrows of the architecture.

    base <- {kernels <- model <- {files <- data, wire, config}, topology} <- features <- setup
         <- {costs, report} <- {server, client} <- tools/shared <- modules <- tools/cli <- tests

server and client never include each other; gRPC stays in */rpc and the mains;
protobuf stays out of what users link against.
"""

import graphlib
import pathlib
import re
import sys

TOP = pathlib.Path(__file__).resolve().parents[2]

# What each folder of common/ may include of common/, besides itself.
COMMON = {
    "base": set(),
    "kernels": {"base"},
    "model": {"base", "kernels"},
    "data": {"base", "files", "kernels", "model"},
    "measures": {"base", "model"},
    "topology": {"base"},
    "files": {"base", "kernels", "model"},
    "wire": {"base", "kernels", "model"},
    "privacy": {"base", "kernels", "measures", "model"},
    "bridge": {"base", "model", "wire"},
    "rpc": {"base", "files", "privacy", "wire"},
    "http": {"base", "rpc"},
    "certs": {"base", "files", "http", "privacy", "rpc"},
    "config": {"base", "model"},
    "features": {"base", "config", "data", "measures", "model", "privacy", "topology", "wire"},
    "setup": {"base", "config", "data", "features", "files", "measures", "model", "wire"},
    "costs": {"base", "config", "features", "privacy", "setup", "topology", "wire"},
    "report": {"base", "model", "measures", "data", "topology", "files", "wire", "config",
               "features", "setup"},
}
# Single headers that a folder may include besides. These read no data.
HEADERS = {"config": {"common/data/encoding.h", "common/data/images/image_shape.h"}}
TABLE = "tools/modules/table.h"
MODULES = re.findall(r'kName\[\] = "(\w+)"', (TOP / TABLE).read_text())
TOPS = ("common", "server", "client", "modules", "tools", "tests")
# What the parts of a module may include besides common/.
PARTS = {"server": {"server"}, "client": {"client"}, "program": {"client", "program"}}
# The round knows what server/assembly gives it only by these interfaces.
ABOVE_ROUND = ("server/aggregators/", "server/algorithms/", "server/assembly/", "server/observers/")
ROUND_INTERFACES = {f"server/aggregators/{name}.h"
                    for name in ("accumulator", "aggregator", "step_filter")}
NO_PROTO = {"common/base", "common/kernels", "common/model", "common/data", "common/files", "common/topology"}
NO_PROTO_FILES = {"client/sdk/trainer.h", "client/program/client_program.h"}
MAY_INCLUDE_GRPC = re.compile(r"^(common/rpc|server/rpc|client/rpc)/|/main\.cc$")
INCLUDE = re.compile(r'^\s*#\s*include\s+[<"]([^>"]+)[>"]', re.M)


def wrong_in_module(module: str, part: str, include: str) -> str:
    """As wrong, for a file in modules/MODULE/PART."""
    top, *rest = include.split("/")
    if part == "cli" or top == "common" or include == TABLE:
        return ""
    if top == "modules":
        if MODULES.index(rest[0]) > MODULES.index(module):
            return f"{rest[0]} comes after {module} in {TABLE}"
        top = rest[1]
    sides = {*PARTS, "cli", "tools"} - PARTS.get(part, set())
    return f"{part} does not include {top}" if top in sides and part != "study" else ""


def wrong(path: str, include: str) -> str:
    """Why the file may not include that, or an empty string."""
    parts = path.split("/")
    if "tests" in parts:
        return ""
    folder = "/".join(parts[:2])
    if (include.startswith(("grpc", "grpcpp/")) or include.endswith(".grpc.pb.h")) and not MAY_INCLUDE_GRPC.search(path):
        return "only */rpc and the mains include gRPC"
    if include.endswith(".pb.h") and (folder in NO_PROTO or path in NO_PROTO_FILES):
        return "no protobuf here"
    top = include.split("/")[0]
    if top not in TOPS:
        return ""
    if "tests" in include.split("/"):
        return "only tests include tests"
    if include.startswith("tools/cli/") and folder != "tools/cli":
        return "tools/cli is on top; what others need of it belongs in tools/shared"
    if parts[0] == "modules":
        return wrong_in_module(parts[1], parts[2], include)
    if top == "modules" and folder != "tools/cli":
        return "the framework reaches modules only through its hooks"
    if parts[0] == "common":
        if top != "common":
            return "common includes nothing above it"
        if include in HEADERS.get(parts[1], set()):
            return ""
        other = include.split("/")[1]
        if other != parts[1] and other not in COMMON.get(parts[1], set()):
            return f"common/{parts[1]} stands below common/{other}, or beside it"
    if folder == "server/round" and include.startswith(ABOVE_ROUND):
        return "" if include in ROUND_INTERFACES else "server/assembly chooses the round's parts"
    if parts[0] in ("server", "client") and top in ({"server", "client", "tools"} - {parts[0]}):
        return f"{parts[0]} does not include {top}"
    return ""


def main() -> int:
    errors, files = [], 0
    for top in TOPS:
        for file in sorted((TOP / top).rglob("*")):
            if file.suffix not in (".h", ".cc", ".inc"):
                continue
            files += 1
            path = file.relative_to(TOP).as_posix()
            text = file.read_text()
            for match in INCLUDE.finditer(text):
                reason = wrong(path, match[1])
                if reason:
                    line = text.count("\n", 0, match.start()) + 1
                    errors.append(f"{path}:{line}: includes {match[1]}: {reason}")
    graphlib.TopologicalSorter(COMMON).prepare()  # Raises CycleError if the table has a cycle.
    # The rules must be able to fail.
    assert wrong("common/base/x.h", "common/model/model.h")
    assert wrong("common/config/x.h", "common/data/source.h")
    assert wrong("server/round/x.h", "client/session/y.h")
    assert wrong("server/round/x.cc", "server/algorithms/programs.h")
    assert wrong("server/round/x.cc", "server/aggregators/masked_sum.h")
    assert wrong("server/round/x.cc", "grpcpp/grpcpp.h")
    assert wrong("common/model/x.h", "parley/v1/run.pb.h")
    assert wrong("client/session/x.cc", "modules/trees/client/y.h")
    assert wrong("modules/tables/rules/x.cc", "modules/trees/model/y.h")
    assert wrong("modules/trees/server/x.cc", "modules/tables/client/y.h")
    assert wrong("modules/tables/cli/x.cc", "tools/cli/command.h")
    assert wrong("tools/shared/x.cc", "modules/tables/cli/y.h")
    assert sorted(MODULES) == sorted(one.name for one in TOP.glob("modules/*") if one.is_dir())
    print("\n".join(errors) or f"{files} files: every include follows the arrows")
    return 1 if errors or files < 20 else 0


if __name__ == "__main__":
    sys.exit(main())
