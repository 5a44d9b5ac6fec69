"""Builds the wheel for pip (PEP 517), with nothing to download.

The wheel has the C library that STARDUST_LIBRARY names, else a new one, for this machine.
"""

from __future__ import annotations

import base64
import email
import hashlib
import os
import subprocess
import sysconfig
import tempfile
import zipfile
from pathlib import Path

HERE = Path(__file__).resolve().parent
ROOT = HERE.parent.parent
LIBRARY = "libstardust.so.1"


class UnsupportedOperation(Exception):
    """Tells a frontend to build the wheel straight from the source tree."""


def build_sdist(sdist_directory: str, config_settings: object = None) -> str:
    raise UnsupportedOperation("the library needs the whole repository: build a wheel")


def build_wheel(wheel_directory: str, config_settings: object = None, metadata_directory: str | None = None) -> str:
    metadata = (HERE / "METADATA").read_bytes()
    fields = email.message_from_bytes(metadata)
    name = f"{fields['Name']}-{fields['Version']}"
    tag = "py3-none-" + sysconfig.get_platform().replace("-", "_").replace(".", "_")
    info = f"{name}.dist-info"

    sources = [*sorted(HERE.glob("stardust/*.py")), HERE / "stardust" / "py.typed"]
    files = {f"stardust/{source.name}": source.read_bytes() for source in sources}
    files[f"stardust/{LIBRARY}"] = _library()
    files[f"{info}/LICENSE"] = (ROOT / "LICENSE").read_bytes()
    files[f"{info}/METADATA"] = metadata
    files[f"{info}/WHEEL"] = f"Wheel-Version: 1.0\nGenerator: stardust\nRoot-Is-Purelib: false\nTag: {tag}\n".encode()
    record = "".join(f"{path},sha256={_digest(data)},{len(data)}\n" for path, data in files.items())
    files[f"{info}/RECORD"] = f"{record}{info}/RECORD,,\n".encode()

    wheel = f"{name}-{tag}.whl"
    with zipfile.ZipFile(Path(wheel_directory, wheel), "w") as archive:
        for path, data in files.items():
            entry = zipfile.ZipInfo(path)  # its time is fixed, so that equal input gives equal bytes
            entry.external_attr = 0o100644 << 16
            archive.writestr(entry, data, zipfile.ZIP_DEFLATED)
    return wheel


def _library() -> bytes:
    given = os.environ.get("STARDUST_LIBRARY")
    if given:
        return Path(given).read_bytes()
    with tempfile.TemporaryDirectory() as build:
        subprocess.run(["make", "-C", str(ROOT), "shared", f"BUILD={build}"], check=True)
        return Path(build, LIBRARY).read_bytes()


def _digest(data: bytes) -> str:
    return base64.urlsafe_b64encode(hashlib.sha256(data).digest()).rstrip(b"=").decode()
