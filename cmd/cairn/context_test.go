package main

import (
	"io"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"cairn/cmd/cairn/cli"
	"cairn/internal/testutil/parallelism"
)

// TestMain isolates the tests from the developer's own contexts and clusters.
func TestMain(m *testing.M) { os.Exit(testMain(m)) }

func testMain(m *testing.M) int {
	if err := parallelism.Set(max(4, runtime.GOMAXPROCS(0))); err != nil {
		panic(err)
	}
	dir, err := os.MkdirTemp("", "cairn-test-")
	if err != nil {
		panic(err)
	}
	defer os.RemoveAll(dir)
	for _, name := range []string{"CAIRN_NODE", "CAIRN_CA", "CAIRN_TOKEN"} {
		os.Unsetenv(name)
	}
	os.Setenv("XDG_CONFIG_HOME", dir)
	os.Setenv("GOMEMLIMIT", "off") // otherwise a test that starts a node would apply its memory limit to all later tests
	return m.Run()
}

func TestContext_FlagCompletes(t *testing.T) {
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	must(t, "context", "add", "prod", "--node", "a:1")
	for _, request := range []string{"__complete", "__completeNoDesc"} {
		got := must(t, request, "read", "--context", "pr")
		if !strings.HasPrefix(got, "prod") {
			t.Errorf("%s: got %q, want prod", request, got)
		}
	}
}

func TestContext(t *testing.T) {
	home := t.TempDir()
	t.Setenv("XDG_CONFIG_HOME", home)
	ca := filepath.Join(home, "ca.crt")
	must(t, "cert", "ca", "--dir", home)
	if out := must(t, "context", "list", "-o", "text"); !strings.Contains(out, "cairn context add") {
		t.Errorf("an empty list says %s", out)
	}
	must(t, "context", "add", "prod", "--node", "https://a:1,https://b:1", "--ca", ca, "--token-file", "-")
	must(t, "context", "add", "test", "--node", "c:1", "--token", "other-secret")
	must(t, "context", "use", "prod")
	must(t, "context", "add", "prod", "--node", "https://b:1") // other settings are preserved
	if err := os.Remove(ca); err != nil {
		t.Fatal(err)
	}
	for _, form := range []string{"text", "json"} {
		out := must(t, "context", "list", "-o", form)
		if strings.Contains(out, "token-of-stdin") || strings.Contains(out, "secret") || !strings.Contains(out, "prod") || !strings.Contains(out, "c:1") {
			t.Errorf("list says %s", out)
		}
	}
	if got := mode(t, filepath.Join(home, "cairn", "contexts.json")); got != 0o600 {
		t.Errorf("the file has mode %o", got)
	}

	for _, tt := range []struct {
		about string
		flags cli.TargetFlags
		env   map[string]string
		want  string // nodes, token, and whether a CA is set
	}{
		{"the context in use", cli.TargetFlags{}, nil, "https://b:1 token-of-stdin ca"},
		{"another one", cli.TargetFlags{Context: "test"}, nil, "c:1 other-secret"},
		{"another one, whatever the environment says", cli.TargetFlags{Context: "test"}, map[string]string{"CAIRN_NODE": "d:1", "CAIRN_TOKEN": "env"}, "c:1 other-secret"},
		{"the environment first", cli.TargetFlags{}, map[string]string{"CAIRN_TOKEN": "env"}, "https://b:1 env ca"},
		{"no token for a node that is named otherwise", cli.TargetFlags{Nodes: []string{"d:1"}}, nil, "d:1 "},
		{"nor by the environment", cli.TargetFlags{}, map[string]string{"CAIRN_NODE": "d:1"}, "d:1 "},
		{"nor by another flag", cli.TargetFlags{From: []string{"d:1"}}, nil, "d:1 "},
		{"but for who says so", cli.TargetFlags{Nodes: []string{"d:1"}, Context: "prod"}, nil, "d:1 token-of-stdin ca"},
		{"flags first", cli.TargetFlags{Nodes: []string{"d:1"}, Token: "flag", Context: "prod"}, map[string]string{"CAIRN_TOKEN": "env"}, "d:1 flag ca"},
	} {
		t.Run(tt.about, func(t *testing.T) {
			for name, value := range tt.env {
				t.Setenv(name, value)
			}
			got, err := (&cli.App{Flags: tt.flags, Stderr: os.Stderr}).Target()
			if err != nil {
				t.Fatal(err)
			}
			text := strings.Join(got.Nodes, ",") + " " + got.Token
			if got.CA != nil {
				text += " ca"
			}
			if text != tt.want || !got.Explicit {
				t.Errorf("got %q, want %q", text, tt.want)
			}
		})
	}

	a := &cli.App{Flags: cli.TargetFlags{Nodes: []string{"d:1"}, TokenFile: "-"}, Stdin: strings.NewReader("piped\n")}
	for range 2 { // commands resolve the target more than once
		if got, err := a.Target(); err != nil || got.Token != "piped" {
			t.Fatalf("got %+v, %v", got, err)
		}
	}
	must(t, "context", "add", "here", "--node", "unix:here.sock")
	if out := must(t, "context", "list"); !strings.Contains(out, `"unix:/`) {
		t.Errorf("a socket is saved as %s", out)
	}
	must(t, "context", "remove", "here")
	must(t, "context", "remove", "prod")
	if got, err := (&cli.App{Stderr: os.Stderr}).Target(); err != nil || got.Explicit || got.Token != "" {
		t.Errorf("without a context: %+v, %v", got, err)
	}
	for args, want := range map[string]string{
		"context use prod":                       `there is no context "prod"; there are test`,
		"context remove prod":                    `there is no context "prod"`,
		"streams --context prod":                 `there is no context "prod"`,
		"context add new":                        "specify the address of a node with --node",
		"context add new --node ftp://x":         "is not an address such as",
		"context add a,b --node c:1":             "is not a name for a context",
		"streams --token a --token-file /nobody": "not both",
	} {
		if code, _, errs := try(t, strings.Fields(args)...); code != cli.ExitUsage || !strings.Contains(errs, want) {
			t.Errorf("%s: exit %d, %s", args, code, errs)
		}
	}
}

func TestContext_Pin(t *testing.T) {
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	n := newTestNode(t)
	pins := func(args ...string) bool {
		t.Helper()
		a := new(cli.App)
		if err := execute(t.Context(), a, append(args, "streams"), nil, io.Discard, io.Discard); err != nil {
			t.Fatal(err)
		}
		return a.Pin
	}
	must(t, "context", "add", "far", "--node", n.url, "--pin")
	must(t, "context", "add", "far", "--node", n.url) // keeps the context's --pin setting
	must(t, "context", "use", "far")
	if !pins() || !pins("--context", "far") || pins("--pin=false") || pins("--node", n.url) {
		t.Error("the pin must hold for the nodes of the context, unless the command says otherwise")
	}
	if out := must(t, "context", "list", "-o", "json"); !strings.Contains(out, `"pin":true`) {
		t.Errorf("list says %s", out)
	}
	if must(t, "context", "add", "far", "--pin=false"); pins() {
		t.Error("the pin can't be taken away")
	}
}

func TestUnusedFlags(t *testing.T) {
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	n := newTestNode(t)
	for _, tt := range [][2]string{
		{"context add a --node a:1 --pin --token t", ""},
		{"context add b --node b:1 --timeout 1m", "cairn: --timeout had no effect on 'cairn context add'\n"},
		{"context add b --context a", "cairn: --context had no effect on 'cairn context add'\n"},
		{"context use a --pin", "cairn: --pin had no effect on 'cairn context use'\n"},
		{"cert ca --node a:1 --dir " + t.TempDir(), "cairn: --node had no effect on 'cairn cert ca'\n"},
		{"streams --pin --timeout 1m --node " + n.url, ""},
		{"help read --pin", ""},
	} {
		if code, _, errs := try(t, strings.Fields(tt[0])...); code != 0 || errs != tt[1] {
			t.Errorf("%s: exit %d, %q, want %q", tt[0], code, errs, tt[1])
		}
	}
}
