"""MkDocs hooks that make the site show the pages as the repository's Markdown does, and format the help texts."""

import html
import re
from typing import Any

REFERENCE = "docs/cli.md"
# The search does not know that "retries" is a form of "retry", and would rank the option --retry-for first.
KEYWORDS = {"docs/reference/retries.md": ["retry"]}
# These sections of a help text are tables or examples, and keep their layout.
PREFORMATTED = ("exit status", "placeholders", "environment", "signals", "examples")
# An option or argument with its indented description.
ENTRY = re.compile(r"^ {2,6}([-<\[].*)\n((?:\n* {10}.*\n)+)", re.MULTILINE)
SUBCOMMAND = re.compile(r"^  ([a-z][a-z-]*) {2,}(.*)$", re.MULTILINE)


def on_page_markdown(markdown: str, page: Any, **_context: object) -> str:
    """Replaces the help texts of the command reference by text that wraps, with a heading for each option."""
    if keywords := KEYWORDS.get(page.file.src_uri):
        page.meta["tags"] = keywords
    if page.file.src_uri != REFERENCE:
        return markdown
    return re.sub(r"^(#+ (.*)\n\n)```text\n((?s:.*?))^```", help_section, markdown, flags=re.MULTILINE)


def on_page_content(html: str, **_context: object) -> str:
    """Removes the backslash that escapes a `|` in a table cell. Python-Markdown keeps it in code spans."""
    return re.sub(r"<td>.*?</td>", lambda cell: cell[0].replace("\\|", "|"), html)


def help_section(match: re.Match[str]) -> str:
    heading, title, text = match.groups()
    command, _, topic = title.partition(": ")
    if topic in PREFORMATTED:
        return match[0]
    command = command.removeprefix("Both commands")
    # Splitting yields other text, then a name and its description, and so on.
    pieces = ENTRY.split(text)
    parts = [overview(command, pieces[0])]
    for name, description, rest in zip(pieces[1::3], pieces[2::3], pieces[3::3], strict=True):
        parts += [entry(command, name, description), overview(command, rest)]
    return heading + "\n\n".join(filter(None, parts))


def overview(command: str, text: str) -> str:
    """The description, usage and subcommands of a command."""
    parts = []
    for block in blocks(re.sub(r"^(Arguments|Options|Subcommands):$", "", text, flags=re.MULTILINE)):
        if block.startswith("Usage:"):
            parts.append(f"```text\n{block}\n```")
        elif subcommands := SUBCOMMAND.findall(block):
            items = (f'<a href="#{slug(command, name)}">{name}</a>: {inline(about)}' for name, about in subcommands)
            parts.append(bullets(list(items)))
        else:
            parts.append(paragraph(block))
    return "\n\n".join(parts)


def entry(command: str, name: str, description: str) -> str:
    """An option or argument. `worker dead list --bodies` has the anchor `worker-dead-list--bodies`."""
    option = re.search(r"--[a-z-]+", name)
    anchor = slug(command) + (option[0] if option else "--" + slug(*re.findall(r"\w+", name)))
    link = f'<a class="headerlink" href="#{anchor}" title="Permanent link">&para;</a>'
    title = f'<h4 class="option" id="{anchor}"><span>{command}</span> {html.escape(name)}{link}</h4>'
    return f'{title}\n<div class="option-text">{"".join(map(paragraph, blocks(description)))}</div>'


def paragraph(block: str) -> str:
    text, *values = re.split(r"\n +- (?=[\w-]+: )", block)
    return f"<p>{inline(text)}</p>{bullets([inline(value) for value in values])}"


def bullets(items: list[str]) -> str:
    return f"<ul>{''.join(f'<li>{item}</li>' for item in items)}</ul>" if items else ""


def blocks(text: str) -> list[str]:
    return [block.strip("\n") for block in text.split("\n\n") if block.strip()]


def inline(text: str) -> str:
    return re.sub(r"`(.*?)`", r"<code>\1</code>", html.escape(" ".join(text.split())))


def slug(*words: str) -> str:
    return "-".join(" ".join(words).lower().split())
