"""Write the wheel and the npm package marmot-sqlite.

    python3 dist/pack.py BUNDLE DIRECTORY [ARCH]

A bundle is a directory with bin/ and lib/. With ARCH, it is the tree of the portable
release for amd64 or arm64. Otherwise it is build/bundle, which runs only on systems
like this one. This module is also the build backend (PEP 517) of pyproject.toml.

Neither format keeps symbolic links. A link NAME is stored as a file NAME.symlink with
its target, and cli/hosting/host/install.c creates the link from that.
"""

import base64
import hashlib
import io
import json
import os
import platform
import re
import subprocess
import sys
import tarfile
import time
import zipfile
from pathlib import Path
from typing import NamedTuple

ROOT = Path(__file__).resolve().parents[1]
MANIFEST = json.loads((ROOT / "package.json").read_bytes())
CPUS = {"amd64": "x86_64", "arm64": "aarch64"}
NODE_CPUS = {"amd64": "x64", "arm64": "arm64"}


class Entry(NamedTuple):
    """A file in an archive."""

    name: str
    content: bytes
    mode: int = 0o644


def read_tree(top: Path, prefix: str) -> list[Entry]:
    entries = []
    for path in sorted(top.rglob("*")):
        name = f"{prefix}/{path.relative_to(top)}"
        if path.is_symlink():
            entries.append(Entry(f"{name}.symlink", os.fsencode(os.readlink(path))))
        elif path.is_file() and path.parent.name != "__pycache__":
            mode = 0o755 if path.stat().st_mode & 0o100 else 0o644
            entries.append(Entry(name, path.read_bytes(), mode))
    return entries


def read_version() -> str:
    return subprocess.check_output([ROOT / "scripts/version"], text=True).strip()


def python_metadata(version: str) -> bytes:
    return (
        f"Metadata-Version: 2.1\nName: {MANIFEST['name']}\nVersion: {version}\n"
        f"Summary: {MANIFEST['description']}\nLicense: {MANIFEST['license']}\n"
        "Requires-Python: >=3.11\n"
    ).encode()


def record_line(entry: Entry) -> str:
    digest = base64.urlsafe_b64encode(hashlib.sha256(entry.content).digest())
    return f"{entry.name},sha256={digest.decode().rstrip('=')},{len(entry.content)}\n"


def write_wheel(bundle: Path, directory: Path, arch: str | None = None) -> Path:
    version = read_version()
    info = f"marmot_sqlite-{version}.dist-info"
    if arch is None:
        platforms = [f"linux_{platform.machine()}"]
    else:
        platforms = [f"manylinux_2_28_{CPUS[arch]}", f"musllinux_1_2_{CPUS[arch]}"]
    wheel = "Wheel-Version: 1.0\nGenerator: marmot\nRoot-Is-Purelib: false\n"
    wheel += "".join(f"Tag: py3-none-{name}\n" for name in platforms)
    entries = [
        *read_tree(ROOT / "dist/python/marmot_sqlite", "marmot_sqlite"),
        *read_tree(bundle, "marmot_sqlite/bundle"),
        Entry(f"{info}/METADATA", python_metadata(version)),
        Entry(f"{info}/WHEEL", wheel.encode()),
        Entry(f"{info}/LICENSE", (ROOT / "LICENSE").read_bytes()),
        Entry(
            f"{info}/entry_points.txt",
            b"[console_scripts]\nmarmot = marmot_sqlite.__main__:main\n",
        ),
    ]
    record = "".join(map(record_line, entries)) + f"{info}/RECORD,,\n"
    path = directory / f"marmot_sqlite-{version}-py3-none-{'.'.join(platforms)}.whl"
    with zipfile.ZipFile(path, "w") as archive:
        for entry in *entries, Entry(f"{info}/RECORD", record.encode()):
            member = zipfile.ZipInfo(entry.name)
            member.external_attr = (0o100000 | entry.mode) << 16
            archive.writestr(member, entry.content, zipfile.ZIP_DEFLATED)
    return path


def write_npm_package(bundle: Path, directory: Path, arch: str | None = None) -> Path:
    version = read_version()
    manifest = {**MANIFEST, "version": version}
    del manifest["scripts"]
    if arch is not None:
        manifest["cpu"] = [NODE_CPUS[arch]]
    entries = [
        Entry("package/package.json", json.dumps(manifest, indent=2).encode()),
        Entry("package/LICENSE", (ROOT / "LICENSE").read_bytes()),
        *read_tree(ROOT / "dist/npm", "package/dist/npm"),
        *read_tree(bundle, "package/build/bundle"),
    ]
    path = directory / f"marmot-sqlite-{version}-linux-{arch or 'local'}.tgz"
    with tarfile.open(path, "w:gz", compresslevel=6) as archive:
        for entry in entries:
            member = tarfile.TarInfo(entry.name)
            member.size, member.mode = len(entry.content), entry.mode
            member.mtime = int(time.time())
            archive.addfile(member, io.BytesIO(entry.content))
    return path


def build_wheel(
    wheel_directory: str, config_settings: object = None, metadata_directory: object = None
) -> str:
    """Compile the source, and return the name of its wheel."""
    subprocess.run(["make", "-s", f"-j{os.cpu_count() or 1}", "bundle"], cwd=ROOT, check=True)
    return write_wheel(ROOT / "build/bundle", Path(wheel_directory)).name


def build_sdist(sdist_directory: str, config_settings: object = None) -> str:
    """Archive the current commit, and return the name of the archive."""
    # The unpacked source has no history, so scripts/version counts no commits there.
    version = re.sub(r"\+\d+(\.\w+).*", r"+0\1", read_version())
    top = f"marmot_sqlite-{version}"
    metadata = f"--add-virtual-file={top}/PKG-INFO:{python_metadata(version).decode()}"
    path = Path(sdist_directory, f"{top}.tar.gz").resolve()
    archive = ["git", "-c", "core.abbrev=7", "archive", f"--prefix={top}/", metadata]
    subprocess.run([*archive, "-o", str(path), "HEAD"], cwd=ROOT, check=True)
    return path.name


if __name__ == "__main__":
    if len(sys.argv) not in (3, 4):
        sys.exit(__doc__)
    for write in write_wheel, write_npm_package:
        print("Wrote", write(Path(sys.argv[1]), Path(sys.argv[2]), *sys.argv[3:]))
