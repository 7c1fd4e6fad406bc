"""Certificates for tests: those of a coordinator on this machine."""

from __future__ import annotations

import pathlib
import subprocess


def make_certificates(folder: pathlib.Path, rsa: bool = False) -> None:
    """Makes ca.pem; localhost.pem and its key, from that authority; and other.pem, another one."""
    if (folder / "ca.pem").exists():
        return
    # RSA keys take much longer to generate.
    key = "rsa:2048" if rsa else "ec -pkeyopt ec_paramgen_curve:prime256v1"
    for name in ("ca", "other"):
        _sh(f"openssl req -x509 -newkey {key} -nodes -days 2 -subj /CN={name} "
            f"-keyout {name}.key -out {name}.pem", folder)
    _sh(f"openssl req -newkey {key} -nodes -subj /CN=localhost -keyout localhost.key "
        "-out localhost.csr && printf subjectAltName=DNS:localhost > ext && "
        "openssl x509 -req -in localhost.csr -CA ca.pem -CAkey ca.key -CAcreateserial -days 2 "
        "-extfile ext -out localhost.pem", folder)


def _sh(command: str, folder: pathlib.Path) -> None:
    subprocess.run(command, cwd=folder, shell=True, check=True, stderr=subprocess.DEVNULL)
