"""Turn a student's Markdown into HTML that runs nothing, loads nothing and links nowhere."""

import re
from html import escape
from html.parser import HTMLParser

from markdown_it import MarkdownIt

#: The tags that stay, without their attributes. Of any other tag, only the text stays.
KEPT_TAGS = frozenset(
    "h1 h2 h3 h4 h5 h6 p blockquote pre code em strong b i ul ol li "
    "table thead tbody tr th td details summary".split()
)
#: The address of a picture that is part of the page. A browser runs no script of an SVG in `<img>`.
EMBEDDED_PICTURE = re.compile(r"data:image/(?:png|jpeg|gif|svg\+xml);base64,[A-Za-z0-9+/=]+")


def render_markdown(source: str) -> str:
    """Return a text cell as HTML. Every tag that it opens is closed, so it cannot hide other cells.

    >>> render_markdown('**Goal.** See <a href="x" onclick="y">this</a>.')
    '<p><strong>Goal.</strong> See this.</p>\\n'
    """
    tag_filter = _TagFilter()
    tag_filter.feed(MarkdownIt().enable("table").render(source))
    tag_filter.close()
    while tag_filter.open_tags:
        tag_filter.handle_endtag(tag_filter.open_tags[-1])
    return "".join(tag_filter.parts)


class _TagFilter(HTMLParser):
    """Writes HTML again into `parts`, with only the kept tags and the embedded pictures."""

    def __init__(self) -> None:
        super().__init__()
        self.parts: list[str] = []
        self.open_tags: list[str] = []

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        if tag in KEPT_TAGS:
            self.parts.append(f"<{tag}>")
            self.open_tags.append(tag)
        elif tag in ("br", "hr"):
            self.parts.append(f"<{tag}>")
        elif tag == "img":
            attributes = dict(attrs)
            address, description = attributes.get("src") or "", escape(attributes.get("alt") or "")
            if EMBEDDED_PICTURE.fullmatch(address):
                self.parts.append(f'<img src="{address}" alt="{description}">')
            else:
                self.parts.append(description)

    def handle_endtag(self, tag: str) -> None:
        if self.open_tags[-1:] == [tag]:
            self.parts.append(f"</{self.open_tags.pop()}>")

    def handle_data(self, data: str) -> None:
        self.parts.append(escape(data, quote=False))
