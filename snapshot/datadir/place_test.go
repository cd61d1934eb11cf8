package datadir

import (
	"errors"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

// walled returns a file system that allows writes only inside /srv/data, and forbids removing or renaming that directory. This
// simulates a mount on a read-only root, or a service directory with a root-owned parent.
func walled(mem vfs.FS, cause error) vfs.FS {
	return errorfs.Wrap(mem, errorfs.InjectorFunc(func(op errorfs.Op) error {
		inside := strings.HasPrefix(op.Path, "/srv/data/")
		if op.Kind == errorfs.OpFileSync || op.Kind == errorfs.OpFileClose || op.Kind == errorfs.OpMkdirAll && op.Path == "/srv/data" {
			inside = true
		}
		if op.Kind.ReadOrWrite() == errorfs.OpIsWrite && !inside {
			return &os.PathError{Op: "write", Path: op.Path, Err: cause}
		}
		return nil
	}))
}

// Open needs write access only to the data directory, and tolerates entries such as lost+found.
func TestOpen_ReadOnlyParent(t *testing.T) {
	for _, cause := range []error{syscall.EACCES, syscall.EROFS, syscall.EPERM} {
		for _, found := range []string{"", "lost+found", ".snapshot", ".bashrc", "lock"} {
			mem := vfs.NewMem()
			must(t, mem.MkdirAll("/srv/data", 0o755))
			if found != "" {
				must(t, write(mem, "/srv/data/"+found, ""))
			}
			fs := walled(mem, cause)
			newDir(t, fs, fake(fs))
			d, err := Open(fs, "/srv/data", Options{})
			if err != nil {
				t.Fatalf("%v, with %q: %v", cause, found, err)
			}
			must(t, d.SetLogID("log-1"))
			must(t, d.Close())
			if _, err := fs.Stat("/srv/data/" + found); err != nil {
				t.Errorf("what was there: %v", err)
			}
		}
	}
}

// Reserve locks a directory, and Abandon deletes it only if Reserve created it.
func TestReserve(t *testing.T) {
	for _, made := range []bool{true, false} {
		fs := vfs.NewMem()
		if !made {
			must(t, fs.MkdirAll("/srv/data/lost+found", 0o755))
		}
		s, err := Reserve(fs, "/srv/data", hasCommands(fs))
		must(t, err)
		must(t, fs.MkdirAll(s.Staged(), 0o755))
		if _, err := Open(fs, "/srv/data", fake(fs)); !errors.Is(err, ErrInUse) {
			t.Errorf("a node on a place that is reserved: %v", err)
		}
		must(t, s.Abandon())
		if _, err := fs.Stat("/srv/data"); made != os.IsNotExist(err) {
			t.Errorf("the folder was made: %v, and then: %v", made, err)
		}
	}
}

// hasCommands returns an argument for Reserve, for which the file 1.wal stands for commands.
func hasCommands(fs vfs.FS) func(string) bool {
	return func(wal string) bool {
		_, err := fs.Stat(wal + "/1.wal")
		return err == nil
	}
}

// Reserve treats the directory of a stopped node that never had a log as empty. It rejects other nodes' directories without
// clearing them.
func TestReserve_ANodesDirectory(t *testing.T) {
	for name, c := range map[string]struct {
		change func(vfs.FS, *Dir) error
		free   bool
	}{
		"it has waited":    {func(_ vfs.FS, d *Dir) error { return errors.Join(d.SetArchive(Archive{Place: "/a"}), d.Close()) }, true},
		"it runs":          {func(vfs.FS, *Dir) error { return nil }, false},
		"it has a log":     {func(_ vfs.FS, d *Dir) error { return errors.Join(d.SetLogID("log"), d.Close()) }, false},
		"it has a segment": {func(fs vfs.FS, d *Dir) error { return errors.Join(write(fs, d.Log()+"/1.seg", "x"), d.Close()) }, false},
		"it has entries":   {func(fs vfs.FS, d *Dir) error { return errors.Join(write(fs, d.WAL()+"/1.wal", "x"), d.Close()) }, false},
		"a photo is there": {func(fs vfs.FS, d *Dir) error { return errors.Join(write(fs, "/srv/data/photo", "x"), d.Close()) }, false},
	} {
		fs := vfs.NewMem()
		d, err := Open(fs, "/srv/data", fake(fs))
		must(t, err)
		must(t, c.change(fs, d))
		_, err = Reserve(fs, "/srv/data", hasCommands(fs))
		left, _ := fs.List("/srv/data")
		if (err == nil) != c.free || (len(left) == 1) != c.free {
			t.Errorf("%s: %v, and %q are left", name, err, left)
		}
	}
}

// Reserve never deletes unrelated files, even in directories with the names that Cairn uses for staging.
func TestReserve_KeepsUnrelatedFiles(t *testing.T) {
	for _, name := range []string{"building", "restoring", "new"} {
		fs := vfs.NewMem()
		photo := "/srv/data/" + name + "/photo"
		must(t, fs.MkdirAll("/srv/data/"+name, 0o755))
		must(t, write(fs, photo, "a photo"))
		_, rerr := Reserve(fs, "/srv/data", hasCommands(fs))
		_, oerr := Open(fs, "/srv/data", fake(fs))
		if _, err := fs.Stat(photo); err != nil || rerr == nil || oerr == nil {
			t.Errorf("%s: Reserve = %v, Open = %v, the photo: %v", name, rerr, oerr, err)
		}
	}
}

// Open never deletes unrelated files from an existing data directory.
func TestOpen_KeepsUnrelatedFiles(t *testing.T) {
	fs := vfs.NewMem()
	for _, name := range []string{"", "building", "restoring", "new"} {
		photo := "/srv/data/" + name + "/photo"
		if name != "" {
			must(t, fs.MkdirAll("/srv/data/"+name, 0o755))
			must(t, write(fs, photo, "a photo"))
		}
		d, err := Open(fs, "/srv/data", fake(fs))
		must(t, err)
		must(t, d.Close())
		if _, err := fs.Stat(photo); name != "" && err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}
