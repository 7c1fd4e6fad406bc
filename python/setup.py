"""Compiles the .proto files into one descriptor set beside the package.

A descriptor set, unlike generated code, is read by every version of protobuf,
whichever protoc wrote it. What type checkers want to know of parley.config is
written beside it. In a clone whose programs are built the package brings them;
PARLEY_BUNDLE names a folder with others, and with all that they need, and
PARLEY_CLIENT_ONLY=1 leaves them out.
"""

import importlib.util
import os
import pathlib
import shutil
import subprocess
import sys

from setuptools import Distribution, setup
from setuptools.command.build_py import build_py
from setuptools.command.sdist import sdist

HERE = pathlib.Path(__file__).resolve().parent
# A source distribution has its own copy; a clone has them at its top.
PROTO = next((f for f in (HERE / "proto", HERE.parent / "proto") if f.is_dir()), None)
NAMES = ("parley", "parley-server", "parley-client")
BUNDLE = pathlib.Path(os.environ["PARLEY_BUNDLE"]) if "PARLEY_BUNDLE" in os.environ else None
BUILT = (BUNDLE or HERE.parent / "build" / "release") / "bin"
PROGRAMS = [BUILT / name for name in NAMES]
CLIENT_ONLY = os.environ.get("PARLEY_CLIENT_ONLY") == "1"
if CLIENT_ONLY or not all(program.is_file() for program in PROGRAMS):
    PROGRAMS = []
if BUNDLE and not PROGRAMS and not CLIENT_ONLY:
    raise SystemExit(f"parley: PARLEY_BUNDLE: {BUILT} must contain {', '.join(NAMES)}")


def proto_files():
    if PROTO is None:
        raise SystemExit("parley: the folder proto/ is missing: build in a clone of the whole "
                         "repository, with pip 21.3 or newer, or from a source distribution")
    return sorted((PROTO / "parley" / "v1").glob("*.proto"))


def compilers():
    """The protoc programs that are there, as commands."""
    if program := shutil.which("protoc"):
        yield [program]
    if importlib.util.find_spec("grpc_tools"):
        yield [sys.executable, "-m", "grpc_tools.protoc"]


def compile_protocol(out):
    words = [f"-I{PROTO}", "--include_imports", "--include_source_info",
             f"--descriptor_set_out={out}",
             *map(str, proto_files())]
    errors = []
    for compiler in compilers():  # one that is too old is passed over
        done = subprocess.run([*compiler, *words], capture_output=True, text=True)
        if done.returncode == 0:
            return
        errors.append(f"{' '.join(compiler)}: {done.stderr.strip()}")
    raise SystemExit("parley: cannot compile the .proto files: no working protoc found; install "
                     "protobuf-compiler and libprotobuf-dev (apt), or grpcio-tools (pip)\n"
                     + "\n".join(errors))


def load(file):
    """A module that needs no package around it."""
    spec = importlib.util.spec_from_file_location(file.stem, file)
    module = sys.modules[file.stem] = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)
    return module


def write_stub(protocol, out):
    from google.protobuf import descriptor_pb2
    files = descriptor_pb2.FileDescriptorSet.FromString(protocol.read_bytes())
    schema = load(HERE / "parley" / "_schema.py").Schema(files)
    out.write_text(load(HERE / "config_stub.py").stub(schema), encoding="utf-8")


class BuildPy(build_py):
    def run(self):
        super().run()
        folder = pathlib.Path(self.build_lib, "parley")
        folder.mkdir(parents=True, exist_ok=True)
        compile_protocol(folder / "protocol.bin")
        write_stub(folder / "protocol.bin", folder / "config.pyi")
        for program in PROGRAMS:
            (folder / "bin").mkdir(exist_ok=True)
            shutil.copy(program, folder / "bin")
        for name in ("lib", "licenses") if BUNDLE and PROGRAMS else ():
            shutil.copytree(BUNDLE / name, folder / name, dirs_exist_ok=True)


class Sdist(sdist):
    def make_release_tree(self, base_dir, files):
        super().make_release_tree(base_dir, files)
        to = pathlib.Path(base_dir, "proto", "parley", "v1")
        to.mkdir(parents=True, exist_ok=True)
        for file in proto_files():
            shutil.copy(file, to)
        shutil.copy(HERE / "config_stub.py", base_dir)


class Native(Distribution):
    """With programs in it, which a wheel's name has to say."""

    def has_ext_modules(self):
        return bool(PROGRAMS)


def wheel_command():
    """Of setuptools itself, or of the package wheel before setuptools had it."""
    try:
        from setuptools.command.bdist_wheel import bdist_wheel
    except ImportError:
        try:
            from wheel.bdist_wheel import bdist_wheel
        except ImportError:  # no wheel is being built
            return {}

    class Wheel(bdist_wheel):
        """The programs are for one kind of machine, but for every Python."""

        def get_tag(self):
            return "py3", "none", super().get_tag()[2]

    return {"bdist_wheel": Wheel}


def man_pages():
    pages = sorted((BUNDLE / "man1").glob("*.1")) if BUNDLE and PROGRAMS else []
    return [("share/man/man1", list(map(os.path.relpath, pages)))] if pages else []


setup(cmdclass={"build_py": BuildPy, "sdist": Sdist, **wheel_command()}, distclass=Native,
      data_files=man_pages(), license="Apache-2.0",
      entry_points={"console_scripts": [f"{name} = parley_programs:main" for name in NAMES]
                    if PROGRAMS else []})
