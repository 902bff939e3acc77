"""MkDocs hooks that make the site show the pages as the repository's Markdown does."""

import re


def on_page_content(html: str, **_context: object) -> str:
    """Removes the backslash that escapes a `|` in a table cell. Python-Markdown keeps it in code spans."""
    return re.sub(r"<td>.*?</td>", lambda cell: cell[0].replace("\\|", "|"), html)
