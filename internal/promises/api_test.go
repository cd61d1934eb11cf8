package promises

import (
	"flag"
	"fmt"
	"go/ast"
	"go/token"
	"go/types"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/exp/apidiff"
	"golang.org/x/tools/go/ast/astutil"
	"golang.org/x/tools/go/gcexportdata"
	"golang.org/x/tools/go/packages"
)

var newRelease = flag.String("new", "", "write down what this version promises, under this name")

// apiFile returns the file that records a package's API in a release.
func apiFile(release, pkg string) string {
	return filepath.Join(release, strings.ReplaceAll(pkg, "/", "-")+".api")
}

func TestGoAPI(t *testing.T) {
	for _, pkg := range []string{"client", "client/process", "event"} {
		now := load(t, pkg)
		if *newRelease != "" {
			writeAPI(t, apiFile(*newRelease, pkg), now)
		}
		files, err := filepath.Glob(apiFile("*", pkg))
		if err != nil || len(files) == 0 && pkg != "client/process" { // early releases lack this package
			t.Fatalf("no release has package %s: %v", pkg, err)
		}
		for _, file := range files {
			for _, change := range apidiff.Changes(readAPI(t, file, now), now).Changes {
				if !change.Compatible && !strings.HasPrefix(change.Message, "ClusterVersionNewest: value changed") {
					t.Errorf("%s: package %s: %s", filepath.Dir(file), pkg, change.Message)
				}
			}
		}
	}
}

// load returns a package's API as its importers see it.
func load(t *testing.T, pkg string) *types.Package {
	t.Helper()
	loaded, err := packages.Load(&packages.Config{
		Mode: packages.NeedName | packages.NeedTypes | packages.NeedImports | packages.NeedDeps | packages.NeedSyntax | packages.NeedFiles, Dir: "../..",
	}, "./"+pkg)
	if err != nil || len(loaded) != 1 || len(loaded[0].Errors) > 0 {
		t.Fatalf("load %s: %v, %+v", pkg, err, loaded)
	}
	if forms := loaded[0].Imports[formsPath]; forms != nil {
		return merge(t, loaded[0], forms)
	}
	return loaded[0].Types
}

// formsPath is the package whose types and constants package client re-exports as aliases.
const formsPath = "cairn/client/api"

// merge type-checks both packages as one, replacing each alias with its declaration. Moving a type behind an alias is compatible,
// but apidiff reports it because it compares the declaring packages.
func merge(t *testing.T, pkg, forms *packages.Package) *types.Package {
	t.Helper()
	isAlias := func(name string, value ast.Expr) bool {
		of, ok := value.(*ast.SelectorExpr)
		return ok && isForm(of, forms) && of.Sel.Name == name
	}
	for _, file := range pkg.Syntax {
		astutil.Apply(file, func(c *astutil.Cursor) bool {
			switch n := c.Node().(type) {
			case *ast.TypeSpec:
				if n.Assign.IsValid() && isAlias(n.Name.Name, n.Type) {
					c.Delete()
				}
			case *ast.ValueSpec:
				if len(n.Values) == 1 && isAlias(n.Names[0].Name, n.Values[0]) {
					c.Delete()
				}
			case *ast.SelectorExpr:
				if isForm(n, forms) {
					c.Replace(n.Sel)
				}
			}
			return true
		}, nil)
	}
	for _, file := range forms.Syntax {
		file.Name.Name = pkg.Name
	}
	config := types.Config{IgnoreFuncBodies: true, Importer: importer(func(path string) (*types.Package, error) {
		for _, from := range []*packages.Package{pkg, forms} {
			if found := from.Imports[path]; found != nil {
				return found.Types, nil
			}
		}
		return nil, fmt.Errorf("%s is not imported", path)
	})}
	merged, err := config.Check(pkg.PkgPath, pkg.Fset, append(pkg.Syntax, forms.Syntax...), nil)
	if err != nil {
		t.Fatal(err)
	}
	return merged
}

func isForm(e *ast.SelectorExpr, forms *packages.Package) bool {
	of, ok := e.X.(*ast.Ident)
	return ok && of.Name == forms.Name
}

type importer func(path string) (*types.Package, error)

func (i importer) Import(path string) (*types.Package, error) { return i(path) }

// jsonPackages maps the import paths of JSON types in earlier releases to the packages that declare them now. Since Go 1.27, both
// json.RawMessage and the Value of the experimental module are aliases of the standard library's jsontext.Value.
var jsonPackages = map[string]string{
	"encoding/json":                               "encoding/json",
	"encoding/json/jsontext":                      "encoding/json/jsontext",
	"github.com/go-json-experiment/json/jsontext": "encoding/json/jsontext",
}

// findImport returns a package that pkg imports directly or indirectly, or nil.
func findImport(pkg *types.Package, path string) *types.Package {
	for _, imported := range pkg.Imports() {
		if imported.Path() == path {
			return imported
		}
	}
	for _, imported := range pkg.Imports() {
		if found := findImport(imported, path); found != nil {
			return found
		}
	}
	return nil
}

// readAPI returns the API that an earlier release has recorded for the package now. Its JSON types resolve as they do when an
// earlier program is compiled today.
func readAPI(t *testing.T, file string, now *types.Package) *types.Package {
	t.Helper()
	f, err := os.Open(file)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	known := map[string]*types.Package{}
	for earlier, current := range jsonPackages {
		found := findImport(now, current)
		if found == nil {
			continue
		}
		known[earlier] = types.NewPackage(earlier, found.Name())
		for _, name := range found.Scope().Names() {
			known[earlier].Scope().Insert(found.Scope().Lookup(name))
		}
	}
	pkg, err := gcexportdata.Read(f, token.NewFileSet(), known, now.Path())
	if err != nil {
		t.Fatalf("%s: %v", file, err)
	}
	return pkg
}

func writeAPI(t *testing.T, file string, pkg *types.Package) {
	t.Helper()
	var b strings.Builder
	if err := gcexportdata.Write(&b, token.NewFileSet(), pkg); err != nil {
		t.Fatal(err)
	}
	if err := os.MkdirAll(filepath.Dir(file), 0o777); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(file, []byte(b.String()), 0o666); err != nil {
		t.Fatal(fmt.Errorf("write %s: %w", file, err))
	}
}
