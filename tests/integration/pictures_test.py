#!/usr/bin/python3
"""Folders of pictures are read as Pillow reads them, and runs train on them."""

from __future__ import annotations

import importlib.util
import io
import json
import os
import pathlib
import shutil
import struct
import subprocess
import sys
import unittest
import zlib
from typing import Any

import numpy as np
from PIL import Image, ImageOps, PngImagePlugin

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "support"))
from folders import TestFolder  # noqa: E402
from processes import Server, rounds_of  # noqa: E402

BIN = pathlib.Path(sys.argv.pop(1)).resolve()
MODELS = pathlib.Path(__file__).resolve().parents[1] / "exported"
LEVELS = {"dark": 30, "grey": 128, "light": 225}
NAMES = 'class_names: ["light", "dark", "grey"]'  # not in alphabetical order
IMAGES = "images { height: 8 width: 8 grayscale: true mean: 0.5 std: 0.25 }"
TRAIN = 'train { image_folder { path: "all" } } partition { parts: 2 }'
TEST = 'test { image_folder { path: "test" } }'
CNN = "cnn { conv { channels: 4 } }"
COHORT = "cohort { min: 2 }"
TRAINING = "local { sgd { batch_size: 4 } step_size { initial: 0.05 } } stop { rounds: 30 }"


def photograph() -> Image.Image:
    """Returns a photograph that comes with scikit-learn, which is slow to import."""
    spec = importlib.util.find_spec("sklearn")
    assert spec and spec.origin
    with Image.open(pathlib.Path(spec.origin).parent / "datasets/images/china.jpg") as image:
        return image.convert("RGB")


def encoded(image: Image.Image, kind: str, **options: Any) -> bytes:
    file = io.BytesIO()
    image.save(file, kind, **options)
    return file.getvalue()


def png(pixels: Any, colour_type: int, interlaced: bool = False) -> bytes:
    """Writes the kinds of PNG that Pillow only reads."""
    def chunk(data: bytes) -> bytes:
        return struct.pack(">I", len(data) - 4) + data + struct.pack(">I", zlib.crc32(data))

    adam7 = [(0, 0, 8, 8), (0, 4, 8, 8), (4, 0, 8, 4), (0, 2, 4, 4), (2, 0, 4, 2), (0, 1, 2, 2),
             (1, 0, 2, 1)]
    lines = b"".join(b"\0" + line.tobytes() for y, x, dy, dx in
                     (adam7 if interlaced else [(0, 0, 1, 1)]) for line in pixels[y::dy, x::dx])
    header = struct.pack(">IIBBBBB", pixels.shape[1], pixels.shape[0], 8 * pixels.itemsize,
                         colour_type, 0, 0, interlaced)
    return (b"\x89PNG\r\n\x1a\n" + chunk(b"IHDR" + header)
            + chunk(b"IDAT" + zlib.compress(lines)) + chunk(b"IEND"))


def by_pillow(data: bytes, height: int, width: int, shorter_side: int, mode: str) -> Any:
    """Returns grey levels, channels first, by the definitions of Resize and CenterCrop."""
    image = ImageOps.exif_transpose(Image.open(io.BytesIO(data))).convert(mode)
    size = [side * shorter_side // min(image.size) for side in image.size]
    image = image.resize(tuple(size) if shorter_side else (width, height), Image.BILINEAR)
    left, top = round((image.width - width) / 2), round((image.height - height) / 2)
    return np.atleast_3d(image.crop((left, top, left + width, top + height))).transpose(2, 0, 1)


class PicturesTest(unittest.TestCase):
    def setUp(self) -> None:
        temp = TestFolder()
        self.addCleanup(temp.cleanup)
        self.folder = pathlib.Path(temp.name)
        self.rng = np.random.default_rng(1)

    def parley(self, *words: Any, fails: bool = False) -> str:
        done = subprocess.run([BIN / "parley", *words], cwd=self.folder, capture_output=True,
                              text=True, timeout=200)
        self.assertEqual(done.returncode != 0, fails, done.stdout + done.stderr)
        return done.stderr if fails else done.stdout

    def save(self, name: str, data: bytes) -> None:
        (self.folder / name).parent.mkdir(parents=True, exist_ok=True)
        (self.folder / name).write_bytes(data)

    def make_set(self, name: str, *classes: str) -> None:
        for label in classes:
            for i in range(8):
                noise = self.rng.integers(-20, 20, (10 + i, 17 - i, 3))
                image = Image.fromarray((LEVELS[label.lower()] + noise).astype("u1"))
                kind = "png" if i % 2 else "jpeg"
                self.save(f"{name}/{label}/{i}.{kind}", encoded(image, kind))

    def write(self, model: str, data: str, more: str = "") -> pathlib.Path:
        path = self.folder / "run.textproto"
        path.write_text(f"model {{ {model} }} data {{ {data} }} {TRAINING} {more}")
        return path

    def rows(self, files: list[bytes], height: int, width: int, more: str = "") -> Any:
        """Returns the model's inputs for the files."""
        shutil.rmtree(self.folder / "rows", ignore_errors=True)
        for i, data in enumerate(files):
            self.save(f"rows/dark/{i:03}.jpg", data)
        run = self.write(f"softmax {{}} {NAMES}",
                         f"images {{ height: {height} width: {width} {more} }}", COHORT)
        self.parley("data", "images:rows", "--rows", run, "--out", "rows.npz")
        with np.load(self.folder / "rows.npz") as arrays:
            return arrays["x"].reshape(len(files), -1, height, width)

    def assert_like_pillow(self, files: list[bytes], height: int, width: int,
                           shorter_side: int = 0) -> None:
        for mode in ("RGB", "L"):
            more = f"grayscale: {mode == 'L'}" + f" shorter_side: {shorter_side}" * (
                shorter_side > 0)
            for i, found in enumerate(self.rows(files, height, width, more)):
                difference = found * 255 - by_pillow(files[i], height, width, shorter_side, mode)
                self.assertLess(np.abs(difference).max(), 1.01, f"file {i}, {more}")
                self.assertLess(np.abs(difference).mean(), 0.05, f"file {i}, {more}")

    def client(self, server: Server, folder: str, *flags: str) -> subprocess.Popen[str]:
        client = subprocess.Popen(
            [BIN / "parley-client", "--server", server.address, "--name", folder,
             *(() if "--data" in flags else ("--data", f"images:{folder}")), *flags],
            cwd=self.folder, stderr=subprocess.PIPE, text=True)
        self.addCleanup(client.communicate)
        self.addCleanup(client.kill)
        return client

    def train_at_sites(self, model: str, data: str, more: str = COHORT) -> None:
        """Trains at two sites, each of which lacks a class, and checks the predictions."""
        self.make_set("north", "grey", "light")
        self.make_set("south", "dark", "Light")
        self.make_set("test", *LEVELS)
        shutil.rmtree(self.folder / "out", ignore_errors=True)
        with Server(BIN, self.write(model, data, more), self.folder / "out") as server:
            for client in [self.client(server, "north", "--save-model", "north.safetensors"),
                           self.client(server, "south")]:
                log = client.communicate(timeout=200)[1]
                self.assertEqual(client.returncode, 0, log)
            self.assertEqual(server.wait(), 0)
        predicted = self.parley("predict", "north.safetensors" if "gossip" in more else "out",
                                "test")
        lines = [line.split(",") for line in predicted.splitlines()]
        self.assertEqual(lines[0][:2], ["file", "prediction"])
        self.assertEqual([line[1].lower() for line in lines[1:]],
                         [label for label in LEVELS for _ in range(8)])

    def test_resizing_matches_pillow(self) -> None:
        photo = photograph()
        files = [encoded(photo, "jpeg"), encoded(photo.transpose(Image.ROTATE_90), "jpeg"),
                 *(encoded(photo.crop((300, 200, 300 + w, 200 + h)), "png")
                   for w, h in [(1, 1), (2, 90), (33, 32), (35, 32), (32, 32), (101, 7)])]
        self.assert_like_pillow(files, 32, 32)
        self.assert_like_pillow(files, 32, 32, shorter_side=32)
        self.assert_like_pillow(files, 20, 45, shorter_side=50)
        self.assert_like_pillow(files[:2], 224, 224, shorter_side=256)
        mean, std = np.array([[0.485, 0.456, 0.406], [0.229, 0.224, 0.225]])
        np.testing.assert_allclose(
            self.rows(files, 9, 9, f"mean: {mean.tolist()} std: {std.tolist()}"),
            (self.rows(files, 9, 9) - mean[:, None, None]) / std[:, None, None], atol=1e-9)

    def test_every_kind_of_file_matches_pillow(self) -> None:
        photo = photograph().resize((61, 43))
        grey, rgb = photo.convert("L"), np.asarray(photo)
        alpha = grey.transpose(Image.FLIP_LEFT_RIGHT)
        jpeg = encoded(photo, "jpeg")
        files = [jpeg, jpeg + b"trailer", jpeg.replace(b"\xff\xda", b"\0\0\xff\xda", 1),
                 encoded(photo, "jpeg", progressive=True), encoded(photo, "jpeg", subsampling=0),
                 encoded(grey, "jpeg"),
                 encoded(Image.merge("CMYK", (*photo.split(), alpha)), "jpeg"),
                 *(encoded(image, "png") for image in (
                     photo, grey, photo.convert("1"), photo.convert("P"),
                     Image.merge("LA", (grey, alpha)),
                     Image.merge("RGBA", (*photo.split(), alpha)))),
                 encoded(photo.quantize(16), "png", bits=4, transparency=3),
                 encoded(grey, "png", transparency=200), png(rgb, 2, interlaced=True),
                 png((rgb.astype("u2") * 256 + 200).astype(">u2"), 2)]
        for orientation in range(10):
            exif = Image.Exif()
            exif[0x010F], exif[0x0112] = "maker", orientation
            exif.endian = "<>"[orientation % 2]
            files += [encoded(photo, kind, exif=exif.tobytes()) for kind in ("jpeg", "png")]
        self.assert_like_pillow(files, 43, 61)
        # Pillow clips 16-bit grey at 255, which makes most pictures white.
        deep = png((np.asarray(grey).astype("u2") * 257).astype(">u2"), 0)
        np.testing.assert_allclose(self.rows([deep], 43, 61)[0, 1] * 255, grey, atol=1e-9)

    def test_orientation_outside_the_exif_block(self) -> None:
        photo = photograph().resize((12, 9))

        def exif(orientation: int | None) -> bytes:
            tags = Image.Exif()
            tags.update({0x010F: "maker", **({0x0112: orientation} if orientation else {})})
            return bytes(tags.tobytes())

        def with_text(key: str, text: str, international: bool, packed: bool, **more: Any) -> bytes:
            chunks = PngImagePlugin.PngInfo()
            (chunks.add_itxt if international else chunks.add_text)(key, text, zip=packed)
            return encoded(photo, "png", pnginfo=chunks, **more)

        digits = exif(6).hex()
        profile = ("Raw profile type exif", f"\nexif\n  44\n{digits[:40]}\n{digits[40:]}\n")
        xmp = ("XML:com.adobe.xmp", '<a tiff:Orientation="8"/>')
        files = [with_text(*text, international, packed) for text in (profile, xmp)
                 for international in (False, True) for packed in (False, True)]
        # The EXIF block counts first.
        files += [with_text(*text, True, False, exif=exif(orientation))
                  for text in (profile, xmp) for orientation in (None, 1, 3)]
        self.assert_like_pillow(files, 9, 12)
        # Older versions of Pillow do not read a JPEG file's XMP.
        marker = b"http://ns.adobe.com/xap/1.0/\0<tiff:Orientation>5</tiff:Orientation>"
        jpeg = (b"\xff\xd8\xff\xe1" + struct.pack(">H", len(marker) + 2) + marker
                + encoded(photo, "jpeg")[2:])
        np.testing.assert_array_equal(
            *self.rows([jpeg, encoded(photo, "jpeg", exif=exif(5))], 12, 9))

    def test_damaged_files_can_be_skipped(self) -> None:
        self.make_set("all", "dark", "light")
        self.save("all/dark/3a.png", (self.folder / "all/dark/1.png").read_bytes()[:99])
        self.save("all/light/0a.jpg", b"")
        data, count = "images:all,skip_damaged=yes", "damaged pictures: 2 of 18"
        text = self.parley("data", data)
        self.assertIn(count, text)
        self.save("run.textproto", text.encode())
        self.parley("simulate", "run.textproto", "--dir", "out")
        result = json.loads(self.parley("evaluate", "out", data, "--json"))
        self.assertEqual((result["rows"], result["accuracy"]), (16, 1))
        self.assertEqual(len(self.parley("predict", "out", data).splitlines()), 1 + 16)
        self.assertIn("skip_damaged", self.parley("predict", "out", "all", fails=True))
        run = self.write("softmax {}", IMAGES, "cohort { min: 1 }")
        with Server(BIN, run, self.folder / "site") as server:
            client = self.client(server, "all", "--data", data)
            self.assertIn(count, client.communicate(timeout=200)[1])
            self.assertEqual(server.wait(), 0)

    def test_unicode_forms_of_a_subfolder_are_one_class(self) -> None:
        self.make_set("all", *LEVELS)
        (self.folder / "all/dark").rename(self.folder / "all/K\u00e4fer")
        (self.folder / "all/grey").rename(self.folder / "all/Ka\u0308fer")
        self.parley("simulate", self.write("logistic {}", f"{TRAIN} {IMAGES}"), "--dir", "out")
        self.assertEqual(self.parley("predict", "out", "all").splitlines()[0],
                         "file,prediction,p(K\u00e4fer),p(light)")

    def test_damaged_files_are_named(self) -> None:
        photo = photograph().resize((64, 48))
        jpeg, progressive = encoded(photo, "jpeg"), encoded(photo, "jpeg", progressive=True)
        size = jpeg.index(b"\xff\xc0") + 5
        damaged = {
            "empty.jpg": (b"", "empty"), "page.jpg": (b"<html>", "neither JPEG nor PNG"),
            "gif.png": (encoded(photo, "gif"), "GIF"), "header.jpg": (jpeg[:100], "damaged"),
            "half.jpg": (jpeg[:len(jpeg) * 2 // 3], "Premature end"),
            "hole.jpg": (jpeg[:-300] + jpeg[-2:], "premature end"),
            "progressive.jpg": (progressive[:-200], "Premature end"),
            "half.png": (encoded(photo, "png")[:999], "truncated"),
            "huge.jpg": (jpeg[:size] + b"\xea\x60" * 2 + jpeg[size + 4:], "60000 × 60000")}
        self.make_set("all", "dark", "light")
        for name, (data, _) in damaged.items():
            self.save(f"all/dark/{name}", data)
        report = self.parley("data", "all", fails=True)
        self.assertIn(f"{len(damaged)} of {16 + len(damaged)}", report)
        for name, (_, reason) in damaged.items():
            self.assertRegex(report, f"'dark/{name}': .*{reason}")
        run = self.write("softmax {}", f"{TRAIN} {IMAGES}")
        self.assertIn("'dark/empty.jpg'", self.parley("simulate", run, fails=True))

    def test_the_suggested_run_file_trains(self) -> None:
        self.make_set("all", *LEVELS)
        text = self.parley("data", "all")
        self.assertIn("24 pictures, 10 to 17 pixels wide", text)
        self.assertRegex(text, r"# +8  grey")
        self.save("run.textproto", text.encode())
        self.parley("run", "run.textproto", "--dir", "out")
        result = json.loads(self.parley("evaluate", "out/model.safetensors", "all", "--json"))
        self.assertEqual((result["rows"], result["accuracy"]), (24, 1))
        shutil.copy(self.folder / "all/light/1.png", self.folder / "one.png")
        self.assertRegex(self.parley("predict", "out", "one.png"), "\none.png,light,")
        self.assertRegex(self.parley("predict", "out", "images:all/dark", "--alone"),
                         "^prediction,.*\n(dark,.*\n){8}$")

    def test_a_test_set_is_matched_by_name(self) -> None:
        self.make_set("all", *LEVELS)
        self.make_set("test", "light")
        for i, model in enumerate([CNN, "mlp { hidden: 8 }", f"softmax {{}} {NAMES}"]):
            self.parley("simulate", self.write(model, f"{TRAIN} {TEST} {IMAGES}"), "--dir", str(i))
            self.assertEqual(rounds_of(self.folder / str(i))[-1]["test_set"]["accuracy"], 1)
        shutil.copytree(self.folder / "test/light", self.folder / "test/pale")
        self.assertIn("'pale'", self.parley("simulate", "run.textproto", fails=True))
        self.assertIn("'pale'", self.parley("evaluate", "0", "test", fails=True))

    def test_numbered_subfolders_match_numbered_classes(self) -> None:
        x = np.repeat(np.arange(12) * 20, 64).reshape(12, 1, 8, 8)
        np.savez(self.folder / "rows.npz", x=(x / 255 - 0.5) / 0.25, y=np.arange(12))
        for label in (2, 10):
            self.save(f"test/{label}/a.png", png(x[label, 0].astype("u1"), 0))
        np.savez(self.folder / "test.npz", x=(x[[2, 10]] / 255 - 0.5) / 0.25, y=[2, 10])
        run = self.write("softmax {}", 'train { arrays { path: "rows.npz" } } '
                                       f"partition {{ parts: 2 }} {TEST} {IMAGES}")
        self.parley("simulate", run, "--dir", "out")
        of_arrays = json.loads(self.parley("evaluate", "out", "arrays:test.npz", "--json"))
        self.assertAlmostEqual(rounds_of(self.folder / "out")[-1]["test_set"]["loss"],
                               of_arrays["loss"], places=5)
        np.savez(self.folder / "raw.npz", x=x.astype("u1"), y=np.arange(12))
        self.assertIn("does not apply to arrays",
                      self.parley("evaluate", "out", "arrays:raw.npz", fails=True))

    def test_sites_that_lack_classes(self) -> None:
        self.train_at_sites(f"{CNN} {NAMES}", f"{IMAGES} held_out: 0.25")
        self.train_at_sites(f"{CNN} classes: 3", f"{TEST} {IMAGES}")  # The test set names them.

    def test_a_local_run_takes_a_folder_for_each_site(self) -> None:
        self.make_set("north", "grey", "light")
        self.make_set("south", "dark", "light")
        run = self.write(f"softmax {{}} {NAMES}", IMAGES)
        self.parley("run", run, "north", "images:south", "--dir", "out")
        self.parley("run", "--resume", "out", "--set", "stop.rounds=32")
        self.assertEqual(rounds_of(self.folder / "out")[-1]["clients"], 2)
        self.assertIn("named twice", self.parley("run", run, "north", "north/", fails=True))

    def test_resume(self) -> None:
        for model in (f"{CNN} {NAMES}", "softmax {}"):  # The survey finds the latter's classes.
            self.train_at_sites(model, IMAGES)
            with Server(BIN, None, self.folder / "out", "--resume",
                        "--set", "stop.rounds=32") as server:
                for site in ("north", "south"):
                    self.client(server, site)
                self.assertEqual(server.wait(), 0)
                self.assertEqual(server.rounds()[-1]["round"], 32)

    def test_gossip(self) -> None:
        self.train_at_sites(f"softmax {{}} {NAMES}", f"{IMAGES} partition {{ parts: 2 }}",
                            "gossip {}")

    @unittest.skipUnless(
        any(pathlib.Path(os.environ.get("PARLEY_ONNXRUNTIME", "/none")).glob("*.so*")),
        "there is no ONNX Runtime in PARLEY_ONNXRUNTIME")
    def test_exported_model(self) -> None:
        model = f'exported {{ path: "{MODELS}/picture.onnx" }}'
        self.train_at_sites(f"{model} {NAMES}", IMAGES)
        for images in ("height: 8 width: 8", "height: 4 width: 16 grayscale: true"):
            run = self.write(model, f"images {{ {images} }}")
            self.assertIn("[rows, 1, 8, 8]", self.parley("explain", run, fails=True))
        run = self.write(model.replace("picture", "numbers"), IMAGES)
        self.assertIn("requires a classifier", self.parley("explain", run, fails=True))

    def test_names_stay_at_the_site(self) -> None:
        self.make_set("north", "dark")
        self.make_set("south", "dark")
        self.make_set("west", "dark")
        self.save("north/dark/Jane O'Doe.png", b"\x89PNG")
        shutil.copytree(self.folder / "south/dark", self.folder / "south/Jane Doe")
        (self.folder / "west/dark/Jane Doe.png").symlink_to(self.folder / "south/dark/1.png")
        for site in ("north", "south", "west"):
            out = self.folder / f"{site}-run"
            run = self.write(f"{CNN} {NAMES}", IMAGES, "cohort { min: 1 }")
            with Server(BIN, run, out) as server:
                client = self.client(server, site, "--data-root", site)
                self.assertIn("Jane", client.communicate(timeout=200)[1])
                self.assertEqual(client.returncode, 1)
                self.parley("stop", server.address)
                server.wait()
            stored = b"".join(path.read_bytes() for path in out.iterdir() if path.is_file())
            self.assertIn(b"'...'", stored)
            self.assertNotIn(b"Jane", stored)

    def test_a_later_run_keeps_the_preprocessing(self) -> None:
        self.make_set("all", *LEVELS)
        self.parley("simulate", self.write("softmax {}", f"{TRAIN} {IMAGES}"), "--dir", "first")
        start = 'start { run: "first" }'
        run = self.write("softmax {}", f"{TRAIN} {IMAGES.replace('0.25', '1')}", start)
        self.assertIn("std: 0.25", self.parley("simulate", run, fails=True))
        self.train_at_sites("softmax {}", "", f"{start} {COHORT}")

    def test_run_files_that_cannot_work(self) -> None:
        self.make_set("all", *LEVELS)
        size = "height: 8 width: 8"
        generated = "train { mixture { rows: 9 features: 192 } } partition { parts: 2 }"
        cifar = 'test { cifar10 { paths: "none" } }'
        for model, data, reason in [
                (CNN, TRAIN, "data.images is missing"),
                (CNN, f"{TRAIN} images {{ height: 8 }}", "data.images.width is missing"),
                (CNN, f"{TRAIN} images {{ {size} shorter_side: 7 }}", "at least 8"),
                (CNN, f"{TRAIN} images {{ {size} mean: 0.5 }}", "must have 3"),
                (CNN, f"{TRAIN} images {{ {size} std: [1, 0, 1] }}", "data.images.std[1]"),
                (CNN, f"{TRAIN} images {{ {size} std: [1, 1e-99, 1] }}", "overflow"),
                (CNN, f"{TRAIN} {cifar} images {{ height: 32 width: 32 std: [1, 1, 2] }}",
                 "do not apply"),
                (CNN, f"{TRAIN} images {{ {size} }} by_name: false", "data.by_name"),
                ("softmax {}", f"{generated} images {{ {size} }}", "applies only to pictures"),
                ("softmax {}", f"{IMAGES} prepare {{ auto {{}} }}", "data.prepare"),
                ("softmax {} features: 65", IMAGES, "gives 64 features"),
                ("linear_regression {}", IMAGES, "classifies pictures"),
                ('custom { name: "mine" }', IMAGES, "custom model, whose"),
                ("cnn { conv { channels: 2 } channels: 1 height: 4 width: 16 } classes: 3",
                 IMAGES, "1 × 4 × 16")]:
            self.assertIn(reason, self.parley("simulate", self.write(model, data), fails=True))
        run = self.write(f"softmax {{}} features: 64 {NAMES}", "", COHORT)
        self.assertIn("no data.images", self.parley(
            "data", "images:all", "--rows", run, "--out", "rows.npz", fails=True))


if __name__ == "__main__":
    unittest.main()
