"""Installs the applications of RECIPES.md.

Debian's and Python's packages go into a layer of the hosts' file system. The other
programs go into one directory of this machine, which the hosts see as PROGRAMS."""

import route
from hosts import ROOT

# isort: split
from installation import WORK, need

PROGRAMS = "/opt/programs"
PATH = f"{PROGRAMS}/nodejs/bin:/usr/local/bin:/usr/bin:/bin"
APT = "apt-get install -q --no-install-recommends"


def from_debian(name, packages):
    return route.Layer(name, f"{APT} {packages}")


def from_pypi(name, packages, then=""):
    """The programs are in /opt/NAME/bin."""
    venv = f"{APT} python3-venv && python3 -m venv /opt/{name}"
    return route.Layer(name, f"{venv}\n/opt/{name}/bin/pip install -q {packages}\n{then}")


def from_conda(name, package):
    """The programs are in PROGRAMS/NAME/bin."""
    WORK.mkdir(parents=True, exist_ok=True)
    if not (WORK / name / "bin").exists():
        need(ROOT / "scripts/get/conda-install", WORK / name, package)


def from_npm(name, package, native):
    """Runs only the scripts of the `native` module, which compile it."""
    from_conda("nodejs", "nodejs 24.*")
    node_js, installed = WORK / "nodejs", WORK / name / "installed"
    if installed.exists() and installed.read_text() == package:
        return
    npm = node_js / "bin/npm", "--prefix", WORK / name, "--no-audit", "--no-fund"
    path = f"{node_js}/bin:/usr/bin:/bin"
    need(*npm, "install", "--ignore-scripts", package, PATH=path)
    need(
        *(*npm, "rebuild", native),
        PATH=path,
        npm_config_nodedir=node_js,
        npm_config_build_from_source="true",
        CFLAGS="-O0",
        CXXFLAGS="-O0",
    )
    installed.write_text(package)
