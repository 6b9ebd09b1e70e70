"""Writes the licence notices and a CycloneDX software bill of materials (SBOM) for the packaged programs.

Usage: notices.py DIRECTORY FEATURES PROGRAM...
"""

import json
import re
import subprocess
import sys
from collections import defaultdict
from pathlib import Path
from typing import Any
from urllib.parse import quote

Package = dict[str, Any]
LICENCE_FILE = re.compile(r"(licen[cs]e|copying|copyright|notice|unlicense)(?!.*\.(rs|py|c|h)$)", re.IGNORECASE)
RULE = "\n" + "=" * 80 + "\n"


def cargo(*arguments: str) -> str:
    return subprocess.check_output(["cargo", "--quiet", "--locked", *arguments], encoding="utf-8")


def linked(*selection: str) -> set[tuple[str, str]]:
    """Returns the name and version of each crate in a build, without build tools and tests."""
    tree = cargo("tree", "--edges=normal,no-proc-macro", "--prefix=none", *selection)
    return set(re.findall(r"^(\S+) v(\S+)", tree, re.MULTILINE))


def licence_texts(package: Package) -> list[str]:
    """Includes the licences of bundled C libraries, which are in subdirectories."""
    files = sorted(Path(package["manifest_path"]).parent.rglob("*"))
    found = [file for file in files if file.is_file() and any(map(LICENCE_FILE.match, file.parts[-2:]))]
    texts = [file.read_text(encoding="utf-8", errors="replace").strip() for file in found]
    authors = ", ".join(package["authors"]) or "its contributors"
    return texts or [f"This crate has no licence file. It is by {authors}; see {package['repository']}."]


def notices(packages: list[Package]) -> str:
    users: dict[str, set[str]] = defaultdict(set)
    for package in packages:
        for text in licence_texts(package):
            users[text].add("{name} {version} ({license})".format(**package))
    recordings = Path("wearable-fw/sim/recordings/README.md").read_text(encoding="utf-8")
    sections = ["\n".join([*sorted(names), "", text]) for text, names in users.items()]
    return RULE.join(["Vitalward includes the following third-party software and data.", *sections, recordings])


def component(package: Package) -> dict[str, Any]:
    return {
        "type": "library",
        "name": package["name"],
        "version": package["version"],
        "purl": f"pkg:cargo/{package['name']}@{quote(package['version'])}",
        # Older crates separate alternatives with a slash, which SPDX does not allow.
        "licenses": [{"expression": re.sub(r" */ *", " OR ", package["license"])}],
    }


def main(directory: str, features: str, *programs: str) -> None:
    crates = linked(f"--features={features}", *(f"--package={program}" for program in programs))
    crates |= linked("--package=phone", "--target=wasm32-unknown-unknown")
    known = json.loads(cargo("metadata", "--format-version=1", "--all-features"))["packages"]
    packages = [one for one in known if one["source"] and (one["name"], one["version"]) in crates]
    sbom = {
        "bomFormat": "CycloneDX",
        "specVersion": "1.5",
        "version": 1,
        "metadata": {"component": {"type": "application", "name": "vitalward", "version": dict(crates)["gateway"]}},
        "components": [component(package) for package in packages],
    }
    Path(directory, "sbom.cdx.json").write_text(json.dumps(sbom, indent=2) + "\n", encoding="utf-8")
    Path(directory, "THIRD-PARTY-NOTICES").write_text(notices(packages), encoding="utf-8")


if __name__ == "__main__":
    main(*sys.argv[1:])
