"""The environment of a program that a test starts with a preloaded library."""

import os


def preloading(library, *asan_options):
    """Keeps the caller's sanitizer options, which say where ./check collects the reports."""
    options = [os.environ.get("ASAN_OPTIONS"), "verify_asan_link_order=0", *asan_options]
    return {"LD_PRELOAD": str(library), "ASAN_OPTIONS": ":".join(filter(None, options))}
