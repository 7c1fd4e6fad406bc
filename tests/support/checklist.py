"""Checks of docs/security.md's checklist that apply to both compose and Kubernetes."""

from __future__ import annotations

import http.client
import pathlib
import ssl
import subprocess

TOP = pathlib.Path(__file__).resolve().parents[2]


def check_site_cannot_operate(binaries: pathlib.Path, address: str, kit: pathlib.Path) -> None:
    """The coordinator must have an active run."""
    for words in (("ls", address), ("stop", address), ("logs", address),
                  ("model", "export", address, str(kit.parent / "model.npz")),
                  ("submit", address, str(TOP / "examples/mixture_quick.textproto"))):
        done = subprocess.run([binaries / "parley", *words, "--kit", kit], capture_output=True,
                              text=True, timeout=120, check=False)
        assert done.returncode == 1 and "grants only site" in done.stderr, done


def check_live_page(address: str, certificates: pathlib.Path) -> None:
    """The page needs the token, has a strict certificate, and reports when that expires."""
    def get(token: str = "", holder: str = "") -> tuple[int, str]:
        context = ssl.create_default_context(cafile=certificates / "coordinator/ca.pem")
        context.verify_flags |= ssl.VERIFY_X509_STRICT
        if holder:
            context.load_cert_chain(certificates / holder / "cert.pem",
                                    certificates / holder / "key.pem")
        connection = http.client.HTTPSConnection(address, context=context, timeout=120)
        try:
            connection.request("GET", "/metrics",
                               headers={"Authorization": f"Bearer {token}"} if token else {})
            response = connection.getresponse()
            return response.status, response.read().decode()
        finally:
            connection.close()

    assert get()[0] == 401
    assert get(holder="client-1")[0] == 401
    status, text = get((certificates / "coordinator/tokens").read_text().strip())
    assert status == 200 and "\nparley_certificate_end_seconds" in text, (status, text)
