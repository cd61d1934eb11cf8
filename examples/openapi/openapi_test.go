// Package openapi generates clients in Go and TypeScript from a node's own OpenAPI document, and runs
// them against that node. The generated code is not stored.
package openapi

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	_ "github.com/oapi-codegen/runtime" // the generated client needs this import, and the next one for YAML bodies
	_ "go.yaml.in/yaml/v3"

	"cairn/internal/testutil/testnode"
)

func run(t *testing.T, dir, name string, args ...string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), name, args...)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s %v: %v\n%s", name, args, err, out)
	}
}

func write(t *testing.T, file string, content []byte) {
	t.Helper()
	if err := os.WriteFile(file, content, 0o600); err != nil {
		t.Fatal(err)
	}
}

func TestClients(t *testing.T) {
	node := testnode.Start(t)
	resp, err := http.Get(node + "/v1/openapi.json")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	document, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	t.Run("go", func(t *testing.T) { tryGo(t, node, document) })
	t.Run("typescript", func(t *testing.T) { tryTypeScript(t, node, document) })
}

// tryGo generates the package that testdata/go imports in a temporary directory. An overlay tells the
// compiler to find it there.
func tryGo(t *testing.T, node string, document []byte) {
	dir := t.TempDir()
	from, to := filepath.Join(dir, "openapi.json"), filepath.Join(dir, "api.go")
	write(t, from, document)
	// 'go tool' ignores -trimpath in GOFLAGS, so it would compile the standard library a second time.
	const generator = "github.com/oapi-codegen/oapi-codegen/v2/cmd/oapi-codegen"
	run(t, ".", "go", "run", generator, "-generate", "types,client", "-package", "api", "-o", to, from)
	place, err := filepath.Abs("testdata/go/api/api.go")
	if err != nil {
		t.Fatal(err)
	}
	overlay, err := json.Marshal(map[string]any{"Replace": map[string]string{place: to}})
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(dir, "overlay.json")
	write(t, file, overlay)
	run(t, ".", "go", "run", "-overlay", file, "./testdata/go", node)
}

// installPackages runs npm up to three times, because a download can fail briefly.
func installPackages(t *testing.T, dir string) (out []byte, err error) {
	for range 3 {
		install := exec.CommandContext(t.Context(), "npm", "ci", "--ignore-scripts", "--no-audit", "--no-fund")
		install.Dir = dir
		if out, err = install.CombinedOutput(); err == nil {
			break
		}
	}
	return out, err
}

// tryTypeScript also lints the document, because the linter comes from npm.
func tryTypeScript(t *testing.T, node string, document []byte) {
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS("testdata/typescript")); err != nil {
		t.Fatal(err)
	}
	write(t, filepath.Join(dir, "openapi.json"), document)
	if out, err := installPackages(t, dir); err != nil {
		if os.Getenv("CI") != "" {
			t.Fatalf("npm ci: %v\n%s", err, out)
		}
		fmt.Fprintf(os.Stderr, "NOT TRIED: the linter and the client in TypeScript, for npm can't install them here: %v\n%s", err, out)
		t.Skip("npm can't install what it needs")
	}
	run(t, dir, "node", "lint.mjs", "openapi.json")
	run(t, dir, "node_modules/.bin/openapi-typescript", "openapi.json", "-o", "api.ts")
	run(t, dir, "node_modules/.bin/tsc")
	run(t, dir, "node", "client.js", node)
}
