package datadir

import (
	"errors"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

// The data directory remembers the archive's location for 'cairn recover', even if the node was last started without an archive.
func TestDir_Archive(t *testing.T) {
	fs := vfs.NewMem()
	d, err := Open(fs, "/data", fake(fs))
	must(t, err)
	if got := d.Archive().Place; got != "" {
		t.Errorf("a new directory notes %q", got)
	}
	must(t, d.SetArchive(Archive{Place: "/mnt/old"}))
	must(t, d.SetArchive(Archive{Place: "s3://backups/orders"}))
	must(t, d.Close())
	d, err = Open(fs, "/data", Options{})
	must(t, err)
	if got := d.Archive().Place; got != "s3://backups/orders" {
		t.Errorf("it notes %q", got)
	}
	must(t, write(fs, "/data/archive.json", "half a li"))
	must(t, d.Close())
	d, err = Open(fs, "/data", Options{})
	must(t, err)
	if got := d.Archive().Place; got != "" {
		t.Errorf("a damaged note is %q", got)
	}
	must(t, d.SetArchive(Archive{Place: "/mnt/new"}))
	if got := d.Archive().Place; got != "/mnt/new" {
		t.Errorf("it notes %q", got)
	}
	must(t, d.Close())
}

// An upload that was in progress before a rejoin must still delay erasures afterwards.
func TestDir_ArchiveBeforeRejoin(t *testing.T) {
	fs := vfs.NewMem()
	d := openMem(t, fs, "/data")
	must(t, d.SetArchive(Archive{Place: "s3://backups/orders"}))
	must(t, d.Close())
	must(t, fs.Rename("/data", "/data"+DivergedSuffix+".2"))

	d = openMem(t, fs, "/data")
	must(t, d.SetArchive(Archive{Place: "s3://backups/orders", Running: true}))
	if got := d.ArchiveBeforeRejoin(); got.Running {
		t.Errorf("after a rejoin without uploads, got %+v", got)
	}
	must(t, d.Close())
	must(t, fs.Rename("/data", "/data"+DivergedSuffix))

	d = openMem(t, fs, "/data")
	if got := d.ArchiveBeforeRejoin(); !got.Running || d.Archive().Place != "" {
		t.Errorf("got %+v before the rejoin and %+v after it, want only the former, of a running node", got, d.Archive())
	}
	must(t, d.Close())
}

// An unreadable file must be an error. If it counted as missing, the node would replace its signing key or forget that an upgrade
// is on hold.
func TestDir_UnreadableNote(t *testing.T) {
	mem := vfs.NewMem()
	d := openMem(t, mem, "/data")
	_, err := d.Begin()
	must(t, err)
	must(t, d.SetSigner([]byte(`{"size":1}`)))
	must(t, d.SetUpgrade([]byte(`{"held":7}`)))
	must(t, d.SetArchive(Archive{Place: "/mnt"}))
	must(t, d.Close())
	for _, name := range []string{signerFile, upgradeFile, archiveFile, runsFile} {
		for _, kind := range []errorfs.OpKind{errorfs.OpOpen, errorfs.OpFileRead} {
			failing := true
			fs := errorfs.Wrap(mem, errorfs.InjectorFunc(func(op errorfs.Op) error {
				if failing && op.Kind == kind && op.Path == "/data/"+name {
					return errorfs.ErrInjected
				}
				return nil
			}))
			if _, err := Open(fs, "/data", Options{}); !errors.Is(err, errorfs.ErrInjected) || !strings.Contains(err.Error(), name) {
				t.Fatalf("Open with an unreadable %s: %v", name, err)
			}
			inspected, faults, err := Inspect(fs, "/data", 1)
			if err != nil || len(faults) != 1 || !errors.Is(faults[0], errorfs.ErrInjected) {
				t.Fatalf("Inspect with an unreadable %s: %v, %v", name, faults, err)
			}
			must(t, inspected.Close())
			failing = false
			d, err := Open(fs, "/data", Options{})
			must(t, err)
			failing = true
			if got := string(d.Signer()) + string(d.Upgrade()) + d.Archive().Place; got != "{\"size\":1}\n{\"held\":7}\n/mnt" {
				t.Errorf("after %s became unreadable, the notes are %q", name, got)
			}
			must(t, d.Close())
		}
	}
}
