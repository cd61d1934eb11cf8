"""Checks that the site's build follows links out of docs/, and that it reports each kind of fault."""

import tempfile
import unittest
from pathlib import Path

from build import Pages, build, check


class Site(unittest.TestCase):
    def directory(self, files: dict[str, str]) -> Path:
        temporary = tempfile.TemporaryDirectory()
        self.addCleanup(temporary.cleanup)
        root = Path(temporary.name).resolve()
        for name, text in files.items():
            (root / name).parent.mkdir(parents=True, exist_ok=True)
            (root / name).write_text(text)
        return root

    def test_links_lead_out_of_docs_and_back(self) -> None:
        repository = self.directory({
            "docs/README.md": "[shop](../shop) `Decode[T](e)`\n\n```go\nLoad[T](c)\n```\n",
            "shop/README.md": "[code](src) [manual](../docs/README.md#top)",
            "shop/src/main.go": "package main",
        })
        pages = Pages(repository, self.directory({}))
        pages.add(repository / "docs/README.md")
        self.assertEqual([], pages.faults)
        for name, want in {
            "index.md": "[shop](repository/shop/index.md) `Decode[T](e)`\n\n```go\nLoad[T](c)\n```\n",
            "repository/shop/index.md": "[code](src/index.md) [manual](../../index.md#top)",
            "repository/shop/src/index.md": "- [main.go](main.go.md)",
            "repository/shop/src/main.go.md": "```go\npackage main\n",
        }.items():
            self.assertIn(want, (pages.directory / name).read_text())

    def test_a_missing_file_fails_the_build(self) -> None:
        repository = self.directory({"docs/README.md": "[gone](../gone.go)"})
        self.assertEqual(["docs/README.md: the repository has no file ../gone.go"], build(repository, repository / "site"))

    def test_the_search_covers_only_listed_pages(self) -> None:
        repository = self.directory({
            "docs/README.md": "# Manual\n\n## Learn\n\n- [Start](start.md)\n",
            "docs/start.md": "# Start\n\nA walrus reads [the code](../main.go).\n",
            "main.go": "package penguin",
        })
        site = repository / "site"
        self.assertEqual([], build(repository, site))
        self.assertIn("penguin", (site / "repository/main.go.html").read_text())
        index = next(site.glob("searchindex*.js")).read_text()
        self.assertIn("walrus", index)
        self.assertNotIn("penguin", index)

    def test_a_broken_anchor_or_a_warning_fails_the_build(self) -> None:
        for text, want in {"[top](#gone)": "the site has no anchor #gone", "Replace <name> with yours.": "unclosed HTML tag"}.items():
            repository = self.directory({"docs/README.md": f"# Manual\n\n{text}\n"})
            self.assertIn(want, "".join(build(repository, repository / "site")))

    def test_check_reports_broken_links_and_foreign_resources(self) -> None:
        site = self.directory({
            "a.html": '<a href="b.html#here"></a><a href="b.html#gone"></a><a href="c.html"></a>'
                      '<a href="https://example.com/"></a><script src="//example.com/a.js"></script>',
            "b.html": '<h1 id="here"></h1>',
        })
        self.assertEqual([
            "a.html: loads //example.com/a.js from another host",
            "a.html: the site has no anchor b.html#gone",
            "a.html: the site has no file c.html",
        ], list(check(site)))
