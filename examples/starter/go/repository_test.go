package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"cairn/internal/testutil/testbin"
)

// TestMain lets the starter's tests run inside Cairn's repository, where the definitions folder is one level up and the CLI may not
// be installed. 'cairn init' does not write this file.
func TestMain(m *testing.M) {
	if err := runInRepository(m); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// A workflow cannot wait for these times, so the schema must reject them before any money is reserved.
func TestUnusableDueDatesAreNotStored(t *testing.T) {
	b := startBank(t)
	for _, due := range []string{"9999-01-01T00:00:00Z", "2016-12-31T23:59:60Z", "2030-01-01T+1:00:00Z"} {
		err := b.requestPayout(t.Context(), "ada", due[:4], fmt.Appendf(nil, `{"amount":20,"due":%q}`, due))
		if err == nil || !strings.Contains(err.Error(), "schema-violation") {
			t.Errorf("a payout due at %s returned %v, want a schema violation", due, err)
		}
	}
	must(t, b.requestPayout(t.Context(), "ada", "1", []byte(`{"amount":20,"due":"2099-12-31t23:59:59.5-08:00"}`)))
}

func runInRepository(m *testing.M) error {
	dir, err := os.MkdirTemp("", "starter-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	if err := testbin.Cairn(filepath.Join(dir, "cairn")); err != nil {
		return err
	}
	if err := os.Setenv("CAIRN_BIN", dir); err != nil {
		return err
	}
	if err := os.Chdir(".."); err != nil {
		return err
	}
	m.Run() // the process exits with its result when TestMain returns
	return nil
}
