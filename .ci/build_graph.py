"""Checks what the README's commands would compile, without compiling it."""

import json
import os
import subprocess
from functools import cache

# The libraries whose features differ between the demo and the full gateway.
REBUILT = {"demo", "gateway", "gateway_integrations", "gateway_portal"}


def plan(*command: str) -> tuple[dict[int, tuple[str, str]], list[str]]:
    """Returns each compilation unit's source file and name by its fingerprint, and the names of the final targets."""
    arguments = ["cargo", *command, "-Zunstable-options", "--unit-graph"]
    graph = json.loads(subprocess.check_output(arguments, env={**os.environ, "RUSTC_BOOTSTRAP": "1"}))
    units = graph["units"]

    @cache
    def fingerprint(index: int) -> int:
        dependencies = sorted(fingerprint(dependency["index"]) for dependency in units[index]["dependencies"])
        return hash(json.dumps({**units[index], "dependencies": dependencies}))

    built = {fingerprint(index): (unit["target"]["src_path"], unit["target"]["name"]) for index, unit in enumerate(units)}
    return built, [units[root]["target"]["name"] for root in graph["roots"]]


def main() -> None:
    bench, roots = plan("bench")
    assert roots == ["primitives"], f"plain cargo bench runs {roots}"
    assert all(name != "gateway" for _, name in bench.values()), "plain cargo bench builds the gateway"

    demo, programs = plan("build", "-p", "demo")[0], plan("build")[0]
    again = {unit[1] for key, unit in programs.items() if key not in demo and unit in demo.values()} - REBUILT
    assert not again, f"cargo build recompiles {sorted(again)}; align the features in gateway/demo/Cargo.toml"


if __name__ == "__main__":
    main()
