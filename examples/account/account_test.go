// Package account contains the Go test from README.md.
package account

import (
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"cairn/client"
	"cairn/event"
	"cairn/internal/testutil/testbin"
)

// TestMain runs the tests under `cairn dev --single`, as the README describes, unless CAIRN_NODE is already set.
func TestMain(m *testing.M) {
	if os.Getenv("CAIRN_NODE") != "" {
		os.Exit(m.Run())
	}
	err := beside(os.Args)
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		os.Exit(exit.ExitCode())
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// beside runs a program with a temporary node.
func beside(program []string) error {
	dir, err := os.MkdirTemp("", "cairn-account-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	cairn := filepath.Join(dir, "cairn")
	if err := testbin.Cairn(cairn); err != nil {
		return err
	}
	cmd := exec.Command(cairn, append([]string{"dev", "--single", "--"}, program...)...)
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	return cmd.Run()
}

func TestSecondOpeningIsRefused(t *testing.T) {
	c, err := client.New(client.Config{Nodes: []string{os.Getenv("CAIRN_NODE")}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	account, opened := "account-"+rand.Text(), []event.Event{{Type: "AccountOpened"}}
	if _, err := c.Append(t.Context(), account, opened, client.ExpectVersion(0)); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Append(t.Context(), account, opened, client.ExpectVersion(0)); !client.IsConflict(err) {
		t.Errorf("a second opening: %v", err)
	}
}

// The README's code matches this file.
func TestPage(t *testing.T) {
	page, err := os.ReadFile("README.md")
	if err != nil {
		t.Fatal(err)
	}
	here, err := os.ReadFile("account_test.go")
	if err != nil {
		t.Fatal(err)
	}
	_, code, _ := strings.Cut(string(page), "```go\n")
	code, _, found := strings.Cut(code, "```")
	if !found || !strings.Contains(string(here), code) {
		t.Errorf("this code of README.md is not tested:\n%s", code)
	}
}
