#!/usr/bin/python3
"""Checks that cmake/ccache.sh shares Clang's objects between clones, and never outdated ones."""

import os
import pathlib
import subprocess
import tempfile
import unittest

LAUNCHER = pathlib.Path(__file__).resolve().parents[2] / "cmake/ccache.sh"


class CompilerCacheTest(unittest.TestCase):
    def build(self, name, value):
        """Builds a program with a precompiled header, with the commands that CMake uses.

        Returns the program's exit code, and whether its object came from the cache."""
        clone = self.folder / name
        build = clone / "build"
        build.mkdir(parents=True)
        header, log = build / "cmake_pch.hxx", clone / "statistics"
        (clone / "value.h").write_text(f"#pragma once\nconstexpr int kValue = {value};\n")
        (clone / "main.cc").write_text("int main() { return kValue; }\n")
        header.write_text(f'#include "{clone}/value.h"\n')
        (build / "empty.cc").touch()
        variables = {"PATH": os.environ["PATH"], "CCACHE_DIR": self.folder / "cache",
                     "CCACHE_BASEDIR": clone, "CCACHE_PCH_EXTSUM": "1", "CCACHE_STATSLOG": log,
                     "CCACHE_SLOPPINESS": "pch_defines,time_macros,"
                                          "include_file_ctime,include_file_mtime"}

        def compile_to(output, source, *flags):
            log.unlink(missing_ok=True)
            subprocess.run(["sh", LAUNCHER, "clang++", "-Xclang", "-fno-pch-timestamp", *flags,
                            "-MD", "-MT", output, "-MF", f"{output}.d", "-o", output, "-c", source],
                           cwd=build, env=variables, check=True)

        include = "-Xclang", "-include", "-Xclang", header
        compile_to("cmake_pch.hxx.pch", build / "empty.cc", "-Xclang", "-emit-pch", *include,
                   "-x", "c++-header")
        compile_to("main.o", clone / "main.cc", "-Xclang", "-include-pch", "-Xclang",
                   f"{header}.pch", *include)
        subprocess.run(["clang++", "main.o", "-o", "main"], cwd=build, check=True)
        return subprocess.run([build / "main"]).returncode, "cache_hit" in log.read_text()

    def test_another_clone_hits_unless_a_precompiled_file_differs(self):
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory())).resolve()
        self.assertEqual(self.build("first", 3), (3, False))
        self.assertEqual(self.build("second", 3), (3, True))
        self.assertEqual(self.build("changed", 4), (4, False))


if __name__ == "__main__":
    unittest.main()
