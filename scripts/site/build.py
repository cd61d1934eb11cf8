"""Builds the manual as a static site with MkDocs, and checks the result. Usage: build.py DIRECTORY

The manual is written to be read in the repository, so it links to files outside docs/, which MkDocs does not accept. This
program therefore copies docs/ and every file that it links to, directly or indirectly, into one directory for MkDocs.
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
LANGUAGES = {"go": "Go", "js": "JavaScript", "python": "Python", "ts": "TypeScript"}
# The first alternative consumes code spans, because code such as Decode[T](e) looks like a link.
LINK = re.compile(r"(?P<code>`[^`\n]*`)|\]\((?P<path>[^):#\s]+)(?P<anchor>#[^)]*)?\)")
FENCE = re.compile(r"(?ms)^( *```.*?^ *```$)")

Navigation = list[dict[str, list[dict[str, str]]]]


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
            return f"{name}/README.md"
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
        """Return a Markdown file's text with new links, labelled code blocks, and the indentation of four spaces that MkDocs needs in lists."""
        parts = FENCE.split(source.read_text("utf-8"))
        for i, part in enumerate(parts):
            if i % 2 == 0:
                parts[i] = re.sub(r"(?m)^ {2,3}(?=\S)", "    ", self.relink(part, source))
                continue
            if indent := len(part) - len(part.lstrip(" ")):
                part = re.sub(rf"(?m)^ {{{indent}}}", "    ", part)
            opening, _, code = part.partition("\n")
            language = LANGUAGES.get(opening.strip(" `"))
            parts[i] = f'{opening} title="{language}"\n{code}' if language else part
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
    sections: Navigation = []
    for section in contents.split("\n## ")[1:]:
        pages = [{title: path} for title, path in re.findall(r"(?m)^- \[([^]]+)\]\(([^)#]+)\)", section)]
        sections.append({section.partition("\n")[0]: pages})
    return sections


def restrict_search(site: Path, sections: Navigation) -> None:
    """Remove the pages outside the navigation from the search index, so that source files do not crowd out the guides."""
    paths = [path for section in sections for pages in section.values() for page in pages for path in page.values()]
    listed = {re.sub(r"\.md$", ".html", path.replace("README.md", "index.md")) for path in paths}
    file = site / "search/search_index.json"
    index = json.loads(file.read_text("utf-8"))
    index["docs"] = [entry for entry in index["docs"] if entry["location"].partition("#")[0] in listed]
    file.write_text(json.dumps(index), "utf-8")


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
    """Yield each broken link and each resource from another host. MkDocs itself does not check anchors."""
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
        pages = Pages(repository, Path(temporary, "pages"))
        for page in sorted(repository.glob("docs/*.md")):
            pages.add(page)
        if pages.faults:
            return pages.faults
        shutil.copytree(HERE / "assets", pages.directory / "assets")
        sections = navigation((pages.directory / "README.md").read_text("utf-8"))
        settings = {"docs_dir": str(pages.directory), "site_dir": str(site), "nav": [{"Home": "README.md"}, *sections]}
        added = "".join(f"{name}: {json.dumps(value)}\n" for name, value in settings.items())
        config = Path(temporary, "mkdocs.yml")
        config.write_text((HERE / "mkdocs.yml").read_text("utf-8") + added, "utf-8")
        # --quiet would also hide the warnings from --strict.
        mkdocs = subprocess.run(["mkdocs", "build", "--strict", "--config-file", config], capture_output=True, text=True, check=False)
    if mkdocs.returncode != 0:
        return [mkdocs.stdout + mkdocs.stderr]
    restrict_search(site, sections)
    return list(check(site))


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    if faults := build(HERE.parents[1], Path(sys.argv[1]).resolve()):
        sys.exit("\n".join(faults))
    print(f"site: built {sys.argv[1]}; to browse it, run: python3 -m http.server -b 127.0.0.1 -d {sys.argv[1]}")
