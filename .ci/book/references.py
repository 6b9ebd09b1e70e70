"""Generates reference pages from the programs and their source. Without --write, fails if a page is out of date."""

import http.client
import json
import re
import ssl
import sys
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Any

from programs import TIMEOUT, Programs

Schema = dict[str, Any]
SOURCE = "".join(file.read_text() for file in sorted(Path("gateway").glob("**/src/**/*.rs")))
PROGRAMS = ["gateway", "patient", "wearable", "maker", "central"]


def prose(doc: str) -> str:
    """Converts a doc comment to one line of Markdown, without rustdoc's links."""
    return re.sub(r"\[(`[^`]*`)\](\([^)]*\))?", r"\1", " ".join(doc.split()))


def table(header: list[str], rows: Iterable[list[str]]) -> str:
    lines = [header, ["---"] * len(header), *rows]
    return "\n".join("| " + " | ".join(cell.replace("|", "\\|") for cell in line) + " |" for line in lines)


def command_help(programs: Programs, command: list[str], common: str) -> Iterator[str]:
    text = re.sub(r"(?m) +$", "", programs.run([*command, "--help"]))
    own = re.sub(rf"(?s)\n{common}\n.*?\n(?=\n\S|\Z)", "", text)
    yield f"{'#' * (len(command) + 1)} {' '.join(command)}\n\n```text\n{own.strip()}\n```"
    lists = "".join(re.findall(r"(?m)^(?:Commands:|\S.*, for example: gateway .*)\n((?:  .*\n)+)", text))
    for name in re.findall(r"(?m)^  (?!help\b)(\w[\w-]*)", lists):
        yield from command_help(programs, [*command, name], common)


def cli(programs: Programs) -> Iterator[str]:
    yield "# Command line (CLI) reference"
    yield "This page shows the `--help` of every command. [Scripting](scripting.md) covers JSON output and exit statuses."
    common = programs.run(["gateway", "status", "-h"]).split("\n\n")[-1]
    yield f"Commands that contact a running gateway also accept these options:\n\n```text\n{common}```"
    for program in PROGRAMS:
        yield from command_help(programs, [program], common.splitlines()[0])


def members(declaration: str) -> Iterator[tuple[str, str, str]]:
    """Yields the name, type and doc comment of each field or variant of a formatted Rust type."""
    [body] = re.findall(rf"(?s)\n(?:pub )?{declaration} \{{\n(.*?)\n\}}", SOURCE)
    for above, name, rest in re.findall(r"(?m)((?:^    [/#].*\n)*)^    (?:pub\S* )?(\w+)(.*)", body):
        if re.search(r"#\[serde.*\b(skip|skip_serializing|untagged)\b", above):
            continue
        doc = prose(" ".join(re.findall(r"///(.*)", above)))
        if not doc or re.search(r"#\[serde.*rename", above):
            sys.exit(f"{declaration}: {name} needs a doc comment, and must not be renamed by serde")
        yield name, rest, doc


def configuration() -> Iterator[str]:
    yield "# Configuration reference"
    yield (
        "The gateway reads a TOML configuration file when it starts; [Configuration]"
        "(../guides/administration/configuration.md) explains where. A flag overrides the top-level key of the same "
        "name. File names in sections are relative to the configuration file. An unknown key is an error."
    )
    keys = [*members("struct ConfigFile"), *members("struct ExtraConfig")]
    yield "## Top-level keys"
    yield table(["Key", "Description"], ([f"`{name}`", doc] for name, kind, doc in keys if "Settings" not in kind))
    yield from sections("", keys)


def sections(parent: str, keys: list[tuple[str, str, str]]) -> Iterator[str]:
    for name, kind, doc in keys:
        if section := re.search(r"\w+Settings", kind):
            own = [*members(f"struct {section[0]}")]
            yield f"## `[[{parent}{name}]]`" if "Vec<" in kind else f"## `[{parent}{name}]`"
            yield doc
            yield table(["Key", "Description"], ([f"`{key}`", text] for key, _, text in own))
            yield from sections(f"{parent}{name}.", own)


def events() -> Iterator[str]:
    yield "# Event reference"
    yield "Each event is a JSON object whose `event` field has one of these values."
    for heading, where, enum in [
        ("Journal events", "These are stored. Read them with `gateway journal --json` or a webhook.", "JournalEvent"),
        ("Live events", "These are sent to running clients or printed by `gateway --headless`.", "WardEvent"),
    ]:
        rows = ([f"`{re.sub('(?<=.)(?=[A-Z])', '_', name).lower()}`", doc] for name, _, doc in members(f"enum {enum}"))
        yield f"## {heading}\n\n{where}\n\n{table(['Event', 'Meaning'], sorted(rows))}"


def type_of(schema: Schema) -> str:
    if "$ref" in schema:
        name = schema["$ref"].split("/")[-1]
        return f"[{name}](#type-{name.lower()})"
    if "enum" in schema:
        return " or ".join(f"`{value}`" for value in schema["enum"])
    for key, separator in [("oneOf", " or "), ("anyOf", " or "), ("allOf", " and ")]:
        if key in schema:
            return separator.join(dict.fromkeys(map(type_of, schema[key])))
    kinds = schema.get("type", "any")
    text = kinds if isinstance(kinds, str) else " or ".join(kinds)
    return text.replace("array", f"array of {type_of(schema['items'])}") if schema.get("items") else text


def describe(schema: Schema) -> Iterator[str]:
    """Yields a schema's type, unless it is a plain object, and a table of the fields of each of its parts."""
    if type_of(schema) != "object":
        yield f"Type: {type_of(schema)}."
    for part in [schema, *schema.get("allOf", []), *schema.get("oneOf", [])]:
        rows = []
        for name, field in part.get("properties", {}).items():
            doc = " ".join(option.get("description", "") for option in [field, *field.get("oneOf", [])])
            rows.append([f"`{name}`", type_of(field), "yes" if name in part.get("required", []) else "", prose(doc)])
        if rows := [row for row in rows if row[0] != "`login`"]:
            yield table(["Field", "Type", "Required", "Description"], rows)


def api(programs: Programs) -> Iterator[str]:
    programs.start(["gateway", "--id", "D001"])
    # The temporary gateway has just created its own certificate authority.
    context = ssl.create_default_context()
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    address = programs.addresses["web"].removeprefix("https://")
    connection = http.client.HTTPSConnection(address, timeout=TIMEOUT, context=context)
    connection.request("GET", "/openapi.json")
    document = json.load(connection.getresponse())

    yield "# HTTP API reference"
    yield f"The gateway serves this reference as an OpenAPI document at `/openapi.json`. {document['info']['description']}"
    yield "## Error codes\n\nA failed operation returns an [Error](#type-error) with one of these codes."
    codes = dict.fromkeys(document["paths"]["/api/status"]["post"]["responses"], "")
    for status, names in re.findall(r"\w+, (\d+):\n([^;]*);", Path("gateway/model/src/errors.rs").read_text()):
        codes[status] += " ".join(f"`{name}`" for name in re.findall(r'"(\w+)"', names)) + " "
    meanings = document["paths"]["/api/status"]["post"]["responses"]
    yield table(["Status", "Meaning", "Codes"], ([n, meanings[n]["description"], codes[n]] for n in codes if n >= "400"))
    yield "## Operations"
    for path, methods in document["paths"].items():
        for method, operation in methods.items():
            yield f"### `{method.upper()} {path}`"
            yield prose(f"{operation.get('summary', '')} {operation.get('description', '')}")
            for content in operation.get("requestBody", {}).get("content", {}).values():
                yield from describe(content["schema"])
            for content in operation["responses"].get("200", {}).get("content", {}).values():
                yield f"Response: {type_of(content['schema'])}."
                if "properties" in content["schema"]:
                    yield from describe(content["schema"])
    yield "## Types"
    for name, schema in document["components"]["schemas"].items():
        yield f"### Type `{name}`"
        yield prose(schema.get("description", ""))
        yield from describe(schema)


def main() -> None:
    if sys.argv[1:] not in ([], ["--write"]):
        sys.exit(__doc__)
    with Programs() as programs:
        pages = {"cli": cli(programs), "configuration": configuration(), "events": events(), "api": api(programs)}
        for name, blocks in pages.items():
            page = Path(f"docs/reference/{name}.md")
            text = "\n\n".join(["<!-- Generated by `.ci/manual --write`. Do not edit. -->", *filter(None, blocks)]) + "\n"
            if sys.argv[1:]:
                page.write_text(text)
            elif page.read_text() != text:
                sys.exit(f"{page} is out of date; run .ci/manual --write")


if __name__ == "__main__":
    main()
