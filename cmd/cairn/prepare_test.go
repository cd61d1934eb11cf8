package main

import (
	"bytes"
	"crypto/tls"
	"errors"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"cairn/cmd/cairn/cli"
	"cairn/internal/parallel"
)

// preparing gives a test an empty working directory that also holds its contexts.
func preparing(t *testing.T) {
	t.Chdir(t.TempDir())
	dir, err := filepath.Abs("config")
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("XDG_CONFIG_HOME", dir)
}

// preparedFiles returns all files below the working directory, and checks that only their owner can read those with secrets.
func preparedFiles(t *testing.T) map[string]string {
	t.Helper()
	files := map[string]string{}
	err := filepath.Walk(".", func(path string, info fs.FileInfo, err error) error {
		if err != nil || path == "." {
			return err
		}
		if info.Mode().Perm()&0o077 != 0 && filepath.Ext(path) != ".crt" {
			t.Errorf("%s has the mode %s", path, info.Mode())
		}
		if !info.IsDir() {
			files[path] = readText(t, path)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
}

// rewritten returns the files that existed before and have changed.
func rewritten(before, after map[string]string) string {
	return strings.Join(slices.DeleteFunc(slices.Sorted(maps.Keys(before)), func(name string) bool { return before[name] == after[name] }), " ")
}

func TestPrepare_Rerun(t *testing.T) {
	preparing(t)
	t.Setenv("AWS_SECRET_ACCESS_KEY", "a key$")
	first := []string{"cluster", "prepare", "db1", "DB2=10.0.0.2", "fd00::3", "--archive", "s3://b/p", "--env", "AWS_SECRET_ACCESS_KEY"}
	must(t, first...)
	files := preparedFiles(t)
	must(t, first...)
	if again := preparedFiles(t); !maps.Equal(files, again) {
		t.Errorf("a second run has changed %s", rewritten(again, files))
	}
	second := cli.ReadSettings([]byte(files["prod/db2/node.env"]))
	if second["CAIRN_RAFT"] != "10.0.0.2:7071" || second["CAIRN_ADVERTISE_HTTP"] != "https://db2:7070" || second["CAIRN_JOIN"] != "db1:7072,[fd00::3]:7072" {
		t.Errorf("db2 has %v", second)
	}

	must(t, "context", "add", "prod", "--token", "mine")
	must(t, "cluster", "prepare", "db4")
	more := preparedFiles(t)
	if got := rewritten(files, more); got != "config/cairn/contexts.json prod/cluster.json" {
		t.Errorf("a fourth machine has changed %s", got)
	}
	fourth := cli.ReadSettings([]byte(more["prod/db4/node.env"]))
	if fourth["CAIRN_EXPECT"] != "3" || fourth["CAIRN_ARCHIVE"] != "s3://b/p" || fourth["AWS_SECRET_ACCESS_KEY"] != "a key$" || more["prod/db4/secret"] != files["prod/db1/secret"] {
		t.Errorf("db4 has %v, or another secret", fourth)
	}
	if known, err := cli.ReadContexts(); err != nil || len(known.Contexts["prod"].Nodes) != 4 || known.Contexts["prod"].Token != "mine" {
		t.Errorf("the contexts are %+v, %v", known, err)
	}

	must(t, "cluster", "prepare", "far1", "--standby")
	more = preparedFiles(t)
	if far := cli.ReadSettings([]byte(more["prod/far1/node.env"])); far["CAIRN_STANDBY"] != "true" || fourth["CAIRN_STANDBY"] != "" {
		t.Errorf("the standby has %v, and db4 has %v", far, fourth)
	}
	if known, err := cli.ReadContexts(); err != nil || len(known.Contexts["prod"].Nodes) != 4 {
		t.Errorf("with a standby the contexts are %+v, %v", known, err)
	}

	must(t, "cluster", "prepare", "db2", "--renew")
	if got := rewritten(more, preparedFiles(t)); got != "prod/db2/node.crt prod/db2/node.key" {
		t.Errorf("--renew has changed %s", got)
	}

	must(t, "cluster", "prepare", "db2", "--name", "other")
	theirs := readText(t, "other/db2/node.crt")
	if err := os.WriteFile("prod/db2/node.crt", []byte(theirs), 0o600); err != nil {
		t.Fatal(err)
	}
	if code, _, errs := try(t, "cluster", "prepare", "db2", "--renew"); code == 0 || readText(t, "prod/db2/node.crt") != theirs {
		t.Errorf("--renew has replaced a certificate of another authority: exit %d, %s", code, errs)
	}
}

// The printed commands match the manual, whose commands TestDeploy in cmd/node executes.
func TestPrepare_PrintsTheManual(t *testing.T) {
	page := readText(t, "../../docs/deploy.md")
	preparing(t)
	commands := 0
	for line := range strings.Lines(must(t, "cluster", "prepare", "db1", "db2", "db3", "--archive", "/mnt/archive", "-o", "text")) {
		if command, ok := strings.CutPrefix(line, "  "); ok {
			if commands++; !strings.Contains(page, "\n"+command) {
				t.Errorf("the manual lacks %s", command)
			}
		}
	}
	if commands != 9 {
		t.Errorf("it prints %d commands", commands)
	}
}

func TestPrepare_Proxy(t *testing.T) {
	preparing(t)
	must(t, "cluster", "prepare", "db1=10.0.0.1", "--proxy", "https://events.example:8443/")
	for base, names := range map[string][]string{"prod/db1/node": {"db1", "10.0.0.1", "events.example"}, "prod/proxy/cairn": {"events.example"}} {
		pair, err := tls.LoadX509KeyPair(base+".crt", base+".key")
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range names {
			if err := pair.Leaf.VerifyHostname(name); err != nil {
				t.Error(base, err)
			}
		}
	}
	must(t, "cluster", "prepare", "db2")
	must(t, "cluster", "prepare", "--renew")
	files := preparedFiles(t)
	if files["prod/proxy/cairn.pem"] != files["prod/proxy/cairn.crt"]+files["prod/proxy/cairn.key"] {
		t.Error("cairn.pem is not the certificate with its key")
	}
	if got := cli.ReadSettings([]byte(files["prod/db2/node.env"]))["CAIRN_ADVERTISE_HTTP"]; got != "https://events.example:8443" {
		t.Errorf("db2 advertises %s", got)
	}
	if known, err := cli.ReadContexts(); err != nil || !known.Contexts["prod"].Pin || !slices.Equal(known.Contexts["prod"].Nodes, []string{"https://events.example:8443"}) {
		t.Errorf("the contexts are %+v, %v", known, err)
	}
}

func TestPrepare_Rejects(t *testing.T) {
	preparing(t)
	must(t, "cluster", "prepare", "db1", "db2=10.0.0.2", "db3", "--archive", "/a")
	must(t, "context", "add", "other", "--node", "c:1")
	must(t, "cluster", "prepare", "db1", "--name", "lost")
	if err := os.Remove("lost/secret"); err != nil {
		t.Fatal(err)
	}
	files := preparedFiles(t)
	for line, want := range map[string]string{
		"db4 --archive /b":              "another --archive",
		"db4 --proxy events.example":    "another --proxy",
		"db4 --env A=b":                 "another --env A",
		"db2=10.0.0.9":                  "another address of db2",
		"10.0.0.2":                      "the same machine",
		"db1 --name other":              "the context other belongs to",
		"db1 --name config":             "has other files",
		"db2 --name lost":               "restore it from your copy",
		"--name new":                    "no prepared cluster",
		"db1 --name new --renew":        "no prepared cluster",
		"db1 --name ../new":             "--name",
		"db5 db5":                       "the same machine",
		"db5:7070":                      "without scheme and port",
		"*.example":                     "of one machine",
		"0.0.0.0":                       "of one machine",
		"secret":                        "can't be called",
		"db5 --archive backups":         "a full path",
		"db5 --proxy http://a":          "must speak HTTPS",
		"db5 --env CAIRN_AUTH=false":    "sets CAIRN_AUTH itself",
		"db5 --env CAIRN_LOGLEVEL=info": "no setting CAIRN_LOGLEVEL",
		"db5 --env NOT_SET_HERE":        "has no value",
	} {
		var out bytes.Buffer
		err := run(t.Context(), strings.Fields("cluster prepare "+line), strings.NewReader(""), &out, &out)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", line, err, want)
		}
		if after := preparedFiles(t); !maps.Equal(files, after) {
			t.Fatalf("%s has written %s", line, rewritten(after, files))
		}
	}
}

func TestPrepare_Change(t *testing.T) {
	preparing(t)
	must(t, "cluster", "prepare", "db1", "--archive", "/old", "--proxy", "old.example")
	before := preparedFiles(t)
	for _, c := range []struct{ machine, flags, archive, advertised, context string }{
		{"db2", "--archive /new --proxy new.example --env A=b", "/new", "https://new.example", "https://new.example"},
		{"db3", "--archive none --proxy none", "", "https://db3:7070", "https://db1:7070 https://db2:7070 https://db3:7070"},
	} {
		must(t, strings.Fields("cluster prepare --change "+c.machine+" "+c.flags)...)
		got := cli.ReadSettings([]byte(readText(t, "prod/"+c.machine+"/node.env")))
		if got["CAIRN_ARCHIVE"] != c.archive || got["CAIRN_ADVERTISE_HTTP"] != c.advertised || got["A"] != "b" {
			t.Errorf("%s: the settings are %v", c.flags, got)
		}
		if known, err := cli.ReadContexts(); err != nil || strings.Join(known.Contexts["prod"].Nodes, " ") != c.context {
			t.Errorf("%s: the contexts are %+v, %v", c.flags, known, err)
		}
	}
	want := "config/cairn/contexts.json prod/cluster.json prod/proxy/cairn.crt prod/proxy/cairn.key prod/proxy/cairn.pem"
	if got := rewritten(before, preparedFiles(t)); got != want {
		t.Errorf("changed %s, want %s", got, want)
	}
}

func TestPrepare_ConcurrentContexts(t *testing.T) {
	preparing(t)
	names := []string{"a", "b", "c", "d"}
	errs := parallel.Map(names, func(name string) error {
		return run(t.Context(), []string{"cluster", "prepare", "db1", "--name", name}, strings.NewReader(""), io.Discard, io.Discard)
	})
	known, err := cli.ReadContexts()
	if err := errors.Join(append(errs, err)...); err != nil {
		t.Fatal(err)
	}
	if got := known.Names(); !slices.Equal(got, names) {
		t.Errorf("got the contexts %q, want %q", got, names)
	}
}
