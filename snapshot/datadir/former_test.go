package datadir

import (
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// A node whose data directory was emptied can find the ID of its former log, which is recorded beside the directory.
func TestFormer(t *testing.T) {
	fs := vfs.NewMem()
	d := openMem(t, fs, "/data")
	if err := d.NoteBeside(); err != nil {
		t.Fatal(err)
	}
	if id, _ := d.Former(); id != "" {
		t.Errorf("a new directory had log %s before", id)
	}
	if err := d.SetLogID("log-1"); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if err := d.NoteBeside(); err != nil {
			t.Fatal(err)
		}
	}
	if id, _ := d.Former(); id != "" {
		t.Errorf("its own log %s is taken for one of before", id)
	}
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}
	if err := fs.RemoveAll("/data"); err != nil {
		t.Fatal(err)
	}
	d = openMem(t, fs, "/data")
	defer d.Close()
	if id, file := d.Former(); id != "log-1" || file != "/data.log-id" {
		t.Errorf("after it was emptied: log %q, as %q says", id, file)
	}
}

// onlyFile refuses to create files beside the data directory, as for a service that owns one file there.
type onlyFile struct{ vfs.FS }

func (f onlyFile) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	if !strings.HasPrefix(name, "/data/") {
		return nil, os.ErrPermission
	}
	return f.FS.Create(name, category)
}

// The record of a directory's former log is written into an existing file if the node may not create a new one.
func TestFormer_OwnsOnlyTheFile(t *testing.T) {
	for _, before := range []string{"", "a-much-longer-log-id\n"} {
		fs := onlyFile{vfs.NewMem()}
		d := openMem(t, fs, "/data")
		if err := d.SetLogID("log-1"); err != nil {
			t.Fatal(err)
		}
		if err := d.NoteBeside(); !errors.Is(err, os.ErrPermission) {
			t.Errorf("without the file: %v", err)
		}
		f, err := fs.FS.Create("/data.log-id", vfs.WriteCategoryUnspecified)
		if err == nil {
			_, err = f.Write([]byte(before))
		}
		if err := errors.Join(err, f.Close(), d.NoteBeside(), d.Close(), fs.RemoveAll("/data")); err != nil {
			t.Fatal(err)
		}
		d = openMem(t, fs, "/data")
		if id, _ := d.Former(); id != "log-1" {
			t.Errorf("after %q: the log of before is %q", before, id)
		}
		if err := d.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

func TestPresent(t *testing.T) {
	fs := vfs.NewMem()
	d := openMem(t, fs, "/data")
	if err := d.Present(); err != nil {
		t.Error(err)
	}
	if err := fs.Rename("/data", "/data.old"); err != nil {
		t.Fatal(err)
	}
	vanished := (*VanishedError)(nil)
	if err := d.Present(); !errors.As(err, &vanished) {
		t.Errorf("after a move: %v", err)
	}
	other := openMem(t, fs, "/other")
	if err := errors.Join(other.Close(), fs.Rename("/other", "/data")); err != nil {
		t.Fatal(err)
	}
	if err := d.Present(); !errors.As(err, &vanished) {
		t.Errorf("with another node's directory: %v", err)
	}
	must(t, fs.Remove("/data/node.json"))
	if err := d.Present(); !errors.As(err, &vanished) || vanished.Part != "/data/node.json" {
		t.Errorf("without node.json: %v", err)
	}
	if err := d.Close(); err != nil {
		t.Error(err)
	}
}
