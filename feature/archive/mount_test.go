//go:build unix

package archive

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/google/uuid"
)

// writeTables creates mount tables with a root file system and the given lines, in which @ is replaced by top.
func writeTables(t *testing.T, top, wanted, mounted string) mountTables {
	t.Helper()
	dir := t.TempDir()
	tables := mountTables{filepath.Join(dir, "fstab"), filepath.Join(dir, "mounts")}
	for file, lines := range map[string]string{tables.wanted: wanted, tables.mounted: mounted} {
		if err := os.WriteFile(file, []byte("disk / ext4 rw 0 1\n\n"+strings.ReplaceAll(lines, "@", top)+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return tables
}

func TestMountTables_Check(t *testing.T) {
	t.Parallel()
	top := resolve(t.TempDir())
	if err := errors.Join(os.Mkdir(top+"/nas", 0o700), os.Symlink("nas", top+"/link"),
		os.MkdirAll(top+"/copied/"+uuid.NewString(), 0o700), os.WriteFile(top+"/"+marker, nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	const nas = "host:/x\t@/nas/ nfs defaults"
	for _, c := range []struct {
		name, dir, wanted, mounted string
		missing                    string // the mount point; "" = the directory is accepted
	}{
		{"the mount point", "nas", nas, "", "/nas"},
		{"a missing directory below it", "nas/a/b", nas, "", "/nas"},
		{"through a link", "link/a", nas, "", "/nas"},
		{"only the disk above is mounted", "nas", nas, "disk @ ext4", "/nas"},
		{"a space", "my nas", `host:/x @/my\040nas nfs`, "", "/my nas"},
		{"mounted", "nas/a", nas, nas, ""},
		{"another disk is mounted below", "nas/a", nas, "disk @/nas/a ext4", ""},
		{"a similar name", "nas2", nas, "", ""},
		{"a comment", "nas", "#" + nas, "", ""},
		{"an archive is there", "copied", "host:/x @ nfs", "", ""},
		{"a backup is there", "", "host:/x @ nfs", "", ""},
	} {
		err := writeTables(t, top, c.wanted, c.mounted).check(filepath.Join(top, c.dir))
		if (err == nil) != (c.missing == "") || err != nil && !strings.HasPrefix(err.Error(), "nothing is mounted at "+top+c.missing+": ") {
			t.Errorf("%s: got %v, want %q to be missing", c.name, err, c.missing)
		}
	}
	unknown := writeTables(t, top, nas, "")
	unknown.mounted += ".missing"
	if err := unknown.check(top + "/nas"); err != nil {
		t.Errorf("a system that doesn't say what is mounted: %v", err)
	}
}

// An unmounted mount point rejects writes and listings. If it looked like an empty archive, nodes would create a new log.
func TestFolder_NotMounted(t *testing.T) {
	t.Parallel()
	dir, name := resolve(t.TempDir()), uuid.NewString()+"/"+marker
	f := NewFolder(nil, dir)
	f.mounts = writeTables(t, dir, "host:/x @ nfs", "")
	_, listed := f.List(t.Context(), "")
	for _, err := range []error{listed, f.Put(t.Context(), name, strings.NewReader("{}"), true)} {
		if err == nil || !strings.Contains(err.Error(), "nothing is mounted at "+dir) {
			t.Errorf("got %v, want a refusal", err)
		}
	}
	if entries, err := os.ReadDir(dir); err != nil || len(entries) > 0 {
		t.Errorf("the mount point has %v, %v", entries, err)
	}
	f.mounts = writeTables(t, dir, "host:/x @ nfs", "host:/x @ nfs")
	if err := f.Put(t.Context(), name, strings.NewReader("{}"), true); err != nil {
		t.Errorf("when it is mounted: %v", err)
	}
}

// If the directory disappears during Put, Put must not recreate it, or the archive would silently continue on the node's own
// disk.
func TestFolder_DisappearsDuringPut(t *testing.T) {
	t.Parallel()
	const share = "host:/x @ nfs"
	for name, vanish := range map[string]func(f *Folder) error{
		"removed":   func(f *Folder) error { return os.RemoveAll(f.path) },
		"unmounted": func(f *Folder) error { f.mounts = writeTables(t, f.path, share, ""); return nil },
	} {
		dir := filepath.Join(resolve(t.TempDir()), "nas")
		if err := os.Mkdir(dir, 0o700); err != nil {
			t.Fatal(err)
		}
		f := NewFolder(nil, dir)
		f.mounts = writeTables(t, dir, share, share)
		f.fs = errorfs.Wrap(f.fs, errorfs.InjectorFunc(func(op errorfs.Op) error {
			if op.Kind == errorfs.OpList { // Put looks for leftovers
				return vanish(f)
			}
			return nil
		}))
		if err := f.Put(t.Context(), uuid.NewString()+"/state/a", strings.NewReader("{}"), true); err == nil {
			t.Errorf("%s: the file was stored", name)
		}
		if entries, _ := os.ReadDir(dir); len(entries) > 0 {
			t.Errorf("%s: the directory has %v", name, entries)
		}
	}
}

// Files that are not found because their directory has gone away don't count as removed.
func TestFolder_DisappearsDuringRemoval(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	f, listed := NewFolder(nil, dir), NewFolder(nil, dir)
	if err := f.Delete(t.Context(), "log/a"); err != nil {
		t.Errorf("a file that is missing: %v", err)
	}
	listed.fs = errorfs.Wrap(listed.fs, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpList {
			return os.RemoveAll(dir)
		}
		return nil
	}))
	if _, err := listed.List(t.Context(), "log/"); err == nil {
		t.Error("List has not noticed it")
	}
	if err := f.Delete(t.Context(), "log/a"); err == nil {
		t.Error("Delete has not noticed it")
	}
	if err := f.Purge(t.Context(), "log/", func(string) bool { return true }); err == nil {
		t.Error("Purge has not noticed it")
	}
}

// A manual backup that was copied below an unmounted mount point is reported as "not an archive" instead of "not mounted", so it
// can be restored.
func TestSurveyPlace_NotMounted(t *testing.T) {
	top := resolve(t.TempDir())
	before := machineMounts
	t.Cleanup(func() { machineMounts = before })
	machineMounts = writeTables(t, top, "host:/x @ nfs", "")
	if _, err := SurveyPlace(t.Context(), top+"/saved"); !errors.Is(err, errNotMounted) {
		t.Errorf("before the copy: got %v, want %v", err, errNotMounted)
	}
	if err := errors.Join(os.Mkdir(top+"/saved", 0o700), os.WriteFile(top+"/saved/"+marker, []byte(`{"format":1}`), 0o600)); err != nil {
		t.Fatal(err)
	}
	if _, err := SurveyPlace(t.Context(), top+"/saved"); !errors.Is(err, ErrNone) {
		t.Errorf("after the copy: got %v, want %v", err, ErrNone)
	}
}
