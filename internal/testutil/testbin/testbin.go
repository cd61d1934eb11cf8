// Package testbin provides the cairn-node and cairn binaries to tests.
package testbin

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
)

// `make test` builds the programs once for all packages, because it takes some seconds each time. The
// variables TEST_NODE and TEST_CAIRN name their files. Without them, the functions build one.

// Node puts cairn-node at a path. Its version is v0.0.0-test.
func Node(path string) error { return program(path, "TEST_NODE", "./cmd/node") }

// Cairn puts cairn at a path.
func Cairn(path string) error { return program(path, "TEST_CAIRN", "./cmd/cairn") }

func program(path, variable, source string) error {
	program := os.Getenv(variable)
	if program == "" {
		return build(path, source)
	}
	if _, err := os.Stat(program); err != nil { // also tells `go test` what its result depends on
		return err
	}
	if os.Link(program, path) == nil {
		return nil
	}
	content, err := os.ReadFile(program) // it is on another disk
	if err != nil {
		return err
	}
	return os.WriteFile(path, content, 0o755)
}

func build(path, source string) error {
	module, err := exec.Command("go", "list", "-m", "-f", "{{.Dir}}", "cairn").Output()
	if err != nil {
		return fmt.Errorf("find the module cairn: %w", err)
	}
	command := exec.Command("go", "build", "-buildvcs=false", "-ldflags", "-s -X main.version=v0.0.0-test", "-o", path, source)
	command.Dir = strings.TrimSpace(string(module))
	if out, err := command.CombinedOutput(); err != nil {
		return fmt.Errorf("go build: %w\n%s", err, out)
	}
	return nil
}
