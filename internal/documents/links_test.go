package documents

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// released lists the pages and headings that released binaries, settings and alerts refer to. They must keep resolving.
var released = []string{
	"agents.md", "deploy.md", "patterns.md", "projections.md", "reference.md", "recovery.md#lost-the-majority",
	"watch.md#cairnappendsrefused", "watch.md#cairnarchivefails", "watch.md#cairnbackupold", "watch.md#cairncertificateexpires",
	"watch.md#cairnclockoff", "watch.md#cairndamage", "watch.md#cairndiskfillsup", "watch.md#cairndiskfull", "watch.md#cairneventsparked",
	"watch.md#cairnmemberaway", "watch.md#cairnmemberbehind", "watch.md#cairnnextfailurestops", "watch.md#cairnnodesdiffer",
	"watch.md#cairnnoleader", "watch.md#cairnnotscraped", "watch.md#cairnprojectionblocked", "watch.md#cairnrowslarge",
	"watch.md#cairnrowsstopped", "watch.md#cairntwoleaders", "watch.md#cairnworkheld", "watch.md#cairnworklate",
	"watch.md#cairnarchivebehind", "watch.md#cairnslow", "watch.md#cairntokenexpires", "deletion.md", "import.md", "schemas.md", "security.md",
	"deploy.md#more-nodes-or-fewer", "performance.md#a-slow-node", "projections.md#when-something-fails", "recovery.md#a-disk-is-full",
	"recovery.md#a-disk-was-rolled-back", "recovery.md#damaged-data", "recovery.md#lost-a-disk", "recovery.md#two-clusters-met",
	"patterns.md#long-streams", "http.md#positions-after-a-restore",
}

// Every page exists that a release, or a current message, setting or comment, refers to.
func TestDocuments_NamedByPrograms(t *testing.T) {
	t.Parallel()
	for _, place := range released {
		page, heading, _ := strings.Cut(place, "#")
		checkPlace(t, "a release", "../../docs/"+page, heading)
	}
	named := regexp.MustCompile(`\bdocs/([a-z-]+\.md)(?:#([a-z-]+)|,? '([A-Z][a-z ]+)')?`)
	sources := []string{".go", ".py", ".ts", ".js", ".mjs", ".sh", ".yaml", ".env", ".service"}
	found := 0
	err := filepath.WalkDir("../..", func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return nil // other tests make and remove files meanwhile
		}
		if name := entry.Name(); entry.IsDir() && path != "../.." && (name[0] == '.' || slices.Contains([]string{"bin", "dist", "node_modules", "testdata"}, name)) {
			return fs.SkipDir
		}
		if !entry.Type().IsRegular() || !slices.Contains(sources, filepath.Ext(path)) {
			return nil
		}
		text := readText(t, path)
		if !strings.Contains(text, "docs/") { // much faster than the regular expression
			return nil
		}
		for _, m := range named.FindAllStringSubmatch(text, -1) {
			found++
			checkPlace(t, path, "../../docs/"+m[1], m[2]+anchorOf(m[3]))
		}
		return nil
	})
	if err != nil || found < 30 {
		t.Errorf("%d places are named: %v", found, err)
	}
}

// checkPlace checks that a file exists, and that it contains heading unless that is empty.
func checkPlace(t *testing.T, from, file, heading string) {
	t.Helper()
	if _, err := os.Stat(file); err != nil {
		t.Errorf("%s refers to a file that must exist: %v", from, err)
		return
	}
	if heading == "" || strings.Contains(readText(t, file), `<a id="`+heading+`"></a>`) { // a renamed heading keeps its released anchor
		return
	}
	for _, h := range regexp.MustCompile(`(?m)^#+ (.*)$`).FindAllStringSubmatch(readText(t, file), -1) {
		if anchorOf(h[1]) == heading {
			return
		}
	}
	t.Errorf("%s: %s has no heading #%s", from, file, heading)
}

var notInAnchor = regexp.MustCompile(`[^\p{L}\p{N} _-]`)

// anchorOf returns the URL fragment of a heading.
func anchorOf(heading string) string {
	return strings.ReplaceAll(notInAnchor.ReplaceAllString(strings.ToLower(heading), ""), " ", "-")
}

// Links between documents point to existing files and headings.
func TestDocuments_Links(t *testing.T) {
	t.Parallel()
	link := regexp.MustCompile(`\]\(([^):#]*)(?:#([^)]*))?\)`)
	for _, pattern := range []string{"*.md", "*/*.md", "examples/*/*.md", "clients/*/*.md"} {
		files, err := filepath.Glob("../../" + pattern)
		if err != nil {
			t.Fatal(err)
		}
		for _, file := range files {
			for _, m := range link.FindAllStringSubmatch(readText(t, file), -1) {
				to := file
				if m[1] != "" {
					to = filepath.Join(filepath.Dir(file), m[1])
				}
				checkPlace(t, file, to, m[2])
			}
		}
	}
	const packed = "../../deploy/packaging/archive.md" // the README of an archive, above its docs/
	for _, m := range link.FindAllStringSubmatch(readText(t, packed), -1) {
		checkPlace(t, packed, "../../"+m[1], m[2])
	}
}

// The table of contents has every page.
func TestDocuments_Contents(t *testing.T) {
	t.Parallel()
	pages, err := filepath.Glob("../../docs/*.md")
	if err != nil {
		t.Fatal(err)
	}
	contents := readText(t, "../../docs/README.md")
	for _, page := range pages {
		if name := filepath.Base(page); name != "README.md" && !strings.Contains(contents, "]("+name+")") {
			t.Errorf("docs/README.md lacks %s", name)
		}
	}
}

// The table of procedures names only tests that exist.
func TestDocuments_NameExistingTests(t *testing.T) {
	t.Parallel()
	var tests strings.Builder
	for _, dir := range []string{"cluster", "cluster/*", "cmd/*", "feature/*", "server", "server/node"} {
		files, err := filepath.Glob("../../" + dir + "/*_test.go")
		if err != nil {
			t.Fatal(err)
		}
		for _, file := range files {
			tests.WriteString(readText(t, file))
		}
	}
	names := regexp.MustCompile("`(Test\\w+)`").FindAllStringSubmatch(readText(t, "../../cluster/PROCEDURES.md"), -1)
	if len(names) == 0 {
		t.Error("cluster/PROCEDURES.md names no test")
	}
	for _, name := range names {
		if !strings.Contains(tests.String(), "\nfunc "+name[1]+"(") {
			t.Errorf("cluster/PROCEDURES.md names %s, which does not exist", name[1])
		}
	}
}

func readText(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
