"""Runs the `console` blocks of the given pages and compares their output with the page.

A command whose comment names a terminal keeps running. In expected output, `...` matches any text, and numbers and
pairing codes may differ.
"""

import re
import shlex
import sys
import time
from pathlib import Path

from programs import TIMEOUT, Programs

CODE = re.compile(r"\b[0-9A-Z]{3}-[0-9A-Z]{3}-[0-9A-Z]{3}\b")
# These commands only read, so they can be repeated until a client has connected or an alarm has been raised.
QUERIES = {"patients", "wearables", "alarms"}


def normalise(text: str) -> str:
    return " ".join(re.sub(r"\b\d+(\.\d+)?", "0", CODE.sub("CODE", text)).split())


def matches(expected: str, output: str) -> bool:
    pattern = ".*".join(re.escape(part.strip()) for part in normalise(expected).split("..."))
    return re.fullmatch(pattern, normalise(output)) is not None


def main() -> None:
    pages = "".join(Path(page).read_text() for page in sys.argv[1:])
    steps = re.split(r"(?m)^\$ ", "".join(re.findall(r"(?s)```console\n(.*?)```", pages)))[1:]
    if not steps:
        sys.exit("the pages contain no commands")
    codes: dict[str, str] = {}
    with Programs() as programs:
        for step in steps:
            line, expected = step.split("\n", 1)
            command = [codes.get(word, word) for word in shlex.split(line, comments=True)]
            if "# terminal" in line:
                programs.start(command)
                continue
            deadline = time.monotonic() + 2 * TIMEOUT
            while not matches(expected, output := programs.run(command)):
                if command[1] not in QUERIES or time.monotonic() > deadline:
                    sys.exit(f"$ {line}\nThe manual shows:\n{expected}\nThe program prints:\n{output}")
                time.sleep(0.5)
            codes.update(zip(CODE.findall(expected), CODE.findall(output)))
    print(f"{len(steps)} getting-started commands behave as documented")


if __name__ == "__main__":
    main()
