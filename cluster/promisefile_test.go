package cluster

import (
	"bytes"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"cairn/cluster/clustertest"
	"cairn/cluster/membership"
	"cairn/cluster/storage"
	"cairn/internal/testutil/crashfs"
)

// A node's saved promise to bootstrap with a coordinator survives a crash right after Save, and so does its removal.
func TestPromiseFile(t *testing.T) {
	mem := crashfs.New()
	if err := mem.MkdirAll("raft", 0o700); err != nil {
		t.Fatal(err)
	}
	for _, dir := range []string{"raft", ""} { // the directory raft itself must survive, too
		d, err := mem.OpenDir(dir)
		if err == nil {
			err = d.Sync()
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	f := PromiseFile{mem, "raft/pledge.json"}
	if b, err := f.Load(); b != nil || err != nil {
		t.Fatalf("without a file: %q, %v", b, err)
	}
	for _, want := range []string{"one", "two", "", "", "three"} {
		var b []byte
		if want != "" {
			b = []byte(want)
		}
		if err := f.Save(b); err != nil {
			t.Fatal(err)
		}
		crashed := PromiseFile{mem.CrashClone(vfs.CrashCloneCfg{}), f.Path}
		if got, err := crashed.Load(); string(got) != want || err != nil {
			t.Errorf("after a crash: %q, %v, want %q", got, err, want)
		}
	}
}

func TestPromiseFile_Checksum(t *testing.T) {
	f := PromiseFile{vfs.Default, filepath.Join(t.TempDir(), "pledge.json")}
	const promise = `{"coordinator":"node-1"}`
	for damaged, want := range map[string]string{"node-3": promise, "node-2": ""} { // one flipped bit, and two
		saveErr := f.Save([]byte(promise))
		b, err := os.ReadFile(f.Path)
		if err = errors.Join(saveErr, err, os.WriteFile(f.Path, bytes.Replace(b, []byte("node-1"), []byte(damaged), 1), 0o600)); err != nil {
			t.Fatal(err)
		}
		if got, err := f.Load(); string(bytes.TrimSpace(got)) != want || (err != nil) != (want == "") {
			t.Errorf("%s: got %q, %v, want %q", damaged, got, err, want)
		}
	}
}

// boundTo is the memory of a node that has recorded a log ID.
type boundTo struct {
	membership.Memory
	log string
}

func (b boundTo) LogID() string { return b.log }

func TestDiscardCorruptPromise(t *testing.T) {
	for name, c := range map[string]struct {
		file, log   string
		entry, kept bool
	}{
		"intact":                      {file: `{"log":"a"}`, kept: true},
		"empty":                       {},
		"wrong checksum":              {file: `{"log":"a","~sum":{"crc32c":"00000000"}}`},
		"fulfilled":                   {file: "{", entry: true, log: "a"},
		"the only copy of the log ID": {file: "{", entry: true, kept: true},
	} {
		f, entries := PromiseFile{vfs.Default, filepath.Join(t.TempDir(), "pledge.json")}, clustertest.NewLog()
		err := os.WriteFile(f.Path, []byte(c.file), 0o600)
		if c.entry {
			err = errors.Join(err, entries.StoreLog(&raft.Log{Index: 1}))
		}
		n := &Node{stores: new(storage.Stores), log: storage.NewLog(entries, newRecorded().fatal, time.Minute, nil), logger: slog.New(slog.DiscardHandler)}
		n.cfg.Promise, n.cfg.Memory = f, boundTo{log: c.log}
		if err := errors.Join(err, n.discardCorruptPromise()); err != nil {
			t.Fatal(err)
		}
		if _, err := os.Stat(f.Path); (err == nil) != c.kept {
			t.Errorf("%s: got %v, want the file kept: %t", name, err, c.kept)
		}
	}
}
