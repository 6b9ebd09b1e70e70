"""Checks the manual's length, its table of contents, and that standard terms can be found in its headings."""

import re
import sys
from collections.abc import Iterator
from pathlib import Path

WORD_LIMITS = {
    ("README.md",): 600,
    ("docs/development/architecture.md",): 1_500,
    ("docs/getting-started/*.md", "docs/guides/**/*.md"): 40_000,
}
TOPICS = [
    "installation", "configuration", "permissions", "notifications", "escalation",
    "replication", "failover", "retention", "troubleshooting", "glossary",
]  # fmt: skip


def problems() -> Iterator[str]:
    for patterns, limit in WORD_LIMITS.items():
        words = sum(len(page.read_text().split()) for pattern in patterns for page in Path().glob(pattern))
        if words > limit:
            yield f"{', '.join(patterns)}: {words} words, but the limit is {limit}"
    contents = Path("docs/SUMMARY.md").read_text()
    headings = ""
    for page in Path("docs").glob("*/**/*.md"):
        headings += "".join(re.findall(r"(?m)^#+ .*", page.read_text())).lower()
        if f"({page.relative_to('docs')})" not in contents:
            yield f"{page} is missing from docs/SUMMARY.md"
    yield from (f"no heading mentions {topic}" for topic in TOPICS if topic not in headings + contents.lower())


if __name__ == "__main__":
    sys.exit("\n".join(problems()) or None)
