"""Builds the wheel for pip (PEP 517), with nothing to download.

The wheel has the C library that STARDUST_LIBRARY names, else a new one, for this machine.
It runs only Go, which needs a C compiler, and git if that is there.
Its version is that of the release STARDUST_VERSION, else that of the checkout.
"""

from __future__ import annotations

import base64
import email
import hashlib
import os
import re
import shutil
import subprocess
import sys
import sysconfig
import tempfile
import zipfile
from datetime import datetime, timezone
from pathlib import Path

HERE = Path(__file__).resolve().parent
ROOT = HERE.parent.parent
LIBRARY = {"win32": "stardust.dll", "darwin": "libstardust.1.dylib"}.get(sys.platform, "libstardust.so.1")
# The linker's flags are those of "make shared", which Windows users need not have.
LINK = {"win32": "-w", "darwin": f"-w -extldflags=-Wl,-install_name,@rpath/{LIBRARY}"}.get(
    sys.platform, f"-w -extldflags=-Wl,-soname,{LIBRARY}"
)
FIRST_VERSION = "0.1.0"  # packages had it before the first tag, so a later commit counts as following it
ENTRY_POINTS = "[fsspec.specs]\nstardust = stardust.fsspec:StardustFileSystem\n"
OLDEST_GLIBC = (2, 17)  # the first for which pip knows tags of every architecture


class UnsupportedOperation(Exception):
    """Tells a frontend to build the wheel straight from the source tree."""


def build_sdist(sdist_directory: str, config_settings: object = None) -> str:
    raise UnsupportedOperation("the library needs the whole repository: build a wheel")


def build_wheel(wheel_directory: str, config_settings: object = None, metadata_directory: str | None = None) -> str:
    version = _version()
    library = _library()
    metadata = (HERE / "METADATA").read_bytes() + f"Version: {version}\n".encode()
    name = f"{email.message_from_bytes(metadata)['Name']}-{version}"
    tag = "py3-none-" + _platform(library)
    info = f"{name}.dist-info"

    sources = [*sorted(HERE.glob("stardust/*.py")), HERE / "stardust" / "py.typed"]
    files = {f"stardust/{source.name}": source.read_bytes() for source in sources}
    files[f"stardust/{LIBRARY}"] = library
    files[f"{info}/entry_points.txt"] = ENTRY_POINTS.encode()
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


def _version() -> str:
    """Returns the version as Python writes it (PEP 440).

    A commit after a tag is a post-release of that tag. pip would not upgrade to a pre-release of the next.
    """
    semantic = _given_version() or _checkout_version()
    parts = re.fullmatch(r"(\d+\.\d+)\.(\d+)(?:-(alpha|beta|rc)\.?(\d+))?(?:[-.]0\.(\d{14})-[0-9a-f]+)?", semantic)
    if not parts:
        raise ValueError(f"Python has no version for {semantic}: tag a release as v1.2.3 or v1.2.3-rc.1")
    minor, patch, stage, number, time = parts.groups()
    if stage:
        tag = f"{minor}.{patch}" + {"alpha": "a", "beta": "b", "rc": "rc"}[stage] + number
    else:
        tag = f"{minor}.{int(patch) - 1}" if time else f"{minor}.{patch}"  # Go counts a commit toward the next patch
    return f"{tag}.post{time}" if time else tag


def _given_version() -> str:
    """Returns STARDUST_VERSION in the form that tools/version.sh gives it for npm, or nothing."""
    version = re.sub(r"^v|\+.*", "", os.environ.get("STARDUST_VERSION", ""))
    if version.startswith("0.0.0-"):
        return _following(FIRST_VERSION, version[len("0.0.0-") :])
    return version


def _checkout_version() -> str:
    """Returns the version of the checkout in the same form, found the way Go finds it."""
    describe = ["describe", "--tags", "--match", "v[0-9]*.*.*"]
    tag = _git(*describe, "--exact-match")
    if tag:
        return tag[1:]
    commit = _git("log", "-1", "--no-show-signature", "--abbrev=12", "--format=%ct %h")
    if not commit:
        return FIRST_VERSION  # a copy of the source without its history
    seconds, name = commit.split()
    when = datetime.fromtimestamp(int(seconds), timezone.utc).strftime("%Y%m%d%H%M%S")
    return _following(_git(*describe, "--abbrev=0")[1:] or FIRST_VERSION, f"{when}-{name}")


def _following(tag: str, commit: str) -> str:
    """Returns the version of a commit, given as TIME-HASH, that follows a tag."""
    if "-" in tag:
        return f"{tag}.0.{commit}"
    minor, patch = tag.rsplit(".", 1)
    return f"{minor}.{int(patch) + 1}-0.{commit}"


def _git(*arguments: str) -> str:
    """Returns what git prints. That is nothing if it fails or is not installed."""
    try:
        done = subprocess.run(["git", *arguments], cwd=ROOT, check=False, capture_output=True, text=True)
    except FileNotFoundError:
        return ""
    return done.stdout.strip() if done.returncode == 0 else ""


def _platform(library: bytes) -> str:
    """Returns the platform's tag, with the newest glibc whose symbols the library uses (PEP 600)."""
    platform = re.sub(r"[-.]", "_", sysconfig.get_platform())
    needed = [(int(major), int(minor)) for major, minor in re.findall(rb"\0GLIBC_(\d+)\.(\d+)(?:\.\d+)?(?=\0)", library)]
    if b"\0GLIBC_ABI_DT_RELR\0" in library:  # the name of a feature, not of a version
        needed.append((2, 36))
    if not needed or not platform.startswith("linux_"):
        return platform
    major, minor = max(*needed, OLDEST_GLIBC)
    return platform.replace("linux", f"manylinux_{major}_{minor}", 1)


def _library() -> bytes:
    given = os.environ.get("STARDUST_LIBRARY")
    if given:
        return Path(given).read_bytes()
    go = shutil.which(os.environ.get("GO", "go"))
    if not go:
        raise RuntimeError("building the library needs Go and a C compiler: install them, or name a built library in STARDUST_LIBRARY")
    with tempfile.TemporaryDirectory() as build:
        library = Path(build, LIBRARY)
        command = [go, "build", "-buildmode=c-shared", f"-ldflags={LINK}", "-o", str(library), "./cmd/libstardust"]
        subprocess.run(command, cwd=ROOT, env={**os.environ, "CGO_ENABLED": "1"}, check=True)
        return library.read_bytes()


def _digest(data: bytes) -> str:
    return base64.urlsafe_b64encode(hashlib.sha256(data).digest()).rstrip(b"=").decode()
