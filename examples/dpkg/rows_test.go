package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"cairn/client"
	"cairn/event"
	"cairn/examples/internal/define"
	"cairn/internal/testutil/testnode"
)

// machine is a directory in which the real dpkg installs packages, as on a separate Debian machine.
type machine struct {
	t        *testing.T
	dir, log string
}

func newMachine(t *testing.T) *machine {
	t.Helper()
	for _, program := range []string{"dpkg", "dpkg-deb", "dpkg-query"} {
		if _, err := exec.LookPath(program); err != nil {
			t.Skip("this machine has no ", program)
		}
	}
	m := &machine{t: t, dir: t.TempDir()}
	m.log = filepath.Join(m.dir, "dpkg.log")
	for _, dir := range []string{"info", "updates"} {
		m.write(filepath.Join("root/var/lib/dpkg", dir, "empty"), "")
	}
	m.write("root/var/lib/dpkg/status", "")
	m.write("root/var/lib/dpkg/available", "")
	return m
}

func (m *machine) write(name, text string) {
	m.t.Helper()
	name = filepath.Join(m.dir, name)
	err := errors.Join(os.MkdirAll(filepath.Dir(name), 0o755), os.WriteFile(name, []byte(text), 0o644))
	if err != nil {
		m.t.Fatal(err)
	}
}

func (m *machine) exec(program string, args ...string) string {
	m.t.Helper()
	cmd := exec.CommandContext(m.t.Context(), program, args...)
	var said bytes.Buffer
	cmd.Stderr = &said
	out, err := cmd.Output()
	if err != nil {
		m.t.Fatalf("%s %v: %v\n%s", program, args, err, &said)
	}
	return string(out)
}

// dpkg runs dpkg on the machine, which writes to its log.
func (m *machine) dpkg(log string, args ...string) {
	m.t.Helper()
	// The test may run without root, and without the tools of root in its PATH.
	m.exec("dpkg", append([]string{"--root=" + filepath.Join(m.dir, "root"), "--force-not-root", "--force-bad-path", "--log=" + log}, args...)...)
}

// build makes a package with one configuration file, and returns the package's file.
func (m *machine) build(name, version string) string {
	m.t.Helper()
	m.write(name+"/DEBIAN/control", fmt.Sprintf("Package: %s\nVersion: %s\nArchitecture: all\nMaintainer: A <a@example.org>\nDescription: an example\n", name, version))
	m.write(name+"/DEBIAN/conffiles", "/etc/"+name+".conf\n")
	m.write(name+"/etc/"+name+".conf", "nothing\n")
	file := filepath.Join(m.dir, name+"_"+version+".deb")
	m.exec("dpkg-deb", "--root-owner-group", "--build", filepath.Join(m.dir, name), file)
	return file
}

// packages returns version and status of the packages that dpkg knows.
func (m *machine) packages() map[string]string {
	m.t.Helper()
	said := m.exec("dpkg-query", "--admindir="+filepath.Join(m.dir, "root/var/lib/dpkg"), "-W", "-f=${Package}:${Architecture} ${Version} ${db:Status-Status}\n")
	known := map[string]string{}
	for line := range strings.Lines(said) {
		name, state, _ := strings.Cut(strings.TrimSpace(line), " ")
		known[name] = state
	}
	return known
}

// record imports the whole log again, and returns the time of the last event.
func (m *machine) record(ctx context.Context, c *client.Client) time.Time {
	m.t.Helper()
	text, err := os.ReadFile(m.log)
	if err != nil {
		m.t.Fatal(err)
	}
	events, _ := convertText(m.t, string(text))
	var last client.Result
	for _, e := range events {
		data, err := json.Marshal(e.Data)
		if err != nil {
			m.t.Fatal(err)
		}
		if last, err = c.Append(ctx, e.Stream, []event.Event{{Type: e.Type, ID: e.ID, Tags: e.Tags, Data: data}}); err != nil {
			m.t.Fatal(err)
		}
	}
	return last.Time
}

// The rows as of each step match what dpkg reported at that time.
func TestRows_AgreeWithDpkg(t *testing.T) {
	m := newMachine(t)
	ctx := t.Context()
	c, err := client.New(client.Config{Nodes: []string{testnode.Start(t)}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	definition, err := os.ReadFile("definitions/projections/package.yaml")
	if err != nil {
		t.Fatal(err)
	}
	if err := define.Apply(ctx, c, definition); err != nil {
		t.Fatal(err)
	}
	var times []time.Time
	var known []map[string]string
	for _, args := range [][]string{
		{"--install", m.build("hello", "1.0-1")},
		{"--install", m.build("hello", "1:0.9"), m.build("new", "2~rc1")},
		{"--remove", "hello"},
		{"--unpack", m.build("old", "2")},
		{"--purge", "hello", "new"},
		{"--configure", "--pending"},
	} {
		m.dpkg(m.log, args...)
		times, known = append(times, m.record(ctx, c)), append(known, m.packages())
	}
	for i, at := range times {
		got := map[string]string{}
		for row, err := range c.Rows(ctx, "package", client.RowsOptions{StateOptions: client.StateOptions{AtTime: at}}) {
			if err != nil {
				t.Fatal(err)
			}
			var p struct{ Status, Version string }
			if err := json.Unmarshal(row.State, &p); err != nil {
				t.Fatal(err)
			}
			if p.Status != "not-installed" {
				got[strings.TrimPrefix(row.Key, "package-")] = p.Version + " " + p.Status
			}
		}
		if !maps.Equal(got, known[i]) {
			t.Errorf("after step %d: got %v, dpkg said %v", i+1, got, known[i])
		}
	}
}
