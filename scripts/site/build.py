"""Builds the manual as a static site with mdBook, and checks the result. Usage: build.py DIRECTORY

The manual is written to be read in the repository, so it links to files outside docs/, which mdBook does not accept. This
program therefore copies docs/ and every file that it links to, directly or indirectly, into one directory for mdBook.
"""

import json
import os
import posixpath
import re
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from html.parser import HTMLParser
from pathlib import Path
from urllib.parse import unquote, urlsplit

HERE = Path(__file__).resolve().parent
IMAGES = {".png", ".svg"}
# The first alternative consumes code spans, because code such as Decode[T](e) looks like a link.
LINK = re.compile(r"(?P<code>`[^`\n]*`)|\]\((?P<path>[^):#\s]+)(?P<anchor>#[^)]*)?\)")
FENCE = re.compile(r"(?ms)^( *```.*?^ *```$)")

# The titles of the listed pages, by section and by the page's name.
Navigation = dict[str, dict[str, str]]


class Pages:
    """The files of the site's source directory, which are derived from those of a repository."""

    def __init__(self, repository: Path, directory: Path) -> None:
        self.repository = repository
        self.directory = directory
        self.added: set[Path] = set()
        self.faults: list[str] = []

    def name_of(self, source: Path) -> str:
        """Return the path, within the site's source directory, of the page or image for a file or directory."""
        name = source.relative_to(self.repository).as_posix()
        name = name.removeprefix("docs/") if name.startswith("docs/") else f"repository/{name}"
        if source.is_dir():
            return f"{name}/index.md"
        if source.name == "README.md":
            return f"{name.removesuffix(source.name)}index.md"
        return name if source.suffix in {".md", *IMAGES} else f"{name}.md"

    def add(self, source: Path) -> str:
        """Add a file or directory, and everything that it links to. Return its name."""
        if (source / "README.md").is_file():
            source /= "README.md"
        name = self.name_of(source)
        if source in self.added:
            return name
        self.added.add(source)
        copy = self.directory / name
        copy.parent.mkdir(parents=True, exist_ok=True)
        title = f"# {source.relative_to(self.repository)}\n\n"
        if source.is_dir():
            listing = "".join(f"- [{file.name}]({source.name}/{file.name})\n" for file in sorted(source.glob("[!.]*")) if file.is_file())
            copy.write_text(title + self.relink(listing, source), "utf-8")
        elif source.suffix in IMAGES:
            shutil.copyfile(source, copy)
        elif source.suffix == ".md":
            copy.write_text(self.convert(source), "utf-8")
        else:
            copy.write_text(f"{title}``````{source.suffix[1:] or 'text'}\n{source.read_text('utf-8')}\n``````\n", "utf-8")
        return name

    def convert(self, source: Path) -> str:
        """Return a Markdown file's text with new links outside its code blocks."""
        parts = FENCE.split(source.read_text("utf-8"))
        parts[::2] = [self.relink(part, source) for part in parts[::2]]
        return "".join(parts)

    def relink(self, text: str, source: Path) -> str:
        """Add the targets of the links in text, which are relative to source's parent, and point the links at their pages."""

        def replace(link: re.Match[str]) -> str:
            if link["code"]:
                return link[0]
            target = Path(os.path.normpath(source.parent / link["path"]))
            if not target.exists() or not target.is_relative_to(self.repository):
                self.faults.append(f"{source.relative_to(self.repository)}: the repository has no file {link['path']}")
                return link[0]
            path = posixpath.relpath(self.add(target), posixpath.dirname(self.name_of(source)) or ".")
            return f"]({path}{link['anchor'] or ''})"

        return LINK.sub(replace, text)


def navigation(contents: str) -> Navigation:
    """Return a section for each heading of the table of contents, with the first link of each list item."""
    return {
        section.partition("\n")[0]: {name: title for title, name in re.findall(r"(?m)^- \[([^]]+)\]\(([^)#]+)\)", section)}
        for section in contents.split("\n## ")[1:]
    }


def summary(sections: Navigation, unlisted: list[str]) -> str:
    """Return the SUMMARY.md of mdBook. It renders only the pages named there, so a folded section holds the unlisted ones."""
    lines = ["# Summary", "[Home](index.md)"]
    for heading, pages in sections.items():
        lines.append(f"\n# {heading}")
        lines += [f"- [{title}]({name})" for name, title in pages.items()]
    lines.append("\n# Repository\n- [Linked files]()")
    for name in unlisted:
        title = name.removeprefix("repository/").removesuffix("/index.md").removesuffix(".md")
        lines.append(f"  - [`{title}`]({name})")
    return "\n".join(lines) + "\n"


class References(HTMLParser):
    """The anchors of a page, the URLs that it links to, and the URLs that a browser loads with it."""

    def __init__(self, page: Path) -> None:
        super().__init__()
        self.anchors: set[str] = set()
        self.links: set[str] = set()
        self.resources: set[str] = set()
        self.feed(page.read_text("utf-8"))

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        for name, value in attrs:
            if value and name == "id":
                self.anchors.add(value)
            elif value and name in ("href", "src"):
                (self.links if tag == "a" else self.resources).add(value)


def check(site: Path) -> Iterator[str]:
    """Yield each broken link and each resource from another host. mdBook itself checks no links."""
    pages = {page: References(page) for page in sorted(site.rglob("*.html"))}
    for page, references in pages.items():
        for reference in sorted(references.links | references.resources):
            url = urlsplit(reference)
            if url.scheme or url.netloc:
                if reference in references.resources:
                    yield f"{page.relative_to(site)}: loads {reference} from another host"
                continue
            base = site if url.path.startswith("/") else page.parent
            target = Path(os.path.normpath(base / unquote(url.path).lstrip("/"))) if url.path else page
            if not target.exists():
                yield f"{page.relative_to(site)}: the site has no file {reference}"
            elif url.fragment and target in pages and unquote(url.fragment) not in pages[target].anchors:
                yield f"{page.relative_to(site)}: the site has no anchor {reference}"


def build(repository: Path, site: Path) -> list[str]:
    """Replace the directory site with the site for a repository's manual, and return its faults."""
    with tempfile.TemporaryDirectory() as temporary:
        book = Path(temporary)
        pages = Pages(repository, book / "src")
        for page in sorted(repository.glob("docs/*.md")):
            pages.add(page)
        if pages.faults:
            return pages.faults
        sections = navigation((pages.directory / "index.md").read_text("utf-8"))
        names = {page.relative_to(pages.directory).as_posix() for page in pages.directory.rglob("*.md")}
        unlisted = sorted(names.difference(["index.md"], *sections.values()))
        (pages.directory / "SUMMARY.md").write_text(summary(sections, unlisted), "utf-8")

        shutil.copytree(HERE / "theme", book / "theme")
        shutil.copy(HERE / "site.css", book)
        # Source files would crowd out the guides in the search results.
        unsearched = "".join(f"{json.dumps(name)} = {{ enable = false }}\n" for name in unlisted)
        (book / "book.toml").write_text((HERE / "book.toml").read_text("utf-8") + unsearched, "utf-8")
        mdbook = subprocess.run(
            ["mdbook", "build", "--dest-dir", site, book], env=os.environ | {"MDBOOK_LOG": "warn"}, capture_output=True, text=True, check=False
        )
    # A warning, such as that of an unclosed HTML tag, does not change the exit status.
    if mdbook.returncode != 0 or mdbook.stderr:
        return [mdbook.stdout + mdbook.stderr]
    return list(check(site))


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    if faults := build(HERE.parents[1], Path(sys.argv[1]).resolve()):
        sys.exit("\n".join(faults))
    print(f"site: built {sys.argv[1]}; to browse it, run: python3 -m http.server -b 127.0.0.1 -d {sys.argv[1]}")
