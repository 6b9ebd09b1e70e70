"""Runs the programs in a temporary home directory, on free loopback ports."""

import json
import os
import subprocess
import tempfile
import time
from contextlib import ExitStack
from pathlib import Path

TIMEOUT = 60
FREE_PORTS = ["--listen=127.0.0.1:0", "--wearable-listen=127.0.0.1:0", "--web=127.0.0.1:0", "--mdns=no"]


class Programs(ExitStack):
    """Stops every program that it started when its `with` block ends."""

    def __init__(self) -> None:
        super().__init__()
        self.home = Path(self.enter_context(tempfile.TemporaryDirectory()))
        self.env = {"PATH": os.environ["PATH"], "VITALWARD_HOME": str(self.home), "COLUMNS": "100", "LANG": "C.UTF-8"}
        self.addresses: dict[str, str] = {}

    def run(self, command: list[str]) -> str:
        """Returns the standard output of a command that must succeed."""
        result = subprocess.run(
            command, env=self.env, cwd=self.home, input="", capture_output=True, text=True, timeout=TIMEOUT, check=False
        )
        if result.returncode != 0:
            raise SystemExit(f"{command} exited with status {result.returncode}:\n{result.stdout}{result.stderr}")
        return result.stdout

    def start(self, command: list[str]) -> None:
        """Starts `gateway`, `patient` or `wearable`, and waits for its first event."""
        name = command[0]
        flags = FREE_PORTS if name == "gateway" else ["--gateway", self.addresses[f"{name}s"]]
        log = self.home / f"{name}.log"
        with log.open("w") as output:
            process = subprocess.Popen(command + flags, env=self.env, stdin=subprocess.DEVNULL, stdout=output)
        self.callback(process.wait)
        self.callback(process.kill)
        deadline = time.monotonic() + TIMEOUT
        while "\n" not in (events := log.read_text()):
            if process.poll() is not None or time.monotonic() > deadline:
                raise SystemExit(f"{command} did not start")
            time.sleep(0.1)
        if name == "gateway":
            self.addresses = json.loads(events.splitlines()[0])
