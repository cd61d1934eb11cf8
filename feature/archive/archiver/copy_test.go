package archiver_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"cairn/feature/backup"
	"cairn/server/node"
	"cairn/server/node/nodetest"
)

// An adopted clone of a machine uploads diverging events to the same archive while the original is idle. The original continues in another
// directory and warns about the clone.
func TestArchive_ClonedMachine(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	real := nodetest.Start(t, "n1", func(o *node.Options) { nodetest.OnFiles(o); nodetest.Archiving(dir)(o) })
	real.Append(100)
	log := real.AwaitArchive().Log
	real.Stop()
	copied := filepath.Join(t.TempDir(), "data")
	if err := os.CopyFS(copied, os.DirFS(real.Options.Dir)); err != nil {
		t.Fatal(err)
	}
	real.Start()
	real.AwaitArchive()
	real.AwaitArchive() // the previous step has ended, and stored the claim
	other := nodetest.Start(t, "n1", func(o *node.Options) { nodetest.OnFiles(o); nodetest.Archiving(dir)(o); o.Dir = copied })
	other.Append(50)
	awaitRejection(t, other)
	adopt(t, other)
	other.AwaitArchive()

	real.Append(10)
	s := real.AwaitArchive()
	if !strings.Contains(s.Archive.Notice, "perhaps a copy of a machine") || !strings.Contains(s.Archive.Notice, filepath.Join(dir, log)) {
		t.Errorf("got %+v", s.Archive)
	}
	for _, w := range []*nodetest.Node{real, other} {
		_, last := w.Machine().Applied()
		files, from, err := backup.Open(t.Context(), w.Parts().Archiver.Place())
		if err != nil {
			t.Fatal(err)
		}
		m, err := backup.Read(files, from)
		if err != nil || m.Log != log || m.Position < last {
			t.Errorf("the archive has %+v, want position %d: %v", m, last, err)
		}
	}
}
