package datadir

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

// Release 0.6 moved a linked data directory aside by renaming the link. The result names the data, never a link.
func TestMovedAside_SymbolicLinks(t *testing.T) {
	for name, tt := range map[string]struct {
		links map[string]string
		old   string
	}{
		"renamed by 0.6":           {nil, "data.diverged"},
		"link renamed by 0.6":      {map[string]string{"data.diverged": "disk/first"}, "disk/first"},
		"linked to a new place":    {map[string]string{"data.diverged": "disk/first", "data": "disk/live"}, "disk/first"},
		"linked to the same place": {map[string]string{"data.diverged": "disk/live", "data": "disk/live"}, ""},
		"within the target":        {map[string]string{"data": "disk/live"}, "disk/live/.old-1"},
		"beside the target":        {map[string]string{"data": "disk/live"}, "disk/live.diverged-1"},
		"beside the link":          {map[string]string{"data": "disk/live"}, "data.2026-01-02-030405"},
	} {
		t.Run(name, func(t *testing.T) {
			root, err := filepath.EvalSymlinks(t.TempDir())
			must(t, err)
			must(t, os.MkdirAll(filepath.Join(root, "disk/live"), 0o700))
			for link, target := range tt.links {
				must(t, os.Symlink(target, filepath.Join(root, link)))
			}
			var want []string
			if tt.old != "" {
				want = []string{filepath.Join(root, tt.old)}
				must(t, os.MkdirAll(filepath.Join(want[0], "logs"), 0o700))
			}
			d := openMem(t, vfs.Default, root+"/data/")
			defer d.Close()
			if got := d.MovedAside(); !slices.Equal(got, want) || d.Unsearched() != nil {
				t.Errorf("got %q, want %q; not searched: %q", got, want, d.Unsearched())
			}
			for _, path := range want {
				must(t, os.RemoveAll(path))
			}
			if got := d.MovedAside(); len(got) > 0 {
				t.Errorf("after the deletion: got %q", got)
			}
		})
	}
}

// A directory that cannot be listed may hold erased data, so it must keep an erasure incomplete.
func TestMovedAside_Unreadable(t *testing.T) {
	const old = "/srv/data" + DivergedSuffix
	fs := vfs.NewMem()
	must(t, fs.MkdirAll(old+"/logs", 0o700))
	d := openMem(t, errorfs.Wrap(fs, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Path == old {
			return os.ErrPermission
		}
		return nil
	})), "/srv/data")
	defer d.Close()
	if got, want := d.MovedAside(), []string{old}; !slices.Equal(got, want) {
		t.Errorf("MovedAside = %q, want %q", got, want)
	}
}
